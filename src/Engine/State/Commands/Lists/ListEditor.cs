using System.Buffers.Binary;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Commands.Lists;

/// <summary>
/// Changes a list. The name of an element is its position: 8 bytes, big-endian. A command calls <see cref="Keep"/> at most once, then
/// <see cref="MakeRoom"/> at most once, and ends with <see cref="Save"/>. Indexes are always those of the list as it was opened.
/// </summary>
/// <remarks>
/// Invariant: elements with other names, which a restore can bring, keep their order (<c>ListCommandTests</c>).
/// The constants belong to the format: all replicas must decide the same.
/// </remarks>
internal struct ListEditor
{
    /// <summary>Position of the first element of a new list, and the distance of neighbours.</summary>
    private const ulong Middle = 1UL << 63, Spacing = 1 << 20;

    /// <summary>Elements on each side, and bytes in all, that a command moves by choice. It moves more only if it would fail otherwise.</summary>
    private const int MovedElements = 16_384, MovedBytes = 4 << 20;

    /// <summary>Elements that one command can remove or copy. Each takes two accesses.</summary>
    private const int MaxChanges = CommandLimits.AccessCeiling / 2;

    private readonly CommandContext _context;

    // The elements that stay.
    private long _from;
    private long _to;

    // True if the changes are the whole new list.
    private bool _isReplaced;
    private bool _hasNewElements;

    // Position of the first new element, and the distance to the next.
    private ulong _room;
    private ulong _step;

    private ListEditor(CommandContext context) => (_context, _to, Count) = (context, context.Collection.Count, context.Collection.Count);

    /// <summary>Number of elements before the changes.</summary>
    public long Count { get; }

    private readonly long AverageBytes => Math.Max(1, (_context.Collection.Head?.Bytes ?? 0) / Math.Max(1, Count));

    /// <inheritdoc cref="CollectionWriter.TryOpen"/>
    public static bool TryOpen(CommandContext context, ReadOnlySpan<byte> key, out ListEditor list)
    {
        var isOpen = context.CollectionWriter.TryOpen(key, ValueKind.List);
        list = new ListEditor(context);
        return isOpen;
    }

    /// <summary>True if <see cref="Keep"/> may copy the elements that stay.</summary>
    public static bool MayCopy(long removed, long kept) => KeepsFew(removed, kept) || !CollectionWriter.CanAccess(2 * removed)
        || (kept < removed && MemoryToRemove(removed, 0) > MemoryCeiling.Lowest);

    /// <summary>Removes a number of elements at one end.</summary>
    public void Drop(ListEnd end, long count, long otherAccesses = 0) => Keep(end == ListEnd.First ? count : 0, Count - count, otherAccesses);

    /// <summary>
    /// Removes all elements but a range. If it is short and that writes less, or if the removals would exceed a ceiling, the range is copied,
    /// and the old list becomes garbage.
    /// </summary>
    /// <param name="otherAccesses">Accesses that the command needs afterwards.</param>
    public void Keep(long first, long count, long otherAccesses = 0)
    {
        var removed = Count - count;
        (_from, _to) = (first, first + count);
        var most = CollectionWriter.MaxRestBytes(removed, count);
        _isReplaced = removed > 0 && (count == 0 || !CollectionWriter.CanAccess((2 * removed) + otherAccesses)
            || (KeepsFew(removed, count) && _context.Collection.CountBytes(first, count, most) <= most)
            || (count < removed && MemoryToRemove(removed, otherAccesses) > _context.Meter.MemoryLeft));
        if (!CollectionWriter.CanAccess((2 * (_isReplaced ? count : removed)) + otherAccesses))
        {
            _context.Meter.Exceed(CeilingKind.Accesses);
        }
        else if (_isReplaced)
        {
            for (var i = _from; i < _to && _context.Collection.TryGetAt(i, out var name, out var value); i++)
                _context.CollectionWriter.Put(name, value, isCopy: true);
        }
        else
        {
            Remove(0, _from);
            Remove(_to, Count);
        }
    }

