using System.Buffers.Binary;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;

namespace RaftKv.Consensus.Groups.Transactions;

/// <summary>The part of a batch that concerns one partition.</summary>
internal sealed class TransactionPart : IDisposable
{
    private readonly PooledBuffer _batch = new();
    private readonly List<int> _conditions = [];
    private readonly List<int> _commands = [];

    // The commands that require a range in all partitions.
    private HashSet<int>? _ranges;

    // The offsets in the batch at which a command has PostMode.Shared.
    private List<int>? _sharedModes;
    private bool _cancelsMessages;
    private BatchBuilder _builder;

    private TransactionPart(IKeyRouter keys, PartitionRoute route, ulong hash, bool allOrNothing)
    {
        (Router, Route, Hash) = (keys, route, hash);
        _builder = new BatchBuilder(_batch, allOrNothing);
    }

    /// <summary>The router of the partition's tenant.</summary>
    public IKeyRouter Router { get; }

    public PartitionRoute Route { get; }

    /// <summary>Hash of one of the part's keys.</summary>
    public ulong Hash { get; }

    /// <summary>The encoded body of the part's batch.</summary>
    public ReadOnlyMemory<byte> Batch => _batch.Memory[CommandEnvelope.Size..];

    /// <summary>The partition's result.</summary>
    public byte[] Result { get; set; } = [];

    /// <summary>True if the part has no condition and no write.</summary>
    public bool IsReadOnly => !HasWrites && _conditions.Count == 0;

    public bool HasWrites { get; private set; }

    /// <summary>True if the part can add its messages without holding their queues. A cancellation holds its queue anyway.</summary>
    public bool SharesQueues => _sharedModes is not null && !_cancelsMessages;

    /// <summary>Splits a batch or a single delete by partition, in the order of the partition numbers.</summary>
    /// <param name="level">The feature level of the cluster.</param>
    /// <param name="parts">The parts, at least one.</param>
    /// <returns>
    /// False if a command other than a delete or a range concerns keys of several partitions, or all keys of a tenant with several
    /// partitions.
    /// </returns>
    public static bool TrySplit(Operation transaction, int level, out List<TransactionPart> parts)
    {
        parts = [];
        var command = transaction.Command.Span;
        var found = new Dictionary<(PartitionRoute, IKeyRouter?), TransactionPart>();
        if (CommandEnvelope.Kind(command) == CommandKind.Delete)
        {
            AddDelete(found, transaction.RouterOfPart(0), command[CommandEnvelope.Size..], 0, allOrNothing: true);
            parts = [.. found.Values.OrderBy(p => p.Route.Partition)];
            return parts.Count > 0;
        }

        if (CommandEnvelope.Kind(command) != CommandKind.Batch || !BatchCommand.TryRead(command[CommandEnvelope.Size..], out var batch))
            return false;
        var rest = batch.Parts;
        for (var i = 0; i < batch.ConditionCount; i++)
        {
            BatchCommand.TryReadCondition(ref rest, out var revision, out var key, out var value);
            var keys = new RequestKeys(transaction.RouterOfPart(i));
            keys.TryAdd(key);
            var part = GetOrAdd(found, keys, batch.AllOrNothing);
            part._builder.AddCondition(key, revision, value);
            part._conditions.Add(i);
        }

        var copiedBytes = 0L;
        for (var i = 0; i < batch.CommandCount; i++)
        {
            BatchCommand.TryReadCommand(ref rest, out var kind, out var body);
            if (kind == CommandKind.EndReservation && found.Count > 0 && i == batch.CommandCount - 1 && EndReservationCommand.TryRead(body, out _))
            {
                foreach (var each in found.Values)
                {
                    each._builder.Add(kind, body);
                    each._commands.Add(i);
                }

                continue;
            }

            // Another thread may change the routes, so the part must get the route with which the keys were compared.
            var keys = new RequestKeys(transaction.RouterOfPart((int)batch.ConditionCount + i));
            if (kind == CommandKind.RangeRequire && RangeRequireCommand.TryRead(body, out var range))
            {
                if (!range.Terms.HasOneTag)
                {
                    copiedBytes += RangeRequireCommand.GetCopiedBytes(range.From.Length + range.End.Length, keys.Router.Partitions);
                    if (copiedBytes > RangeRequireCommand.MaxCopiedBytes || !batch.AllOrNothing)
                        return false;
                    AddRange(found, keys.Router, range, i);
                    continue;
                }

                keys.TryAdd(range.From);
            }

            var areTogether = true;
            foreach (var key in CommandTable.ReadKeys(kind, body))
                areTogether &= keys.TryAdd(key);
            if (keys.Hash is null)
                areTogether = keys.TryAddAll();
            // A tenant whose routes are unknown counts as one partition. The batch is split again when they are known.
            if (!areTogether && keys.Route != PartitionRoute.Unknown)
            {
                if (kind != CommandKind.Delete || level < FeatureLevel.Of(CommandKind.Required))
                    return false;
                AddDelete(found, keys.Router, body, i, batch.AllOrNothing);
                continue;
            }

            var part = GetOrAdd(found, keys, batch.AllOrNothing);
            part._builder.Add(kind, body);
            part._commands.Add(i);
            part.HasWrites |= !kind.IsReadOnly();
            RequiredCommand.Unwrap(ref kind, ref body);
            part._cancelsMessages |= kind == CommandKind.QueueCancel;
            if (kind == CommandKind.QueuePost && body is [(byte)PostMode.Shared, ..])
                (part._sharedModes ??= []).Add(part._batch.Length - body.Length);
        }

        parts = [.. found.Values.OrderBy(p => p.Route.Partition)];
        if (batch.IsShared)
            parts.ForEach(static part => part._builder.MarkShared());
        return parts.Count > 0;
    }

