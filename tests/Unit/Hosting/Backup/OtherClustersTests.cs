using RaftKv.Hosting.Backup;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Backup;
using RaftKv.Tests.Harness.Io;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting.Backup;

/// <summary>Two clusters with the same settings for their archives.</summary>
[Trait(Timing.Name, Timing.Simulated)]
public sealed class OtherClustersTests
{
    private readonly SteppedTime _clock = new(DateTimeOffset.UnixEpoch.AddYears(56));
    private readonly BackupPlaces _places = new(new SimulatedFileSystem("/archive"), new ArchiveBucket().Store);

    [Theory]
    [InlineData("/archive")]
    [InlineData(ArchiveBucket.Url)]
    public async Task Both_report_each_other_until_one_has_stopped(string location)
    {
        ArchivingNodes production = new(_clock, _places, location, 0xa1), staging = new(_clock, _places, location, 0xb2);
        var (first, second) = (production.Start("n1"), staging.Start("n1"));
        await production.RunAsync(7, first);
        await production.RunAsync(5, second, first);
        for (var minute = 0; minute < 20; minute++)
        {
            Assert.Matches("another cluster writes .*: 0+b2 .*this cluster is 0+a1", Assert.Single(production.Status.Problems));
            Assert.Matches("another cluster writes .*: 0+a1 .*this cluster is 0+b2", Assert.Single(staging.Status.Problems));
            await production.RunAsync(1, first, second);
        }

        await production.RunAsync(17, first);
        Assert.Empty(production.Status.Problems);
    }

    [Fact]
    public async Task A_recovered_cluster_and_its_returning_majority_report_each_other()
    {
        var old = new ArchivingNodes(_clock, _places, ArchiveBucket.Url);
        await old.RunAsync(2, old.Start("n2"));
        var recovered = new ArchivingNodes(_clock, _places, ArchiveBucket.Url) { Life = Recover() };
        var survivor = recovered.Start("n1");
        await recovered.RunAsync(6, survivor);
        Assert.Empty(recovered.Status.Problems);
        await recovered.RunAsync(6, old.Start("n2"), survivor);
        Assert.Matches("another cluster writes .*node n2.*it was not recovered", Assert.Single(recovered.Status.Problems));
        Assert.Matches("another cluster writes .*node n1.*it was recovered at", Assert.Single(old.Status.Problems));
    }

    [Theory]
    [InlineData(false, 3, true)]
    [InlineData(false, 50, true)]
    [InlineData(true, 3, true)]
    [InlineData(true, 50, false)]
    public async Task Only_a_recovered_cluster_removes_the_files_of_the_other_life_once_that_has_ended(bool isRecovered, int hours, bool areKept)
    {
        var old = new ArchivingNodes(_clock, _places, ArchiveBucket.Url);
        var recovered = new ArchivingNodes(_clock, _places, ArchiveBucket.Url) { Life = Recover() };
        var (running, stopped) = isRecovered ? (recovered, old) : (old, recovered);
        running.Options = running.Options with { Keep = TimeSpan.FromHours(1) };
        await stopped.RunAsync(3, stopped.Start("n1"));
        var keeper = running.Start("n1");
        await running.RunAsync(1, keeper);
        _clock.Advance(TimeSpan.FromHours(hours));
        await running.RunAsync(1, keeper);
        Assert.Equal(areKept ? "n1:2 n1:3" : "n1:2", await running.DescribeChainsAsync());
    }

    [Fact]
    public async Task A_recovered_copy_keeps_the_files_of_a_parent_that_writes_seldom()
    {
        var production = new ArchivingNodes(_clock, _places, ArchiveBucket.Url);
        await production.RunAsync(3, production.Start("n1"));
        var copy = new ArchivingNodes(_clock, _places, ArchiveBucket.Url) { Life = Recover() };
        copy.Options = copy.Options with { Keep = TimeSpan.FromHours(1) };
        _clock.Advance(TimeSpan.FromHours(2));
        await production.RunAsync(1, production.Start("n1"));
        var keeper = copy.Start("n1");
        await copy.RunAsync(1, keeper);
        _clock.Advance(TimeSpan.FromHours(3));
        await copy.RunAsync(1, keeper);
        Assert.Equal("n1:1 n1:2 n1:3", await copy.DescribeChainsAsync());
    }

