using RaftKv.Hosting;
using RaftKv.Hosting.Node;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

public sealed class KeeperLoopTests
{
    private readonly List<Exception> _defects = [];
    private readonly List<Keeper> _leaders = [];

    [Fact]
    public void A_slow_keeper_has_one_run_at_a_time_and_delays_no_other()
    {
        var (slow, quick) = (new Keeper { Run = () => new TaskCompletionSource().Task }, new Keeper());
        var loop = CreateLoop([slow, quick]);
        Assert.False(loop.RunRound(0, applied: 1, isLeader: false));
        Assert.True(loop.RunRound(0, applied: 2, isLeader: false));
        Assert.False(loop.RunRound(0, applied: 2, isLeader: false), "a long run must not make the rounds more frequent");
        Assert.Equal((1, 2), (slow.Runs, quick.Runs));
    }

    [Fact]
    public async Task A_change_during_a_run_causes_one_more_run()
    {
        var end = new TaskCompletionSource();
        var keeper = new Keeper { Run = () => end.Task };
        var loop = CreateLoop([keeper]);
        loop.RunRound(0, applied: 1, isLeader: false);
        loop.RunRound(0, applied: 2, isLeader: false);
        // Without the synchronization context of the test, the run ends inside SetResult.
        await Task.Run(end.SetResult);
        for (var i = 0; i < 3; i++)
            loop.RunRound(0, applied: 2, isLeader: false);
        Assert.Equal(2, keeper.Runs);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_failed_run_is_repeated_and_only_a_defect_is_reported(bool isDefect)
    {
        Exception failure = isDefect ? new InvalidOperationException("planted by the test") : new UnavailableException("no leader");
        var (failing, other) = (new Keeper { Run = () => throw failure }, new Keeper());
        var loop = CreateLoop([failing, other]);
        loop.RunRound(0, applied: 1, isLeader: false);
        Assert.Equal(1, other.Runs);
        failing.Run = () => Task.CompletedTask;
        for (var i = 0; i < 3; i++)
            loop.RunRound(0, applied: 1, isLeader: false);
        Assert.Equal(2, failing.Runs);
        Assert.Equal(isDefect ? failure : null, _defects.SingleOrDefault());
    }

    [Fact]
    public void Each_leadership_has_new_keepers_and_cancels_them_at_its_end()
    {
        var everywhere = new Keeper();
        var loop = CreateLoop([everywhere]);
        loop.RunRound(0, applied: 1, isLeader: false);
        Assert.Empty(_leaders);
        loop.RunRound(0, applied: 1, isLeader: true);
        loop.RunRound(0, applied: 2, isLeader: true);
        loop.RunRound(0, applied: 3, isLeader: false);
        loop.RunRound(0, applied: 3, isLeader: true);
        Assert.Equal([(2, true), (1, false)], _leaders.Select(k => (k.Runs, k.Cancellation.IsCancellationRequested)));
        Assert.False(everywhere.Cancellation.IsCancellationRequested);
    }

    [Fact]
    public void A_stop_cancels_all_keepers_and_starts_none()
    {
        using var stopping = new CancellationTokenSource();
        var everywhere = new Keeper();
        var loop = CreateLoop([everywhere], stopping.Token);
        loop.RunRound(0, applied: 1, isLeader: true);
        stopping.Cancel();
        loop.RunRound(0, applied: 2, isLeader: true);
        Assert.Equal([(1, true), (1, true)], _leaders.Append(everywhere).Select(k => (k.Runs, k.Cancellation.IsCancellationRequested)));
    }

    private KeeperLoop CreateLoop(IKeeper[] keepers, CancellationToken stopping = default) =>
        new(keepers, CreateLeaderKeepers, run => run(), _defects.Add, stopping);

    private IKeeper[] CreateLeaderKeepers()
    {
        _leaders.Add(new Keeper());
        return [_leaders[^1]];
    }

    /// <summary>Is due after each change of the catalogue.</summary>
    private sealed class Keeper : IKeeper
    {
        public Func<Task> Run { get; set; } = () => Task.CompletedTask;

        public int Runs { get; private set; }

        public CancellationToken Cancellation { get; private set; }

        public bool IsDue(KeeperRound round) => round.HasCatalogueChanged;

        public Task ReconcileAsync(KeeperRound round, CancellationToken cancellationToken)
        {
            (Runs, Cancellation) = (Runs + 1, cancellationToken);
            return Run();
        }
    }
}