    /// <summary>Finds positions for new elements at one end. <see cref="Put"/> sets their values.</summary>
    public void MakeRoom(ListEnd end, long count) => MakeRoom(end == ListEnd.First ? _from : _to, count);

    /// <summary>
    /// Finds positions for new elements before an index. If too few are free, the neighbours are spread evenly. Their number doubles until the
    /// gaps between them are wider than that number, so many insertions at one place move O(log n) elements each on average.
    /// </summary>
    public void MakeRoom(long index, long count)
    {
        _hasNewElements = true;
        var mostByChoice = Math.Min(MovedElements, MovedBytes / 2 / AverageBytes);
        for (var reach = 0L; reach <= MaxChanges; reach = Math.Max(1, 2 * reach))
        {
            var (from, to) = (index - Math.Min(reach, index - _from), index + Math.Min(reach, _to - index));
            var (below, above) = (from == _from ? -1 : PositionAt(from - 1), to == _to ? (Int128)ulong.MaxValue + 1 : PositionAt(to));
            var places = to - from + count;
            var step = (above - below) / (places + 1);
            if (step < (reach == 0 ? 1 : reach < mostByChoice ? 4 * reach : 2))
                continue;
            // The range beyond the ends stays free for later pushes.
            _step = (ulong)(from == _from || to == _to ? Int128.Min(step, Spacing) : step);
            var first = from > _from ? (ulong)(below + _step) : to < _to ? (ulong)above - (_step * (ulong)places) : Middle;
            _room = first + (_step * (ulong)(index - from));
            // All removals come first, because a new position may be the old one of a neighbour.
            Remove(from, to);
            for (var i = from; i < to && _context.Collection.TryGetAt(i, out _, out var value); i++)
                Put(i - index + (i < index ? 0 : count), value, isCopy: true);
            return;
        }

        _context.Meter.Exceed(CeilingKind.Accesses);
    }

    /// <summary>Sets a new element by its place among the new ones, from 0. Returns false if the command should stop and save.</summary>
    /// <param name="isCopy">See <see cref="CollectionWriter.Put"/>.</param>
    public readonly bool Put(long place, ReadOnlySpan<byte> value, bool isCopy = false)
    {
        Span<byte> name = stackalloc byte[sizeof(ulong)];
        BinaryPrimitives.WriteUInt64BigEndian(name, unchecked(_room + (_step * (ulong)place)));
        return _context.CollectionWriter.Put(name, value, isCopy);
    }

    /// <inheritdoc cref="CollectionWriter.Save(ReadOnlySpan{byte})"/>
    public readonly bool Save(ReadOnlySpan<byte> key)
    {
        if (!_isReplaced)
            return _context.CollectionWriter.Save(key);
        if (_from == _to && !_hasNewElements && !_context.Meter.IsExceeded)
            _context.Keys.Remove(key);
        return _context.CollectionWriter.SaveAsNew(key);
    }

    private static bool KeepsFew(long removed, long kept) => kept <= CollectionWriter.FewValues && removed > CollectionWriter.FewValues;

    private static long MemoryToRemove(long count, long otherAccesses) =>
        MemoryCeiling.Estimate(count * (CollectionHead.IdSize + sizeof(ulong)), count * sizeof(ulong), (2 * count) + otherAccesses);

    private readonly void Remove(long from, long to)
    {
        for (var i = from; i < to && _context.Collection.TryGetNameAt(i, out var name); i++)
            _context.CollectionWriter.Remove(name);
    }

    /// <summary>A name of another length is cut or filled with zeros, which keeps the order.</summary>
    private readonly Int128 PositionAt(long index)
    {
        Span<byte> position = stackalloc byte[sizeof(ulong)];
        position.Clear();
        if (_context.Collection.TryGetNameAt(index, out var name))
            name[..Math.Min(name.Length, position.Length)].CopyTo(position);
        return BinaryPrimitives.ReadUInt64BigEndian(position);
    }
}