    [Fact]
    public async Task A_recovery_with_a_loss_keeps_the_earlier_files_for_a_day_also_after_a_long_outage()
    {
        var old = new ArchivingNodes(_clock, _places, ArchiveBucket.Url);
        await old.RunAsync(3, old.Start("n1"));
        _clock.Advance(TimeSpan.FromDays(3));
        var life = new ClusterLife(_clock.GetUtcNow(), null, [new(_clock.GetUtcNow(), ulong.MaxValue, LacksData: true)]);
        var recovered = new ArchivingNodes(_clock, _places, ArchiveBucket.Url) { Life = life };
        recovered.Options = recovered.Options with { Keep = TimeSpan.FromHours(1) };
        var keeper = recovered.Start("n1");
        await recovered.RunAsync(1, keeper);
        foreach (var (hours, chains) in new[] { (20, "n1:2 n1:3"), (6, "n1:3") })
        {
            _clock.Advance(TimeSpan.FromHours(hours));
            await recovered.RunAsync(1, keeper);
            Assert.Equal(chains, await recovered.DescribeChainsAsync());
        }
    }

    [Fact]
    public async Task A_life_keeps_the_files_of_its_sibling()
    {
        var abandoned = new ArchivingNodes(_clock, _places, ArchiveBucket.Url) { Life = Recover() };
        await abandoned.RunAsync(3, abandoned.Start("n1"));
        var running = new ArchivingNodes(_clock, _places, ArchiveBucket.Url) { Life = Recover() };
        running.Options = running.Options with { Keep = TimeSpan.FromHours(1) };
        var keeper = running.Start("n1");
        await running.RunAsync(1, keeper);
        _clock.Advance(TimeSpan.FromHours(50));
        await running.RunAsync(1, keeper);
        Assert.Equal("n1:2 n1:3", await running.DescribeChainsAsync());
    }

    [Fact]
    public async Task A_recovered_copy_whose_clock_is_ahead_keeps_the_files_of_its_running_parent()
    {
        var ahead = new SteppedTime(_clock.GetUtcNow().AddDays(365));
        var copy = new ArchivingNodes(ahead, _places, ArchiveBucket.Url) { Life = Recover() };
        copy.Options = copy.Options with { Keep = TimeSpan.FromMinutes(5) };
        var production = new ArchivingNodes(_clock, _places, ArchiveBucket.Url);
        var (original, copied) = (production.Start("n1"), copy.Start("n1"));
        for (var minute = 0; minute < 30; minute++)
        {
            await production.RunAsync(1, original);
            await copy.RunAsync(1, copied);
        }

        Assert.Equal("n1:30 n1:30", await copy.DescribeChainsAsync());
    }

    [Fact]
    public async Task A_cluster_with_a_wrong_clock_is_reported_only_if_it_still_writes()
    {
        var ahead = new ArchivingNodes(new(_clock.GetUtcNow().AddDays(1)), _places, ArchiveBucket.Url, 0xa1);
        var successor = new ArchivingNodes(_clock, _places, ArchiveBucket.Url, 0xb2);
        var (first, second) = (ahead.Start("n1"), successor.Start("n1"));
        await ahead.RunAsync(2, first);
        await successor.RunAsync(6, second);
        Assert.Empty(successor.Status.Problems);
        await ahead.RunAsync(1, first);
        _clock.Advance(TimeSpan.FromHours(1));
        await successor.RunAsync(1, second);
        Assert.Matches("another cluster writes", Assert.Single(successor.Status.Problems));
    }

    /// <summary>Returns a life that has all backups of the first one up to now.</summary>
    private ClusterLife Recover() => new(_clock.GetUtcNow(), null, [new(_clock.GetUtcNow(), ulong.MaxValue)]);
}
