using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Transactions;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Transactions;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.State;
using Xunit;

namespace RaftKv.Tests.Unit.Groups;

/// <summary>The coordinator of a transaction with a group that is given up.</summary>
public sealed class LostParticipantTests
{
    [Theory]
    [InlineData(true, OperationStatus.Unavailable)]
    [InlineData(false, OperationStatus.OutcomeUnknown)]
    public void The_coordinator_does_not_commit_although_all_groups_would_vote_yes(bool isLostBefore, OperationStatus expected)
    {
        var groups = new MemoryGroups(2) { GivenUp = isLostBefore ? 2 : null };
        var caller = new Caller();
        var batch = new BatchBuilder(caller.Command, allOrNothing: true);
        for (byte group = 1; group <= 2; group++)
        {
            using var put = new PooledBuffer();
            PutCommand.Encode(put, [group], "x"u8);
            batch.Add(put.Span);
        }

        caller.AddressTransaction(new FirstByteRouter());
        groups.Submit(caller);
        groups.GivenUp = 2;
        for (var random = new SeededRandom(1); groups.Any;)
            groups.Step(random);

        Assert.Equal((expected, Refusal.GivenUp(2)), (caller.Status, caller.Refusal));
        Assert.Empty(groups.MachineOf(1).Prepared.Concat(groups.MachineOf(1).Committed));
    }

    [Fact]
    public void The_coordinator_looks_only_once_for_the_dropped_database_of_a_reader()
    {
        var (caller, router) = (new Caller(), new FirstByteRouter { MayBeMissing = true });
        using var get = new PooledBuffer();
        GetCommand.Encode(get, [1]);
        new BatchBuilder(caller.Command).Add(get.Span);
        caller.AddressTransaction(router);
        new MemoryGroups(1).Submit(caller);
        Assert.Equal((OperationStatus.Unavailable, 1), (caller.Status, router.Refreshes));
    }

    [Fact]
    public void A_commit_that_a_fence_stops_is_not_confirmed_so_other_groups_keep_their_proof()
    {
        var (groups, route, home) = (new MemoryGroups(1), new PartitionRoute(1, 0), new VoteId(2, 3, 4));
        var vote = new VoteId(1, new CommandResult(groups.Apply(route, OpenSessionCommand.Encode)).Revision, 1);
        groups.Apply(route, into => SetFeatureLevelCommand.Encode(into, FeatureLevel.Current));
        groups.Apply(route, into => FenceTransactionCommand.Encode(into, home, version: 2));
        groups.Apply(route, into =>
        {
            EncodePrepare(into, home, "k"u8);
            CommandEnvelope.SetIdentity(into.WritableSpan, vote.Session, vote.Sequence, 0);
        });

        bool? isConfirmed = null;
        new TransactionEndings(groups).EnqueueCommit([(vote, 1)], answer => isConfirmed = answer);
        for (var random = new SeededRandom(1); groups.Any;)
            groups.Step(random);
        Assert.False(isConfirmed);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Every_fence_stops_its_commit_after_a_restart_or_a_snapshot(bool isSnapshot)
    {
        using var group = new CommandDriver();
        group.Apply(into => SetFeatureLevelCommand.Encode(into, FeatureLevel.Current));
        var session = group.OpenSession();
        byte[] sequences = [1, 2, 3];
        foreach (var sequence in sequences)
        {
            var home = new VoteId(2, 3, sequence);
            group.Apply(into => EncodePrepare(into, home, [sequence]), session, sequence);
            group.Apply(into => FenceTransactionCommand.Encode(into, home, version: 2));
        }

        if (isSnapshot)
            group.MoveBySnapshot();
        else
            group.Restart();
        Assert.All(sequences, sequence =>
        {
            var result = group.Apply(into => EndTransactionsCommand.EncodeCommit(into, new VoteId(1, session, sequence), version: 1));
            Assert.True(EndTransactionsCommand.IsFenced(new CommandResult(result), 0));
        });
    }

    private static void EncodePrepare(PooledBuffer into, VoteId home, ReadOnlySpan<byte> key)
    {
        using PooledBuffer put = new(), batch = new();
        PutCommand.Encode(put, key, "x"u8);
        new BatchBuilder(batch).Add(put.Span);
        PrepareTransactionCommand.Encode(into, home, [], false, 1_000, [(0, batch.Memory[CommandEnvelope.Size..])]);
    }

    private sealed class Caller : Operation
    {
        protected internal override void OnCompleted() => Command.Dispose();
    }

    private sealed class FirstByteRouter : IKeyRouter
    {
        public int Partitions => 2;

        public KeyLayout? Layout => null;

        public bool MayBeMissing { get; init; }

        public int Refreshes { get; private set; }

        public ulong HashOf(ReadOnlySpan<byte> key) => key[0];

        public PartitionRoute RouteOf(ulong hash) => MayBeMissing ? PartitionRoute.Unknown : new((uint)hash, 0);

        public PartitionRoute RouteOfPartition(int index) => RouteOf((ulong)index + 1);

        public bool TryReroute(Operation operation) => false;

        public void Refresh(long deadline, Action<Refusal?> refreshed) => refreshed(++Refreshes < 10 ? null : Operation.NoMemory);
    }
}
