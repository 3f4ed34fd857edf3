using RaftKv.Engine.Buffers;

namespace RaftKv.Engine.Store.Keys;

/// <summary>
/// Lists the keys whose entries differ between two snapshots of a <see cref="KeyIndex"/>, in order. Skips the nodes that both share, so the
/// work depends on the number of changes.
/// </summary>
/// <remarks>
/// A list of changed keys, kept instead, would double every write.
/// Invariant: every key that exists in one snapshot only, or has another entry, is listed once (KeyIndexProperties).
/// </remarks>
internal sealed class IndexDifference(KeyIndex.Cursor now, KeyIndex.Cursor before) : IDisposable
{
    private readonly PooledBuffer _key = new();

    public ReadOnlySpan<byte> Key => _key.Span;

    /// <summary>The entry in the later snapshot; null if the key exists only in the earlier one.</summary>
    public IndexEntry? Entry { get; private set; }

    public bool MoveNext()
    {
        while (true)
        {
            KeyIndex.Cursor.SkipShared(now, before);
            if (!now.IsValid && !before.IsValid)
                return false;
            var order = !now.IsValid ? 1 : !before.IsValid ? -1 : now.Key.SequenceCompareTo(before.Key);
            var isEqual = order == 0 && now.Entry == before.Entry;
            if (!isEqual)
            {
                _key.Clear();
                _key.Write(order <= 0 ? now.Key : before.Key);
                Entry = order <= 0 ? now.Entry : null;
            }

            if (order <= 0)
                now.Next();
            if (order >= 0)
                before.Next();
            if (!isEqual)
                return true;
        }
    }

    public void Dispose() => _key.Dispose();
}
