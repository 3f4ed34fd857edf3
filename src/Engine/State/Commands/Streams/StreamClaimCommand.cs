using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Streams;

namespace RaftKv.Engine.State.Commands.Streams;

/// <summary>
/// Gives pending entries of a group to a consumer, like Redis XCLAIM and XAUTOCLAIM. Those that are no longer in the stream cease to be pending.
/// Outside scripts, a search ends early rather than exceed a ceiling. A claim may exceed the quota (<see cref="QuotaCheck.AllowOverdraft"/>).
/// Result: Ok, the claimed and the deleted entries (<see cref="ReadEntries"/>), then the id at which the search can continue, or 0-0
/// (<see cref="StreamId.Read"/>); or a <see cref="StreamRefusal"/>.
/// Body: <see cref="StreamClock"/>, <see cref="StreamClaim"/>, key, group and consumer (length, bytes each), ids (16 each) to the end.
/// </summary>
public readonly ref struct StreamClaimCommand : IRecordCommand<StreamClaimCommand>
{
    internal static CommandDefinition Definition { get; } =
        CommandDefinition.ForRecord<StreamClaimCommand>(CommandKind.StreamClaim,
            CommandTraits.LeadsToRemoval | CommandTraits.InBatch | CommandTraits.ChangesSeveral) with
        {
            EstimateCost = static (records, body) => TryRead(body, out var command) ? command.EstimateCost(records) : 0,
            FindExpiry = static _ => 0,
        };

    /// <summary>Bytes of entries after which a search ends.</summary>
    private const uint SearchBytes = 8 << 20;

    public ReadOnlySpan<byte> Key { get; private init; }

    private StreamClock Clock { get; init; }

    private StreamClaim Claim { get; init; }

    private ReadOnlySpan<byte> Group { get; init; }

    private ReadOnlySpan<byte> Consumer { get; init; }

    private ReadOnlySpan<byte> Ids { get; init; }

    private long MaxSearched => 10 * Math.Min(Claim.Search.MaxCount, CommandLimits.AccessCeiling);

    public static void Encode(
        PooledBuffer into, ReadOnlySpan<byte> key, ReadOnlySpan<byte> group, ReadOnlySpan<byte> consumer, StreamClaim claim,
        params ReadOnlySpan<StreamId> ids)
    {
        into.WriteEnvelope(CommandKind.StreamClaim);
        StreamClock.Write(into);
        claim.Write(into);
        into.WriteBytes(key);
        into.WriteBytes(group);
        into.WriteBytes(consumer);
        foreach (var id in ids)
            into.WriteId(id);
    }

    /// <summary>Returns the entries in an Ok result.</summary>
    public static StreamEntries ReadEntries(CommandResult result) => new(result.Body[..^StreamId.Size]);

    public static bool TryRead(ReadOnlySpan<byte> body, out StreamClaimCommand command)
    {
        command = default;
        var reader = new ByteReader(body);
        if (!StreamClock.TryRead(ref reader, out var clock) || !StreamClaim.TryRead(ref reader, out var claim) || !reader.TryReadBytes(out var key)
            || !reader.TryReadName(out var group) || !reader.TryReadName(out var consumer))
            return false;
        command = new StreamClaimCommand { Clock = clock, Claim = claim, Key = key, Group = group, Consumer = consumer, Ids = reader.Rest };
        return reader.Rest.Length % StreamId.Size == 0;
    }

    void ICommand<StreamClaimCommand>.Apply(CommandContext context)
    {
        context.Cause.Set(KeyEvent.Silent);
        if (!OpenStream.TryOpenGroup(context, Key, Group, out var stream, out var group))
            return;
        var changes = new StreamChanges(context, stream);
        context.Quota.AllowOverdraft(context.Partition);
        context.Reply.Write(ResultStatus.Ok);
        var (claimed, start) = (new Dictionary<StreamId, long>(), context.Reply.Buffer.Length);
        stream.Expect(2L * Ids.Length / StreamId.Size);
        for (var ids = new ByteReader(Ids); context.Reply.CheckLength() && ids.TryReadId(out var id);)
            TryClaim(context, stream, changes, id, claimed);

        var pending = stream.Find(StreamNames.Pending(Group), Claim.Search);
        var (at, end) = (pending.Start, pending.Take(MaxSearched).End);
        for (var found = 0L; at < end && found < Claim.Search.MaxCount && stream.HasRoom(start, SearchBytes)
            && (at == pending.Start || stream.MayContinue) && context.Collection.TryGetNameAt(at, out var name); at++)
            found += TryClaim(context, stream, changes, StreamId.Read(name), claimed) ? 1 : 0;
        context.Reply.Buffer.WriteId(stream.FirstIdOf(new(at, pending.End - at)));

        if (claimed.Count > 0)
            changes.PutConsumer(Group, Consumer, Clock.DateAt(context.StreamTime));
        if (Claim.LastId > group.LastId)
            changes.PutGroup(Group, group with { LastId = Claim.LastId });
        changes.Save();
    }

    /// <summary>Returns true if it has added the entry to the result.</summary>
    /// <param name="claimed">Deliveries of the entries that the command has claimed. An id can be named twice, and reads see no changes.</param>
    private bool TryClaim(CommandContext context, OpenStream stream, StreamChanges changes, StreamId id, Dictionary<StreamId, long> claimed)
    {
        var name = StreamNames.Of(StreamNames.Entries, id);
        if (!stream.Contains(name))
        {
            var wasPending = changes.RemovePending(Group, id);
            if (wasPending)
                StreamEntries.Write(context.Reply.Buffer, id, []);
            return wasPending;
        }

        var isPending = context.Collection.TryGet(StreamNames.Of(StreamNames.Pending(Group), id), out var value);
        var now = Clock.DateAt(context.StreamTime);
        var old = isPending ? PendingEntry.Read(value) : new() { Deliveries = 1 };
        if (claimed.TryGetValue(id, out var deliveries))
            old = new() { DeliveredAt = Claim.DateOfDelivery(now), Deliveries = deliveries };
        if (isPending || claimed.ContainsKey(id) ? old.IdleAt(now) < Claim.MinIdle : !Claim.IsForced)
            return false;
        claimed[id] = deliveries = Claim.Deliveries >= 0 ? Claim.Deliveries : old.Deliveries + (Claim.IdsOnly ? 0 : 1);
        changes.RemovePending(Group, id);
        changes.PutPending(Group, id, new() { DeliveredAt = Claim.DateOfDelivery(now), Deliveries = deliveries, Consumer = Consumer });
        StreamEntries.Write(context.Reply.Buffer, id,
            !Claim.IdsOnly && context.Collection.TryGet(name, out var fields) ? fields : StreamEntries.NoFields);
        return true;
    }

    private long EstimateCost(StoredRecords records)
    {
        var (named, searched) = (Ids.Length / StreamId.Size,
            records.Count(Key, StreamNames.Pending(Group), Claim.Search with { MaxCount = MaxSearched }));
        return records.OfRead(Key, Claim.IdsOnly ? 0 : named + Math.Min(searched, Claim.Search.MaxCount))
            + records.OfPending(Key, named + searched, Group.Length + Consumer.Length);
    }
}
