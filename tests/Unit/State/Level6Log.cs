using System.Buffers.Binary;
using System.IO.Hashing;
using System.Text;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Elements;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Commands.Transfers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Locks;
using RaftKv.Engine.State.Partitions;
using RaftKv.Engine.State.Sessions;
using RaftKv.Engine.State.Transactions;
using RaftKv.Engine.Store;
using RaftKv.Tests.Harness.State;
using static RaftKv.Tests.Unit.State.QueueDriver;

namespace RaftKv.Tests.Unit.State;

/// <summary>
/// Generates a log for <see cref="FrozenLevelTests"/> with the entries of level 6 that <see cref="CommandGenerator"/> lacks: raised revisions,
/// shared batches, quotas by net growth, the order of scripts, and moves of index entries and deliveries. Later entries depend on the group, so
/// the caller applies each entry before it asks for the next one.
/// </summary>
internal sealed class Level6Log(CommandDriver group, CommandGenerator generator)
{
    /// <summary>Partitions that get quotas. Partition 0 cannot have one.</summary>
    private const uint First = 1, Second = 2;

    /// <summary>Keys of <see cref="First"/> that share a record of <see cref="OrderTimeCommand"/>, and are more than it has room for.</summary>
    private static readonly byte[][] CollidingKeys = [.. Enumerable.Range(0, 100_000)
        .Select(i => Encoding.UTF8.GetBytes($"t{i}")).Where(key => XxHash3.HashToUInt64(key, First) % 4096 == 0).Take(6)];

    private readonly Random _random = generator.Random;
    private ulong _session, _sequence, _raised;
    private uint _lastPartition = Second;

    public IEnumerable<byte[]> Generate(bool hasLongScripts)
    {
        yield return Encoded(OpenSessionCommand.Encode);
        _session = group.Index;
        yield return In(First, into => SetPartitionCommand.Encode(into, default));
        yield return In(Second, into => SetPartitionCommand.Encode(into, default));
        foreach (var entry in hasLongScripts ? LongScripts() : [])
            yield return entry;
        while (true)
        {
            var entries = _random.Next(32) switch
            {
                0 => Raise(),
                1 => Arrive(),
                2 or 3 => [In(DrawPartition(), into => SetPartitionCommand.Encode(into, DrawQuota()))],
                4 or 5 => [In(DrawPartition(), DrawEntryPut())],
                6 or 7 => [Encoded(_random.Next(2) == 0 ? Add("m") : Take(1))],
                < 11 => [Encoded(generator.Encode)],
                < 15 => [In(DrawPartition(), Shared(DrawWrites()))],
                < 19 => [In(DrawPartition(), RangeDriver.Batch(DrawWrites()))],
                < 22 => [Encoded(into => GroupBatchCommand.Encode(into, DrawBatches()))],
                < 26 => Vote(DrawBatches(), DrawLimit()),
                26 => Vote([(First, RangeDriver.Parts(DrawOrder())[0].Item2)], limit: null),
                _ => [In(DrawPartition(), RangeDriver.Batch(DrawOrder()))],
            };
            foreach (var entry in entries)
                yield return entry;
        }
    }

    private static byte[] In(uint partition, Action<PooledBuffer> encode)
    {
        var entry = Encoded(encode);
        CommandEnvelope.SetPartition(entry, partition);
        return entry;
    }

    private static Action<PooledBuffer> Shared(Action<PooledBuffer>[] commands) => into =>
    {
        var batch = new BatchBuilder(into, allOrNothing: true);
        foreach (var command in commands)
            batch.Add(Encoded(command));
        batch.MarkShared();
    };

