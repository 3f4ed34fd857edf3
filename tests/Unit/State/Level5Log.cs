using System.Text;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Locks;
using RaftKv.Engine.State.Commands.Previews;
using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Engine.State.Commands.SortedSets;
using RaftKv.Engine.State.Commands.Streams;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Partitions;
using RaftKv.Engine.State.Transactions;
using RaftKv.Tests.Harness.State;
using static RaftKv.Tests.Unit.State.QueueDriver;

namespace RaftKv.Tests.Unit.State;

/// <summary>
/// Generates a log for <see cref="FrozenLevelTests"/> with the entries of level 5 that <see cref="CommandGenerator"/> lacks: commits of scripts,
/// reminders, ranges, claims and fences. Predictions come from the group, so the caller applies each entry before it asks for the next one.
/// </summary>
internal sealed class Level5Log(CommandDriver group, CommandGenerator generator)
{
    private readonly Random _random = generator.Random;
    private ulong _session, _sequence;

    public IEnumerable<byte[]> Generate(bool hasLongStreams)
    {
        yield return Encoded(OpenSessionCommand.Encode);
        _session = group.Index;
        foreach (var entry in hasLongStreams ? ScriptsOnLongStreams() : [])
            yield return entry;
        while (true)
        {
            var entries = _random.Next(12) switch
            {
                0 => [Encoded(generator.Encode)],
                1 => Chain(),
                2 => Vote(_random.Next(2) == 0 ? DrawScript() : DrawTransaction()),
                3 or 4 => [Encoded(DrawQueueCommand())],
                5 => [Encoded(DrawLockCommand()), Encoded(DrawLockCommand())],
                6 => [Encoded(RangeDriver.Batch(DrawRangeCommand(), DrawRangeCommand()))],
                _ => Commit(DrawScript()),
            };
            foreach (var entry in entries)
                yield return entry;
        }
    }

    /// <summary>The cases in which a command on a stream has another effect in a script than alone.</summary>
    private IEnumerable<byte[]> ScriptsOnLongStreams()
    {
        var spend = StreamDriver.Spend(CommandLimits.AccessCeiling / 2);
        (int Entries, PartitionQuota Quota, Action<PooledBuffer>[] Calls)[] cases =
        [
            (10_500, default, [StreamDriver.Trim("s", new() { MaxLength = 5 })]),
            (10_500, default, [StreamDriver.Trim("s", new() { MaxLength = 200 })]),
            (700, default, [StreamDriver.Add("s", 0, new() { MaxLength = 555, Limit = 1_000 })]),
            (700, default, [spend, StreamDriver.Trim("s", new() { MaxLength = 690, Limit = 1_000 })]),
            (700, default, [spend, StreamDriver.Deliver("s", 50), StreamDriver.Claim("s")]),
            (700, new() { MaxElements = 720 }, [StreamDriver.Deliver("s")]),
            (700, new() { MaxBytes = 1_000 }, [StreamDriver.Deliver("s")]),
            (700, new() { MaxElements = 700 }, [StreamDriver.Add("s", 0), StreamDriver.Add("s", 0)]),
        ];
        foreach (var (entries, quota, calls) in cases)
        {
            yield return Encoded(StreamDriver.Create("s", entries, bytes: 1));
            yield return Encoded(StreamDriver.Group("s", GroupChange.CreateWithStream));
            yield return Encoded(into => SetPartitionCommand.Encode(into, quota));
            yield return Encoded(RangeDriver.Batch(Predict([.. calls.Select(Encoded)], static prediction => prediction)));
            yield return Encoded(into => SetPartitionCommand.Encode(into, default));
            yield return Encoded(ClearCommand.Encode);
        }
    }

    /// <summary>Sometimes another entry comes between the prediction and the commit.</summary>
    private IEnumerable<byte[]> Commit(Action<PooledBuffer>[] script)
    {
        if (_random.Next(4) == 0)
            yield return Encoded(generator.Encode);
        yield return Encoded(RangeDriver.Batch(script));
    }

    private IEnumerable<byte[]> Chain()
    {
        for (var i = 0; i < 3; i++)
        {
            var entry = InSession(RangeDriver.Batch(DrawScript()));
            (i == 0 ? CommandLink.First(1_024) : new CommandLink(1, 1_024, IsRead: false)).WriteTo(entry);
            yield return entry;
        }
    }

    private IEnumerable<byte[]> Vote(Action<PooledBuffer>[] commands)
    {
        var vote = new VoteId(group.State.Group, _session, _sequence + 1);
        yield return InSession(into => PrepareTransactionCommand.Encode(into, vote, [], mayWait: false, 1_000, RangeDriver.Parts(commands)));
        if (_random.Next(3) == 0)
        {
            yield return Encoded(into => FenceTransactionCommand.Encode(into, vote, 2));
            yield return Encoded(into => EndTransactionsCommand.EncodeCommit(into, vote, (ulong)_random.Next(1, 4)));
        }
        else if (_random.Next(4) > 0)
        {
            yield return Encoded(RangeDriver.Commit(vote));
        }

        yield return Encoded(into =>
        {
            EndTransactionsCommand.Encode(into);
            EndTransactionsCommand.Add(into, vote, TransactionEnding.Aborted);
        });
    }