    /// <summary>Merges the results of all parts into that of the transaction, as if the batch had run in one partition.</summary>
    public static void MergeResults(IReadOnlyList<TransactionPart> parts, Operation transaction)
    {
        var results = new ReadOnlyMemory<byte>[parts.Max(p => p._commands is [.., var last] ? last + 1 : 0)];
        var groups = new uint[results.Length];
        foreach (var part in parts)
        {
            var at = CommandResult.HeadSize + sizeof(uint);
            foreach (var command in part._commands)
            {
                var length = sizeof(uint) + (int)BinaryPrimitives.ReadUInt32LittleEndian(part.Result.AsSpan(at));
                ReadOnlyMemory<byte> own = part.Result.AsMemory(at, length);
                if (!results[command].IsEmpty && part._ranges?.Contains(command) is true)
                    own = JoinChanges(results[command], own.Span[(sizeof(uint) + CommandResult.HeadSize)..]);
                else if (!results[command].IsEmpty)
                    AddDeleted(results[command].Span[sizeof(uint)..], part.Result.AsSpan(at + sizeof(uint)));
                (results[command], groups[command]) = (own, part.Route.Group);
                at += length;
            }
        }

        transaction.SetGroupsOfResults(groups);
        var into = transaction.Result;
        into.Clear();
        if (CommandEnvelope.Kind(transaction.Command.Span) == CommandKind.Delete)
        {
            into.Write(results[0].Span[sizeof(uint)..]);
            return;
        }

        into.GetSpan(parts.Sum(static part => part.Result.Length));
        into.Write(parts[0].Result.AsSpan(0, CommandResult.HeadSize));
        into.Write(BitConverter.GetBytes((uint)results.Length));
        foreach (var result in results)
            into.Write(result.Span);
    }

    /// <summary>Writes the result of a failed part as if it came from the whole batch.</summary>
    public void WriteFailure(ReadOnlySpan<byte> failure, PooledBuffer into)
    {
        into.Clear();
        into.Write(failure);
        // The failure says whether a condition or a command failed, then gives its number within the part.
        if (failure.Length < CommandResult.HeadSize + 13)
            return;
        var places = failure[CommandResult.HeadSize] != 0 ? _conditions : _commands;
        var number = into.WritableSpan[(CommandResult.HeadSize + 1)..];
        BinaryPrimitives.WriteUInt32LittleEndian(number, (uint)places[(int)BinaryPrimitives.ReadUInt32LittleEndian(number)]);
    }

    /// <summary>Makes the part's vote hold the queues to which it adds messages.</summary>
    public void HoldQueues() => _sharedModes?.ForEach(offset => _batch.WritableSpan[offset] = (byte)PostMode.Held);

