using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Replicas;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Transactions;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Groups;

/// <summary>Transactions of a node that dies between their votes and their end.</summary>
public sealed class TransactionMonitorTests : IDisposable
{
    private const int Left = 1_000;

    private readonly ShardFixture _node = new();
    private readonly Replica _other;

    public TransactionMonitorTests()
    {
        _other = _node.AddGroup(2);
        _node.Run(1_000);
    }

    public void Dispose() => _node.Dispose();

    [Theory]
    [InlineData(true, 0)]
    [InlineData(false, 1)]
    public void A_transaction_is_recovered_early_only_after_the_loss_of_a_peer(bool isPeerLost, int prepared)
    {
        var (vote, second) = (new VoteId(1, OpenSession(1), 1), new VoteId(2, OpenSession(2), 1));
        Prepare(vote, vote, [second]);
        Prepare(second, vote, []);
        _node.Run(10);
        if (isPeerLost)
            _node.Replica.Transactions.OnPeerDisconnected();
        _node.Run(200);
        Assert.Equal((prepared, prepared), (_node.Replica.Machine.PreparedCount, _other.Machine.PreparedCount));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    [Trait(Tier.Name, Tier.Gate)]
    public void Groups_end_and_forget_thousands_of_transactions_within_seconds(bool isCommitted)
    {
        var (home, other) = (OpenSession(1), OpenSession(2));
        for (ulong i = 1; i <= Left; i++)
        {
            var (vote, second) = (new VoteId(1, home, i), new VoteId(2, other, i));
            Prepare(vote, vote, [second]);
            Prepare(second, vote, []);
            if (!isCommitted)
                continue;
            End(vote);
            End(second);
        }

        var groups = new[] { _node.Replica.Machine, _other.Machine };
        Assert.All(groups, g => Assert.Equal(Left, isCommitted ? g.Committed.Count() : g.Prepared.Count));
        _node.Run(8_000);
        Assert.All(groups, g => Assert.Equal((0, 0), (g.Prepared.Count, g.Committed.Count())));
    }

    /// <summary>
    /// The removed group cannot confirm the outcome. The home would remember the transaction for ever, and could not be
    /// removed itself.
    /// </summary>
    [Fact]
    public void A_transaction_is_forgotten_although_a_participating_group_was_removed()
    {
        _node.Groups = GroupMap.CreateFirst(3, 1).Without(3);
        var (vote, other) = (new VoteId(1, OpenSession(1), 1), new VoteId(2, OpenSession(2), 1));
        Prepare(vote, vote, [new VoteId(3, 7, 1), other]);
        Prepare(other, vote, []);
        End(vote);
        End(other);
        _node.Run(8_000);
        Assert.Empty(_node.Replica.Machine.Committed);
        Assert.Empty(_other.Machine.Committed);
    }

    /// <summary>
    /// One of the groups has no leader for an hour. The home neither sends requests nor answers again and again
    /// meanwhile.
    /// </summary>
    [Fact]
    public void All_groups_remember_a_committed_transaction_until_every_group_has_ended_it()
    {
        _node.Groups = GroupMap.CreateFirst(3, 1);
        var (vote, other, last) = (new VoteId(1, OpenSession(1), 1), new VoteId(2, OpenSession(2), 1), new VoteId(3, 7, 1));
        Prepare(vote, vote, [other, last]);
        Prepare(other, vote, []);
        End(vote);
        End(other);
        _node.Run(10_000);
        Assert.Equal(vote, Assert.Single(_node.Replica.Machine.Committed).Vote);
        _node.Pass(2 * 3_600_000);
        _node.Run(10_000);
        Assert.Equal(vote, Assert.Single(_node.Replica.Machine.Committed).Vote);
        Assert.Equal(other, Assert.Single(_other.Machine.Committed).Vote);
        _node.AddGroup(3);
        _node.Run(10_000);
        Assert.Empty(_node.Replica.Machine.Committed);
        Assert.Empty(_other.Machine.Committed);
    }

    /// <summary>
    /// The removal must not be proposed again right after one that removed nothing: each costs an entry and a sync on
    /// each replica.
    /// </summary>
    [Fact]
    public void An_expired_key_that_a_transaction_holds_costs_few_entries()
    {
        var vote = new VoteId(1, OpenSession(1), 1);
        _node.Answer(into => PutCommand.Encode(into, "key 1"u8, "v"u8, expiry: Expiry.After(50)));
        Prepare(vote, vote, [new VoteId(2, OpenSession(2), 1)]);
        _node.Run(100);
        var before = _node.Replica.Machine.Applied.Index;
        _node.Run(500);
        Assert.InRange(_node.Replica.Machine.Applied.Index - before, 1UL, 10UL);
    }

    /// <summary>The other group of the transaction has no leader, so the transaction does not end.</summary>
    [Fact]
    public void A_key_held_for_long_does_not_delay_the_expiry_of_others()
    {
        var vote = new VoteId(1, OpenSession(1), 1);
        _node.Answer(into => PutCommand.Encode(into, "key 1"u8, "v"u8, expiry: Expiry.After(50)));
        for (var i = 1; i <= 20; i++)
            _node.Answer(into => PutCommand.Encode(into, System.Text.Encoding.UTF8.GetBytes($"other {i}"), "v"u8, expiry: Expiry.After(100 * i)));
        Prepare(vote, vote, [new VoteId(3, 1, 1)]);
        for (var left = 20; left >= 0; left--)
        {
            _node.Run(left == 20 ? 60 : 100);
            Assert.Equal(1 + left, _node.Replica.Machine.State.Count(RaftKv.Engine.Store.Keyspace.User));
        }

        Assert.Equal(1, _node.Replica.Machine.PreparedCount);
    }

    [Fact]
    public void A_commit_is_remembered_until_a_node_that_knows_of_the_loss_brings_it_past_a_fence()
    {
        _node.Groups = GroupMap.CreateFirst(3, 1);
        var later = _node.Groups.Without(3);
        var (vote, other) = (new VoteId(1, OpenSession(1), 1), new VoteId(2, OpenSession(2), 1));
        _node.FeatureLevel = FeatureLevel.Current;
        _node.Answer(into => SetFeatureLevelCommand.Encode(into, FeatureLevel.Current), 2);
        _node.Answer(into => FenceTransactionCommand.Encode(into, vote, later.Version), 2);
        Prepare(vote, vote, [other]);
        Prepare(other, vote, []);
        End(vote);
        End(other);
        _node.Run(8_000);
        Assert.Single(_node.Replica.Machine.Committed);
        Assert.Single(_other.Machine.Prepared);
        var loaded = new TransactionFences();
        loaded.Load(_other.Machine.State);
        Assert.Equal(later.Version, loaded.VersionOf(vote));

        _node.Groups = later;
        _node.Run(8_000);
        Assert.Empty(_node.Replica.Machine.Committed);
        Assert.Equal(1, _other.Machine.State.Count(RaftKv.Engine.Store.Keyspace.User));
    }

    private ulong OpenSession(uint group) => new CommandResult(_node.Answer(OpenSessionCommand.Encode, group)).Revision;

    private void Prepare(VoteId vote, VoteId transaction, IReadOnlyList<VoteId> others)
    {
        using var batch = new PooledBuffer();
        using var put = new PooledBuffer();
        PutCommand.Encode(put, System.Text.Encoding.UTF8.GetBytes($"key {vote.Sequence}"), "v"u8);
        new BatchBuilder(batch, allOrNothing: true).Add(put.Span);
        var parts = new (uint, ReadOnlyMemory<byte>)[] { (0, batch.Span[CommandEnvelope.Size..].ToArray()) };
        var result = _node.Answer(
            into =>
            {
                PrepareTransactionCommand.Encode(into, transaction, others, mayWait: false, 1_000, parts);
                CommandEnvelope.SetIdentity(into.WritableSpan, vote.Session, vote.Sequence, 0);
            },
            vote.Group);
        Assert.Equal(ResultStatus.Ok, new CommandResult(result).Status);
    }

    private void End(VoteId vote) => _node.Answer(
        into =>
        {
            EndTransactionsCommand.Encode(into);
            EndTransactionsCommand.Add(into, vote, TransactionEnding.Committed);
        },
        vote.Group);
}