    /// <summary>Scripts with more accesses than another batch may have: within their own ceiling, beyond it, and in a vote.</summary>
    private IEnumerable<byte[]> LongScripts()
    {
        var spend = Encoded(StreamDriver.Spend(CommandLimits.AccessCeiling / 2));
        var rehearsed = group.Query(RehearsalTests.Rehearse(into => into.Write(spend), group.Machine.Time));
        var prediction = Prediction.Read(rehearsed.AsSpan(^Prediction.Size..));
        Action<PooledBuffer> call = into => ExpectedCommand.Encode(into, prediction, spend);
        yield return Encoded(RangeDriver.Batch([.. Enumerable.Repeat(call, 7)]));
        yield return Encoded(RangeDriver.Batch([.. Enumerable.Repeat(call, 9)]));
        foreach (var entry in Vote(RangeDriver.Parts(call, call, call), limit: null))
            yield return entry;
    }

    /// <summary>Some raises lower nothing. Others make the next session meet the number of the one before.</summary>
    private IEnumerable<byte[]> Raise()
    {
        var open = Encoded(into => OpenSessionCommand.EncodeOwned(into, OwnedSession.ForWrites(1)));
        yield return open;
        var revision = group.Machine.RevisionOf(0);
        _raised = _random.Next(3) switch
        {
            0 => _raised / 2,
            1 => revision + (1UL << 32) - 1,
            _ => Math.Max(RevisionClock.At(group.Time), revision + 1_000),
        };
        yield return Encoded(into => RaiseRevisionsCommand.Encode(into, _raised));
        yield return open;
    }

    /// <summary>A partition with index entries and a delivery arrives by a move or a restore, and then leaves again.</summary>
    private IEnumerable<byte[]> Arrive()
    {
        using var source = new CommandDriver(group: 2) { Time = _random.Next(1_000, 9_000) };
        source.Apply(into => SetFeatureLevelCommand.Encode(into, _random.Next(RevisionClock.Level - 1, RevisionClock.Level + 1)));
        if (_random.Next(2) == 0)
            source.Apply(into => RaiseRevisionsCommand.Encode(into, RevisionClock.At(source.Time)));
        var partition = source.Partition = ++_lastPartition;
        source.Apply(into => SetPartitionCommand.Encode(into, default, _random.Next(2) == 0 ? 0 : RevisionClock.EarlierJump));
        foreach (var command in new[] { DrawEntryPut(), DrawEntryPut(), Add("m"), Take(1) })
            source.Apply(command);
        var (time, number) = BeginExport(source.Apply(into => BeginExportCommand.Encode(into, group.State.Group, order: 1)));
        var page = source.Query(into => ExportCommand.Encode(into, number, onlyChanged: false, 1 << 20, behind: null));
        source.Apply(DrawEntryPut());
        var released = source.Apply(into => ReleaseCommand.Encode(into, number, 1_000));
        var (from, revision) = (_random.Next(3) == 0 ? BeginImportCommand.Backup : source.State.Group, new CommandResult(released).Revision);

        yield return In(partition, into => BeginImportCommand.Encode(into, from, number, order: 1, time));
        yield return In(partition, into => ImportCommand.Encode(into, from, number, part: 1, ExportPage.Read(new CommandResult(page)).Records));
        yield return In(partition, from == BeginImportCommand.Backup
            ? into => ActivateCommand.Encode(into, number, revision, default, PartitionGuards.None)
            : into => ActivateCommand.Encode(into, from, number, revision, [], new CommandResult(released).Body));
        yield return In(partition, Take(1));
        yield return In(partition, into => BeginExportCommand.Encode(into, source.State.Group, order: 2));
        var leaving = group.Machine.KnownPartitions.Single(known => known.Number == partition).Transfer;
        yield return In(partition, into => ReleaseCommand.Encode(into, leaving.Number, 1_000));
        yield return In(partition, into => DropPartitionCommand.Encode(into, order: 2));

        static (long Time, ulong Number) BeginExport(byte[] result) =>
            BeginExportCommand.TryReadResult(new CommandResult(result), out var time, out var transfer)
                ? (time, transfer.Number)
                : throw new InvalidOperationException($"the export was refused as {new CommandResult(result).Status}");
    }

