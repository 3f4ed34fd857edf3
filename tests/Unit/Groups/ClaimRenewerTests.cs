using RaftKv.Consensus.Groups;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Locks;
using RaftKv.Engine.State.Encoding;
using Xunit;

namespace RaftKv.Tests.Unit.Groups;

/// <summary>A node renews the claims of callers that it keeps waiting.</summary>
public sealed class ClaimRenewerTests : IDisposable
{
    private const uint TimeToLive = 1_000;

    private readonly ShardFixture _node = new() { FeatureLevel = FeatureLevel.Current };

    public ClaimRenewerTests()
    {
        _node.Run(700);
        _node.Answer(static into => AcquireLockCommand.Encode(into, "lock"u8, "a"u8, TimeToLive, wait: false));
    }

    public void Dispose() => _node.Dispose();

    [Fact]
    public void A_renewal_that_is_answered_in_time_costs_one_entry()
    {
        var last = _node.Replica.Core.LastIndex;
        _node.Answer(Renew);
        _node.Run(400);
        Assert.Equal(last + 1, _node.Replica.Core.LastIndex);
    }

    [Fact]
    public void A_renewal_that_waits_outside_the_log_keeps_its_claim_and_no_other()
    {
        _node.Answer(static into => AcquireLockCommand.Encode(into, "dead"u8, "a"u8, TimeToLive, wait: false));
        _node.Replica.Gate.Close();
        var renewal = _node.Ask(Renew);
        renewal.Deadline = long.MaxValue;
        _node.Run(3_000);
        Assert.Equal(OperationStatus.Pending, renewal.Status);
        _node.Replica.Gate.Open();
        _node.Run(50);
        Assert.Equal(LockClaimStatus.Holding, StatusOf(renewal.Result.Span));
        Assert.Equal(LockClaimStatus.None, StatusOf(_node.Answer(static into => RenewLockCommand.Encode(into, "dead"u8, "a"u8, TimeToLive))));
    }

    [Fact]
    public void Renewals_that_an_overloaded_node_refuses_keep_the_claim()
    {
        _node.Replica.IsWaitingForRoom = true;
        for (var i = 0; i < 20; i++)
            _node.Write("k", new string('v', 1 << 20)).Deadline = long.MaxValue;
        var renewals = new List<Operation>();
        for (var i = 0; i < 20; i++)
        {
            renewals.Add(_node.Ask(Renew));
            renewals[^1].Deadline = _node.Now + 400_000_000;
            _node.Run(400);
        }

        Assert.All(renewals, static renewal => Assert.Equal(OperationStatus.Unavailable, renewal.Status));
        _node.Replica.IsWaitingForRoom = false;
        _node.Run(200);
        Assert.Equal(LockClaimStatus.Holding, StatusOf(_node.Answer(Renew)));
    }

    [Fact]
    public void Renewals_that_time_out_early_keep_the_claim_until_they_stop()
    {
        _node.Replica.Gate.Close();
        for (var i = 0; i < 30; i++)
        {
            var renewal = _node.Ask(Renew);
            renewal.Deadline = _node.Now + 50_000_000;
            _node.Run(100);
            Assert.Equal(OperationStatus.Unavailable, renewal.Status);
        }

        _node.Replica.Gate.Open();
        Assert.Equal(LockClaimStatus.Holding, StatusOf(_node.Answer(Renew)));
        _node.Run(1_100);
        Assert.Equal(LockClaimStatus.None, StatusOf(_node.Answer(Renew)));
    }

    [Fact]
    public void Failed_renewals_that_fill_several_commands_keep_all_their_claims()
    {
        var owner = new byte[AcquireLockCommand.MaxOwnerBytes];
        var names = Enumerable.Range(0, 150).Select(BitConverter.GetBytes).ToList();
        foreach (var name in names)
            _node.Ask(into => AcquireLockCommand.Encode(into, name, owner, 4_000, wait: false));
        _node.Run(2_000);
        _node.Replica.Gate.Close();
        foreach (var renewal in RenewAll())
            renewal.Deadline = _node.Now + 50_000_000;
        _node.Run(2_500);
        _node.Replica.Gate.Open();
        var renewals = RenewAll();
        _node.Run(100);
        Assert.All(renewals, static renewal => Assert.Equal(LockClaimStatus.Holding, StatusOf(renewal.Result.Span)));

        List<Operation> RenewAll() => [.. names.Select(name => _node.Ask(into => RenewLockCommand.Encode(into, name, owner, 4_000)))];
    }

    /// <summary>One renewal waits in the log, so its answer is later than its stamp. The next one waits before the log.</summary>
    [Fact]
    public void A_holder_may_pause_for_half_its_time_after_any_answer()
    {
        for (var wait = 100; wait < 600; wait += 7)
        {
            _node.Replica.IsWaitingForRoom = true;
            _node.Ask(Renew);
            _node.Run(wait);
            _node.Replica.IsWaitingForRoom = false;
            _node.Replica.Schedule();
            _node.Run((int)TimeToLive / 2);
            _node.Replica.Gate.Close();
            var renewal = _node.Ask(Renew);
            _node.Run(600);
            _node.Replica.Gate.Open();
            _node.Run(50);
            Assert.Equal(LockClaimStatus.Holding, StatusOf(renewal.Result.Span));
        }
    }

    private static void Renew(PooledBuffer into) => RenewLockCommand.Encode(into, "lock"u8, "a"u8, TimeToLive);

    private static LockClaimStatus StatusOf(ReadOnlySpan<byte> result) => LockClaimResult.Read(new CommandResult(result)).Status;
}
