using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;

namespace RaftKv.Engine.Store.Keys;

/// <summary>Builds the tree of a <see cref="KeyIndex"/> from keys in strictly ascending order, without any search.</summary>
internal sealed class IndexBuilder(SlabPool pool)
{
    private const int ChildrenPerNode = IndexInner.MaxChildren * 3 / 4;

    // The leaves, each with the separator before it.
    private readonly List<(byte[] Separator, IndexNode Node)> _leaves = [];
    private IndexLeaf? _leaf;

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public void Append(ReadOnlySpan<byte> key, in IndexEntry entry)
    {
        while (_leaf is null || !(_leaves.Count == 1 ? _leaf.TryInsert(_leaf.Count, key, entry, isRoot: true) : _leaf.TryAppend(key, entry)))
        {
            if (!TryDivide())
                AddLeaf(key);
        }
    }

    /// <summary>Returns the root above the appended keys, of which there is at least one. The builder is empty afterwards.</summary>
    public IndexNode Build()
    {
        while (_leaves.Count > 1 && TryDivide())
        {
        }

        // Many indexes have only a few keys. A copy takes no more memory than they need.
        _leaves[^1] = (_leaves[^1].Separator, _leaf!.Clone(0));
        pool.Return(_leaf.DetachSlab());
        var level = CollectionsMarshal.AsSpan(_leaves);
        while (level.Length > 1)
        {
            var parents = (level.Length + ChildrenPerNode - 1) / ChildrenPerNode;
            var rest = level;
            for (var i = 0; i < parents; i++)
            {
                var children = rest[..(rest.Length / (parents - i))];
                rest = rest[children.Length..];
                level[i] = (children[0].Separator, new IndexInner(children));
            }

            level = level[..parents];
        }

        var root = level[0].Node;
        _leaves.Clear();
        _leaf = null;
        return root;
    }

    /// <summary>Ends the last leaf before some of its keys, if that saves memory.</summary>
    private bool TryDivide()
    {
        if (_leaf?.FindDivision() is not { } keep)
            return false;
        var rest = _leaf.Cut(keep, _leaf.Count - keep);
        byte[]? key = null;
        AddLeaf(rest.KeyAt(0, ref key));
        for (var i = 0; i < rest.Count; i++)
            Append(rest.KeyAt(i, ref key), rest.EntryAt(i));
        return true;
    }

    private void AddLeaf(ReadOnlySpan<byte> firstKey)
    {
        var separator = _leaf is null ? [] : _leaf.SeparatorAfter(_leaf.Count - 1, firstKey);
        _leaf?.Trim();
        _leaf = new IndexLeaf(pool.Rent());
        _leaves.Add((separator, _leaf));
    }
}