    private IEnumerable<byte[]> Vote((uint, ReadOnlyMemory<byte>)[] batches, NetGrowth? limit)
    {
        var vote = new VoteId(group.State.Group, _session, ++_sequence);
        var entry = Encoded(into => PrepareTransactionCommand.Encode(into, vote, [], mayWait: false, 1_000, batches, limit));
        CommandEnvelope.SetIdentity(entry, _session, _sequence, _sequence - 1);
        yield return entry;
        yield return Encoded(into =>
        {
            EndTransactionsCommand.Encode(into);
            EndTransactionsCommand.Add(into, vote, _random.Next(4) == 0 ? TransactionEnding.Aborted : TransactionEnding.Committed);
        });
    }

    private NetGrowth? DrawLimit()
    {
        var limit = default(NetGrowth);
        for (var i = 0; i < NetGrowth.Count; i++)
            limit[i] = _random.Next(3) == 0 ? (NetGrowth.NoLimit, NetGrowth.NoLimit) : (_random.Next(-1, 40), _random.Next(3));
        return _random.Next(4) switch { 0 => null, 1 => NetGrowth.Measurement, _ => limit };
    }

    private PartitionQuota DrawQuota() => _random.Next(5) switch
    {
        0 => default,
        1 => new() { MaxBytes = _random.Next(50, 400) },
        2 => new() { MaxElements = _random.Next(1, 5) },
        _ => new() { MaxKeys = _random.Next(2, 10), GuardsNeedTags = _random.Next(2) == 0 },
    };

    private (uint, ReadOnlyMemory<byte>)[] DrawBatches() =>
        [.. Enumerable.Range(0, _random.Next(1, 4)).Select(_ => (DrawPartition(), RangeDriver.Parts(DrawWrites())[0].Item2))];

    private Action<PooledBuffer>[] DrawWrites() => [.. Enumerable.Range(0, _random.Next(1, 5)).Select(_ => DrawWrite())];

    private Action<PooledBuffer> DrawWrite() => _random.Next(10) switch
    {
        0 => generator.EncodeSimple,
        1 => into => ElementPutCommand.Encode(into, ValueKind.Hash, "h"u8, generator.Value(), generator.Value()),
        2 => EncodePutBeyondQuota,
        < 6 => into => DeleteCommand.Encode(into, _random.Next(6) == 0 ? "h"u8 : generator.Key()),
        _ => into => PutCommand.Encode(into, generator.Key(), generator.Value()),
    };

    private void EncodePutBeyondQuota(PooledBuffer into)
    {
        PutCommand.Encode(into, generator.Key(), generator.Value());
        CommandEnvelope.SetKind(into.WritableSpan, CommandKind.PutBeyondQuota);
    }

    private Action<PooledBuffer>[] DrawOrder() => [EncodeOrderTime, into => NumberMessagesCommand.Encode(into, (uint)_random.Next(1, 4), "k"u8)];

    private void EncodeOrderTime(PooledBuffer into)
    {
        var first = (group.Time + _random.Next(-150, 50)) / 10 * 10_000;
        new OrderTimeCommand
        {
            First = first, Last = first + (_random.Next(3) * 10_000), Horizon = (group.Time + _random.Next(-20, 200)) * 1_000,
            IsRepeated = _random.Next(3) == 0, Key = CollidingKeys[_random.Next(CollidingKeys.Length)],
        }.Encode(into);
    }

    private Action<PooledBuffer> DrawEntryPut()
    {
        var (key, value) = (Encoding.UTF8.GetBytes($"~index/{_random.Next(3)}"), new byte[8]);
        BinaryPrimitives.WriteUInt32BigEndian(value, _random.Next(4) switch
        {
            0 => EntryMargin.ExactUnderTag,
            1 => EntryMargin.MarkOf(EntryMargin.Least),
            _ => EntryMargin.Exact,
        });
        var expiry = _random.Next(5) == 0 ? Expiry.None : Expiry.After(_random.Next(1, 100_000));
        return into => PutCommand.Encode(into, key, value, expiry: expiry);
    }

    private uint DrawPartition() => _random.Next(3) == 0 ? Second : First;
}
