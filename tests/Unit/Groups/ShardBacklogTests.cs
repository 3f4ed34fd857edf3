using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Clock;
using RaftKv.Consensus.Groups.Replicas;
using RaftKv.Consensus.Groups.Shards;
using RaftKv.Consensus.Groups.Turns;
using RaftKv.Consensus.Raft;
using RaftKv.Consensus.Raft.Messages;
using RaftKv.Consensus.Transport;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Machine;
using RaftKv.Engine.Wal;
using RaftKv.Engine.Wal.Write;
using RaftKv.Testing.Store;
using Xunit;

namespace RaftKv.Tests.Unit.Groups;

/// <summary>
/// After a restart all entries behind the last checkpoint are applied again. That takes long, and the shard must do its
/// other work meanwhile.
/// </summary>
public class ShardBacklogTests
{
    [Fact]
    public void An_answer_of_the_log_that_waits_behind_other_events_costs_no_leadership()
    {
        using var node = new ShardFixture();
        node.Run(1_000);
        node.DiskHangs = true;
        node.Write("k", "v");
        node.Run(1);
        for (var i = 0; i < 200; i++)
            node.Shard.Inbox.Post(() => node.Pass(5));
        node.DiskAnswers();
        for (var i = 0; i < 200; i++)
        {
            node.Shard.RunTurn();
            Assert.True(node.Replica.Core.Owner.CanLead);
        }
    }

    [Theory]
    [InlineData(8, false, 38, 41)]
    [InlineData(500, false, 9, 11)]
    [InlineData(500, true, 17, 21)]
    public void Many_groups_send_fewer_heartbeats_during_a_backlog_except_in_a_failover(uint groups, bool isPeerLost, int least, int most)
    {
        using var node = new ShardFixture();
        for (var group = 2U; group <= groups; group++)
            node.AddGroup(group);
        node.Run(1_000);
        if (isPeerLost)
            node.Disconnect(2);
        for (var i = 0; i <= 200; i++)
            node.Shard.Inbox.Post(() => node.Pass(5));
        HashSet<long> heartbeats = [];
        for (var i = 0; i < 200; i++)
        {
            node.Shard.RunTurn();
            heartbeats.Add(node.Replica.Core.NextDeadline);
        }

        Assert.InRange(heartbeats.Count, least, most);
    }

    /// <summary>
    /// The limit counts written bytes as well as the length of entries. In the second case the commands have some forty
    /// bytes and write 1 MiB each.
    /// </summary>
    [Theory]
    [InlineData(30_000UL, 0, 1_000UL, 6_000UL)]
    [InlineData(300UL, 1 << 20, 1UL, 12UL)]
    public void A_long_backlog_is_applied_over_many_turns(ulong entries, int written, ulong least, ulong most)
    {
        var clock = new SteppedClock();
        using var store = new MemoryStateStore();
        var alone = new Configuration { Voters = [1] };
        var configuration = new NodeConfiguration
        {
            Self = 1, Founders = 1, Groups = 1, Shards = 1, Seed = 1, CheckpointBytes = long.MaxValue, RetainedLogBytes = 64 << 20,
            Raft = new RaftOptions { Self = 1 },
        };
        var host = new PromptHost();
        var shard = new Shard(0, configuration, clock, store, new NoTransport(),
            new WallClocks(configuration, host.Members, clock, NullLogger.Instance), host, NullLogger.Instance, null);
        var log = new WalRecoveredGroup { Group = 1, Term = 1, LastIndex = entries, Terms = [new WalTermRun(1, 1)] };
        var initial = new RaftInitialState { Log = log, Configuration = alone };
        var core = new RaftCore(configuration.Raft, initial, new RepeatedWrite(written), 1, clock.Now);
        var replica = new Replica(shard.Context, 1, new StateMachine(store.Open(1)), core);
        shard.Add(replica);

        ulong largestStep = 0;
        for (var turns = 0; replica.Machine.Applied.Index < entries && turns < 100_000; turns++)
        {
            var before = replica.Machine.Applied.Index;
            clock.Now += 10_000_000;
            shard.RunTurn();
            largestStep = Math.Max(largestStep, replica.Machine.Applied.Index - before);
        }

        Assert.True(replica.Machine.Applied.Index >= entries, "the backlog was never applied");
        Assert.InRange(largestStep, least, most);
        shard.Stop("done");
    }

    /// <summary>Such as messages of channels, which are copied for other nodes and for subscribers.</summary>
    [Fact]
    public void Heartbeats_leave_between_long_tasks()
    {
        using var node = new ShardFixture(members: 3);
        var taken = 0;
        for (var i = 0; i < 20; i++)
        {
            node.Shard.Inbox.Post(() =>
            {
                node.Pass(2);
                taken++;
            });
        }

        while (taken < 20)
        {
            var before = taken;
            node.Shard.RunTurn();
            Assert.InRange(taken - before, 1, 3);
        }
    }

