using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Streams;

namespace RaftKv.Engine.State.Commands.Streams;

/// <summary>Collects the changes of an <see cref="OpenStream"/>. Reads do not see them. The last change of an element counts.</summary>
/// <remarks>Invariant: each pending entry is in the list of its group and in the index of one consumer (<c>StreamProperties</c>).</remarks>
internal ref struct StreamChanges(CommandContext context, OpenStream stream)
{
    /// <summary>
    /// A command that removes more elements than this, and keeps no more than this and <see cref="MaxKeptBytes"/>, may copy the kept ones to a new
    /// collection. The old one is garbage then. Constants of the format: all replicas must decide the same.
    /// </summary>
    public const int MaxKept = 10_000, MaxKeptBytes = 4 << 20;

    /// <summary>Upper limit for the accesses of a command beside its removals.</summary>
    private const int OtherAccesses = 64;

    /// <summary>Bytes that suffice for the name of an entry, or of a pending entry in a group with a short name. A constant of the format.</summary>
    private const int UsualNameBytes = 64;

    /// <summary>From this length on, a run has less than a tenth of a stream's entries. A constant of the format.</summary>
    private const int MinRoundedLength = 500;

    private readonly OpenStream _stream = stream;

    // True if the changes are the whole stream.
    private bool _isRebuilt;

    // True if the command must remove so many elements that they are the cause of an exceeded ceiling.
    private bool _removesMany;

    /// <summary>True if <see cref="RemoveAll"/> should copy the rest: it is short, or the removals take more than half of the accesses.</summary>
    public static bool ShouldCopy(long removed, long kept) =>
        removed > MaxKept && kept <= (CollectionWriter.CanAccess(4 * removed) ? CollectionWriter.FewValues : MaxKept);

    public readonly void Put(scoped ReadOnlySpan<byte> name, scoped ReadOnlySpan<byte> value) => context.CollectionWriter.Put(name, value);

    public readonly void PutHead(StreamHead head)
    {
        // The revision alone is no identity: a batch can create two streams, and RENAME can put one in the place of the other.
        if (!_stream.Exists)
            head = head with { Identity = (long)context.LargeCollections.NewId() };
        head.Write(BeginValue());
        Put(StreamNames.Head, context.ValueScratch.Span);
    }

    public readonly void PutGroup(scoped ReadOnlySpan<byte> name, StreamGroup group)
    {
        group.Write(BeginValue());
        Put(StreamNames.Group(name), context.ValueScratch.Span);
    }

    public readonly void PutConsumer(scoped ReadOnlySpan<byte> group, scoped ReadOnlySpan<byte> consumer, long seenAt)
    {
        var name = StreamNames.Consumer(group, consumer);
        if (context.Collection.GetLength(name) < 0)
            context.Cause.Set(KeyEvent.XGroupCreateConsumer);
        BeginValue().WriteInt64(seenAt);
        Put(name, context.ValueScratch.Span);
    }

    /// <summary>Makes an entry pending. If it is pending for another consumer, call <see cref="RemovePending"/> first.</summary>
    public readonly void PutPending(scoped ReadOnlySpan<byte> group, StreamId id, scoped PendingEntry pending)
    {
        pending.Write(BeginValue());
        Put(StreamNames.Of(StreamNames.Pending(group), id), context.ValueScratch.Span);
        Put(StreamNames.Of(StreamNames.Owned(group, pending.Consumer), id), []);
    }

    /// <summary>Returns false if the entry was not pending when the stream was opened.</summary>
    public readonly bool RemovePending(scoped ReadOnlySpan<byte> group, StreamId id)
    {
        var name = StreamNames.Of(StreamNames.Pending(group), id);
        if (!context.Collection.TryGet(name, out var value))
            return false;
        context.CollectionWriter.Remove(StreamNames.Of(StreamNames.Owned(group, PendingEntry.Read(value).Consumer), id));
        context.CollectionWriter.Remove(name);
        return true;
    }

    /// <summary>Announces removals that the command cannot stop halfway. Refuses the command if they need too many accesses.</summary>
    public void ExpectRemovals(long count, long accesses)
    {
        _removesMany = count > MaxKept;
        _stream.Expect(accesses);
    }

    /// <summary>Removes elements, as the first change of a command. The ranges are in ascending order.</summary>
    /// <param name="mayStop">True to stop when half of a ceiling is used.</param>
    /// <returns>Number of removed elements.</returns>
    public long RemoveAll(bool mayStop, params scoped ReadOnlySpan<Positions> ranges)
    {
        var (all, removed) = (0L, 0L);
        foreach (var range in ranges)
            all += range.Count;
        var kept = context.Collection.Count - all;
        var canUseRanges = all >= CollectionWriter.MinRange && context.CollectionWriter.CanRemoveRange;
        // A rehearsal cannot remove ranges. If its copy makes the stream small, which later results show, the commit must copy too.
        if (context.IsInScript && IsCopyBetter(ranges, all, kept) && (_isRebuilt = TryPutOthers(ranges, CollectionWriter.MaxSmallBytes)))
            return all;
        if (canUseRanges && !context.Records.IsExporting(context.PartitionNumber))
            return RemoveAsRanges(ranges, all);
        var shouldCopy = context.Meter.HasRoom && IsCopyBetter(ranges, all, kept);
        shouldCopy &= !canUseRanges || context.Meter.HasMemoryFor(MaxKeptBytes, MaxKeptBytes, 3 * kept);
        if (shouldCopy && (_isRebuilt = TryPutOthers(ranges, MaxKeptBytes)))
            return all;
        // The move starts again, which is better only than a refusal.
        if (canUseRanges && !mayStop && !CanRemoveEach(ranges, all))
            return RemoveAsRanges(ranges, all);
        if (!mayStop)
            ExpectRemovals(all, accesses: 2 * all);
        foreach (var range in ranges)
        {
            for (var at = range.Start; at < range.End && (!mayStop || context.Meter.HasRoom) && context.Collection.TryGetNameAt(at, out var name);)
            {
                context.CollectionWriter.Remove(name);
                (at, removed) = (at + 1, removed + 1);
            }
        }

        return removed;
    }

    /// <summary>Trims the stream, as the first change of a command, and notes it in <paramref name="head"/>.</summary>
    /// <param name="added">Id of an entry that the command is about to add.</param>
    /// <returns>Number of removed entries. It includes the added one if that is trimmed at once.</returns>
    public long Trim(StreamTrim trim, scoped ref StreamHead head, StreamId? added = null)
    {
        if (trim is { MaxLength: null, MinId: (0, 0) })
            return 0;
        var entries = _stream.Entries;
        var belowMinId = trim.MinId == default ? 0 : _stream.Find(StreamNames.Entries, new(default, trim.MinId.Previous)).Count;
        var count = trim.Count(entries.Count + (added is null ? 0 : 1), belowMinId + (added < trim.MinId ? 1 : 0));
        if (added is not null && count > 0 && MayKeepRun(trim, count))
            count -= context.Collection.FindRecord(entries.Start + count, context.ValueScratch).Before;
        var removed = RemoveAll(mayStop: trim.Limit > 0 && !context.IsInScript, entries.Take(count));
        var isAddedTrimmed = count > entries.Count && removed == entries.Count;
        var last = isAddedTrimmed ? added.GetValueOrDefault() : _stream.LastIdOf(entries.Take(removed));
        if (last > head.MaxTrimmedId)
            head = head with { MaxTrimmedId = last };
        return isAddedTrimmed ? count : removed;
    }

    /// <summary>Writes the changes. Returns false if the command ends here; its result is written then.</summary>
    public readonly bool Save() => _isRebuilt ? context.CollectionWriter.SaveAsNew(_stream.Key) : context.CollectionWriter.Save(_stream.Key);

    /// <summary>Like <see cref="Save()"/>, and names the cause if the removals exceed a ceiling.</summary>
    public readonly bool Save(CeilingKind removals)
    {
        var isSaved = Save();
        if (_removesMany)
            context.Meter.Blame(removals);
        return isSaved;
    }

    /// <summary>
    /// True if the trim of an addition may stop before a run that it cannot remove as a whole. Under a quota it may not: a full stream must get
    /// room for each entry.
    /// </summary>
    private readonly bool MayKeepRun(StreamTrim trim, long count) =>
        trim is { MaxLength: >= MinRoundedLength, MinId: (0, 0), Limit: < long.MaxValue } && count < trim.Limit
        && context.Collection.Runs.IsActive && context.Partition.Quota is { MaxBytes: 0, MaxElements: 0 } && !context.IsInScript;

    private readonly bool IsCopyBetter(scoped ReadOnlySpan<Positions> ranges, long removed, long kept) =>
        ShouldCopy(removed, kept) || (removed > MaxKept && kept <= MaxKept && HaveLongNames(ranges));

    private readonly bool CanRemoveEach(scoped ReadOnlySpan<Positions> ranges, long count) =>
        (2 * count) + OtherAccesses <= context.Meter.AccessesLeft && !(count > MaxKept && HaveLongNames(ranges))
        && context.Meter.HasMemoryFor(count * UsualNameBytes, count * UsualNameBytes, (2 * count) + OtherAccesses);

    private readonly long RemoveAsRanges(scoped ReadOnlySpan<Positions> ranges, long count)
    {
        foreach (var range in ranges)
            context.CollectionWriter.RemoveRange(range.Start, range.Count);
        return count;
    }

    private readonly PooledBuffer BeginValue()
    {
        context.ValueScratch.Clear();
        return context.ValueScratch;
    }

    /// <summary>True if the removal would write more than half of the ceiling. Names of pending entries contain those of groups.</summary>
    private readonly bool HaveLongNames(scoped ReadOnlySpan<Positions> ranges)
    {
        var room = CommandLimits.WriteCeiling / 2L;
        foreach (var range in ranges)
            room -= context.Collection.CountBytes(range.Start, range.Count, room, namesOnly: true);
        return room < 0;
    }

    /// <summary>Puts the elements outside of the ranges again. Returns false, and puts none, if they have too many bytes.</summary>
    private readonly bool TryPutOthers(scoped ReadOnlySpan<Positions> ranges, int maxBytes)
    {
        var (elements, names, bytes) = (context.Collection, new List<byte[]>(), 0L);
        for (var (at, next) = (0L, 0); ; at++)
        {
            for (; next < ranges.Length && at >= ranges[next].Start; next++)
                at = Math.Max(at, ranges[next].End);
            if (!elements.TryGetNameAt(at, out var name))
                break;
            names.Add(name.ToArray());
            if ((bytes += names[^1].Length + elements.GetLength(names[^1])) > maxBytes)
                return false;
        }

        foreach (var name in names)
        {
            if (elements.TryGet(name, out var value))
                context.CollectionWriter.Put(name, value, isCopy: true);
        }

        return names.Count > 0;
    }
}