    public void Dispose() => _batch.Dispose();

    /// <summary>Gives each partition a delete of its own keys. If one of these is refused, the transaction has no effect.</summary>
    private static void AddDelete(
        Dictionary<(PartitionRoute, IKeyRouter?), TransactionPart> found, IKeyRouter router, ReadOnlySpan<byte> body, int number, bool allOrNothing)
    {
        var deletes = new Dictionary<TransactionPart, PooledBuffer>();
        foreach (var key in CommandTable.ReadKeys(CommandKind.Delete, body))
        {
            var keys = new RequestKeys(router);
            keys.TryAdd(key);
            var part = GetOrAdd(found, keys, allOrNothing);
            if (deletes.TryGetValue(part, out var delete))
                DeleteCommand.AddKey(delete, key);
            else
                DeleteCommand.Encode(deletes[part] = new PooledBuffer(), key);
        }

        foreach (var (part, delete) in deletes)
        {
            part._builder.Add(delete.Span, isRequired: !allOrNothing);
            part._commands.Add(number);
            part.HasWrites = true;
            delete.Dispose();
        }
    }

    /// <summary>Gives every partition the range with its own expected keys. If the routes change meanwhile, a part has an unknown route.</summary>
    private static void AddRange(
        Dictionary<(PartitionRoute, IKeyRouter?), TransactionPart> found, IKeyRouter router, RangeRequireCommand range, int number)
    {
        var (shares, partitions) = (new Dictionary<PartitionRoute, ExpectedKeys>(), router.Partitions);
        for (var i = 0; i < partitions; i++)
            shares.TryAdd(router.RouteOfPartition(i), new ExpectedKeys());
        var isCurrent = partitions == router.Partitions;
        var revisions = range.Revisions;
        for (var keys = range.Keys; keys.TryReadBytes(out var key) && revisions.TryReadUInt64(out var revision);)
        {
            isCurrent &= shares.TryGetValue(router.RouteOf(router.HashOf(key)), out var share);
            share?.Add(key, revision);
        }

        using var command = new PooledBuffer();
        foreach (var (route, expected) in shares)
        {
            command.Clear();
            RangeRequireCommand.Encode(command, range.Terms, range.From, range.End, expected);
            expected.Dispose();
            // The hash is needed only if this is the only partition, to which any hash leads.
            var part = GetOrAdd(found, router, isCurrent ? route : PartitionRoute.Unknown, hash: 0, allOrNothing: true);
            part._builder.Add(command.Span);
            part._commands.Add(number);
            (part._ranges ??= []).Add(number);
        }
    }

    /// <summary>Appends the changes of a range in one more partition to its result, which begins with its length.</summary>
    private static ReadOnlyMemory<byte> JoinChanges(ReadOnlyMemory<byte> result, ReadOnlySpan<byte> changes)
    {
        if (changes.IsEmpty)
            return result;
        byte[] joined = [.. result.Span, .. changes];
        BinaryPrimitives.WriteInt32LittleEndian(joined, joined.Length - sizeof(uint));
        return joined;
    }

    /// <summary>Adds the number of keys that a delete has removed in other partitions to its result in one more.</summary>
    private static void AddDeleted(ReadOnlySpan<byte> others, Span<byte> result) =>
        BinaryPrimitives.WriteInt64LittleEndian(
            result[CommandResult.HeadSize..], new CommandResult(others).Number + new CommandResult(result).Number);

    private static TransactionPart GetOrAdd(
        Dictionary<(PartitionRoute, IKeyRouter?), TransactionPart> found, in RequestKeys keys, bool allOrNothing) =>
        GetOrAdd(found, keys.Router, keys.Route, keys.Hash!.Value, allOrNothing);

    private static TransactionPart GetOrAdd(
        Dictionary<(PartitionRoute, IKeyRouter?), TransactionPart> found, IKeyRouter router, PartitionRoute route, ulong hash, bool allOrNothing)
    {
        // Unknown routes of different routers stay apart, because each router has to be refreshed.
        var place = (route, route == PartitionRoute.Unknown ? router : null);
        if (!found.TryGetValue(place, out var part))
            found.Add(place, part = new TransactionPart(router, route, hash, allOrNothing));
        return part;
    }
}