    /// <summary>
    /// If the leader applied thousands of entries before it sends the next ones, processors and disks of its followers
    /// would be idle.
    /// </summary>
    [Fact]
    public void New_entries_are_written_before_a_backlog_is_applied()
    {
        using var node = new ShardFixture(members: 3);
        node.Connect(2);
        node.Hear(Append(1, 200, commit: 0));
        Assert.Equal(200UL, node.Replica.Core.LastIndex);

        node.Sent.Clear();
        node.Hear(Append(201, 201, commit: 200));
        Assert.NotEmpty(node.Sent);
        Assert.Equal(0UL, node.Replica.Machine.Applied.Index);
        // New entries that follow at once do not delay it again.
        node.Hear(Append(202, 202, commit: 200));
        Assert.Equal(200UL, node.Replica.Machine.Applied.Index);

        static AppendEntries Append(ulong first, ulong last, ulong commit)
        {
            using var command = new PooledBuffer();
            PutCommand.Encode(command, "key"u8, "value"u8);
            var payload = command.Span.ToArray();
            return new AppendEntries
            {
                From = 2, To = 1, Term = 1, PreviousIndex = first - 1, PreviousTerm = first == 1 ? 0UL : 1UL, CommitIndex = commit,
                Entries = [.. Enumerable.Range((int)first, (int)(last - first + 1))
                    .Select(i => new LogEntry((ulong)i, 1, EntryKind.Command, 1, payload))],
            };
        }
    }

    [Theory]
    [InlineData(700)]
    [InlineData(0)]
    public void Many_simultaneous_reads_are_served_over_many_turns(int leaseMillisecondsBefore)
    {
        const int Reads = 5_000;
        var key = new string('k', 4_000);
        using var node = new ShardFixture();
        node.Run(leaseMillisecondsBefore);
        var reads = Enumerable.Range(0, Reads).Select(_ => node.Read(key)).ToList();
        var (served, largestTurn) = (0, 0);
        for (var turns = 0; served < Reads && turns < 5_000; turns++)
        {
            node.Run(1);
            var now = reads.Count(r => r.Status == OperationStatus.Completed);
            (served, largestTurn) = (now, Math.Max(largestTurn, now - served));
        }

        Assert.Equal(Reads, served);
        Assert.InRange(largestTurn, 100, 2_000);
    }

    private sealed class SteppedClock : IClock
    {
        public long Now { get; set; } = 1_000_000_000;

        public long UnixMilliseconds => Now / 1_000_000;
    }

    /// <summary>A log in which every entry is the same write.</summary>
    private sealed class RepeatedWrite(int written) : ILogStorage
    {
        private readonly byte[] _command = Command(written);

        public void Read(ulong first, ulong last, long maxBytes, List<LogEntry> into)
        {
            for (var index = first; index <= last && (index == first || maxBytes >= _command.Length); index++, maxBytes -= _command.Length)
                into.Add(new LogEntry(index, 1, EntryKind.Command, 1, _command));
        }

        private static byte[] Command(int written)
        {
            using var command = new PooledBuffer();
            if (written == 0)
                PutCommand.Encode(command, "key"u8, "value"u8);
            else
                SetRangeCommand.Encode(command, "key"u8, (uint)written - 1, "x"u8);
            return command.Span.ToArray();
        }
    }

    private sealed class PromptHost : IShardHost
    {
        public Membership Members { get; } = new(1, [new Member(1, "n1", "a:1")]);

        public GroupMap Groups { get; } = GroupMap.CreateFirst(1, 1);

        public void Submit(Operation operation) => throw new NotSupportedException("There is no transaction.");

        public void PostToLog(WalBatch batch, IWalCompletion target) => target.OnDurable(batch);

        public void RunInBackground(Action work, Action<Exception?> end)
        {
            work();
            end(null);
        }

        public void OnLogRefuses(int shard, bool refuses)
        {
            // There is no other shard.
        }

        public void OnTransfersEnded()
        {
        }

        public void OnHealthChanged()
        {
        }

        public void OnCatalogueChanged()
        {
        }

        public void OnFailure(Exception failure) => throw new InvalidOperationException("the shard failed", failure);
    }

    private sealed class NoTransport : ITransport
    {
        public bool Send(ulong peer, PooledBuffer frame, bool isBulk = false)
        {
            frame.Dispose();
            return false;
        }

        public int MaxFrameBytes => 64 << 20;

        public long FreeBytes(ulong peer) => 64 << 20;

        public void SetPeer(PeerAddress address)
        {
            // Every addressed node is a peer.
        }

        public Task RemovePeerAsync(ulong peer) => Task.CompletedTask;

        public bool IsConnected(ulong peer) => false;

        public ValueTask DisposeAsync() => ValueTask.CompletedTask;
    }
}