    private byte[] InSession(Action<PooledBuffer> encode)
    {
        var entry = Encoded(encode);
        CommandEnvelope.SetIdentity(entry, _session, ++_sequence, _sequence - 1);
        return entry;
    }

    private Action<PooledBuffer>[] DrawScript()
    {
        var calls = new List<byte[]>();
        for (var count = _random.Next(1, 5); calls.Count < count;)
        {
            var call = _random.Next(16) switch
            {
                0 => Encoded(EncodeScan),
                < 4 => Encoded(into => StreamGenerator.Encode(into, _random, [.. "s"u8], generator.Value())),
                _ => Encoded(generator.EncodeSimple),
            };
            if (ExpectedCommand.Allows(CommandEnvelope.Kind(call)))
                calls.Add(call);
        }

        return Predict(calls, prediction => _random.Next(24) switch
        {
            0 => prediction with { Digest = prediction.Digest ^ 2 },
            1 => prediction with { ExpireAt = prediction.ExpireAt + 1 },
            2 => prediction.WithAnyExpiry(),
            3 or 4 => new Prediction(prediction.Time),
            _ => prediction,
        });
    }

    /// <summary>Rehearses each call after those before it, and returns the commands of the commit.</summary>
    private Action<PooledBuffer>[] Predict(List<byte[]> calls, Func<Prediction, Prediction> vary)
    {
        using var rehearsal = new PooledBuffer();
        RehearsalCommand.Encode(rehearsal, group.Machine.Time, []);
        var commands = new List<Action<PooledBuffer>>();
        foreach (var call in calls)
        {
            PreviewCommand.Add(rehearsal, call);
            var prediction = vary(Prediction.Read(group.Query(into => into.Write(rehearsal.Span)).AsSpan(^Prediction.Size..)));
            commands.Add(into => ExpectedCommand.Encode(into, prediction, call));
        }

        return [.. commands];
    }

    private Action<PooledBuffer>[] DrawTransaction() =>
        _random.Next(3) == 0 ? [Cancel(DrawId()), DrawPost(PostMode.Held)] : [DrawRangeCommand(), DrawPost((PostMode)_random.Next(3))];

    private Action<PooledBuffer> DrawQueueCommand() => _random.Next(9) switch
    {
        0 or 1 => Cancel(DrawId()),
        2 or 3 => Take(_random.Next(1, 4)),
        4 => into => SetWallLeadCommand.Encode(into, _random.Next(-100, 100)),
        5 => EncodeImport,
        _ => DrawPost(PostMode.Plain),
    };

    private Action<PooledBuffer> DrawPost(PostMode mode) =>
        Post("m", _random.Next(3) == 0 ? _random.Next(2) : QueuePostCommand.DelayUntil(DrawDate()), _random.Next(3) == 0 ? "" : DrawId(), mode);

    private Action<PooledBuffer> DrawLockCommand()
    {
        byte[] name = [.. "k7"u8], owner = [(byte)_random.Next(1, 4)];
        return _random.Next(6) switch
        {
            0 => into => ReleaseLockCommand.Encode(into, name, owner),
            1 => into => KeepClaimsCommand.Encode(into, [new(name, owner, 0, 200)]),
            2 or 3 => into => WithdrawClaimCommand.Encode(into, name, owner, group.Index - Math.Min(group.Index - 1, (ulong)_random.Next(30))),
            _ => into => AcquireLockCommand.Encode(into, name, owner, 100, wait: true),
        };
    }

    private Action<PooledBuffer> DrawRangeCommand() => _random.Next(7) switch
    {
        0 => RangeDriver.Require("k2", "k4", _random.Next(2) == 0 ? ["k2", "k3"] : ["k3"]),
        1 => RangeDriver.ListChanges("k1", "k5"),
        2 => SortedSetSamples.Requiring([.. "z"u8], [([1], 1)]),
        3 => into => SortedSetAddCommand.Encode(into, "z"u8, [(byte)_random.Next(1, 3)], _random.Next(1, 3)),
        4 => EncodeScan,
        _ => into => DeleteListedCommand.Encode(into, generator.Key(), valuesOnly: _random.Next(2) == 0),
    };

    private void EncodeScan(PooledBuffer into) => ScanCommand.Encode(into, "k"u8, [], exclusive: false, [], (uint)_random.Next(1, 30), 1_000,
        keysOnly: true, namesOnly: _random.Next(2) == 0, reverse: _random.Next(2) == 0);

    private void EncodeImport(PooledBuffer into)
    {
        var state = default(MessageState) with { Id = Encoding.UTF8.GetBytes(DrawId()) };
        if (_random.Next(2) == 0)
            StreamImportCommand.Encode(into, "s"u8, "g"u8, new((ulong)_random.Next(4), 0), default);
        else
            QueueImportCommand.Encode(into, "q"u8, new(state, _random.Next(2) == 0 ? null : DrawDate(), [1]));
    }

    private string DrawId() => $"id{_random.Next(4)}";

    private long DrawDate() => group.Time + _random.Next(-50, 200);
}
