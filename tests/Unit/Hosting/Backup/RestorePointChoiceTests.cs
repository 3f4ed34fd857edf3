using RaftKv.Hosting;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Settings;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Backup;
using RaftKv.Tests.Harness.Io;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting.Backup;

/// <summary>The choice among several backups on a simulated disk. They are a minute apart, and are numbered from 0.</summary>
public sealed class RestorePointChoiceTests
{
    private static readonly string Home = Path.GetFullPath("/backups");

    private readonly SimulatedFileSystem _files = new(Home);
    private readonly SteppedTime _clock = new(new DateTimeOffset(2020, 5, 4, 10, 0, 0, 100, TimeSpan.Zero));
    private readonly List<(string Path, BackupHeader Header)> _backups = [];
    private readonly MemoryCuts _cuts;

    public RestorePointChoiceTests()
    {
        _cuts = new MemoryCuts(_clock) { LostGroup = 2 };
        _cuts.AddTenant("a", 1);
        _cuts.AddTenant("b", 2, 3);
        for (var partition = 0u; partition <= 3; partition++)
            _cuts.Put(partition, [1], [1]);
    }

    [Theory]
    [InlineData(-1100, 0)]
    [InlineData(-100, 1)]
    [InlineData(-1, 0)]
    [InlineData(0, 1)]
    [InlineData(59_000, 1)]
    [InlineData(99_000, 2)]
    public async Task The_last_backup_up_to_the_time_is_chosen_and_a_whole_second_includes_its_fractions(int milliseconds, int chosen)
    {
        await AddAsync(3);
        Assert.Equal(chosen, await ChooseAsync(new() { At = TimeOf(1).AddMilliseconds(milliseconds) }));
        await AssertRefusedAsync(new() { At = TimeOf(0).AddTicks(-1) }, $"the first one is from {TimeText.Of(TimeOf(0))}");
    }

    [Fact]
    public async Task A_backup_of_some_tenants_is_chosen_only_if_it_has_all_wanted_ones()
    {
        await AddAsync(2);
        await AddAsync(2, tenants: ["a"]);
        await AddAsync(2, tenants: ["b"]);
        Assert.Equal(1, await ChooseAsync(new()));
        Assert.Equal(3, await ChooseAsync(new() { Tenants = ["a"] }));
        Assert.Equal(5, await ChooseAsync(new() { Tenants = ["b"] }));
        Assert.Equal(1, await ChooseAsync(new() { Tenants = ["b", "a"] }));
        _cuts.DropTenant("a");
        await AddAsync(2);
        await AssertRefusedAsync(new() { Tenants = ["b", "a"] }, $"has no tenant a; the last backup with it is {OptionOf(3)}");
    }

    [Fact]
    public async Task Backups_of_two_clusters_need_a_choice()
    {
        await AddAsync(2, "aa");
        await AddAsync(2, "bb");
        await AssertRefusedAsync(new(), "several clusters");
        await AssertRefusedAsync(new() { FromCluster = "a" }, "--from is 'a'");
        Assert.Equal((1, 3), (await ChooseAsync(new() { FromCluster = "AA" }), await ChooseAsync(new() { FromCluster = "bb" })));
    }

    [Fact]
    public async Task A_tenant_that_lacks_one_of_its_partitions_is_restored_only_on_request()
    {
        await AddAsync(2);
        _cuts.Put(3, [1], null);
        await AddAsync(2);
        foreach (var options in new RestoreOptions[] { new(), new() { Tenants = ["a", "b"] }, new() { At = TimeOf(3).AddTicks(1) } })
            await AssertRefusedAsync(options, $"the last backup with all its keys is {OptionOf(1)}");
        foreach (var options in new RestoreOptions[] { new() { AllowIncomplete = true }, new() { Tenants = ["a"] }, new() { At = TimeOf(3) } })
            Assert.Equal(3, await ChooseAsync(options));
    }

    [Fact]
    public async Task An_unreadable_file_matters_only_between_the_chosen_backup_and_the_wanted_time()
    {
        await AddAsync(5);
        _files.FlipBit(_backups[1].Path, 320);
        _files.FlipBit(_backups[3].Path, 320);
        Assert.Equal((4, 2), (await ChooseAsync(new()), await ChooseAsync(new() { At = TimeOf(2).AddSeconds(30) })));
        await AssertRefusedAsync(new() { At = TimeOf(1) }, OptionOf(0));
        await AssertRefusedAsync(new() { At = TimeOf(3) }, OptionOf(2));
    }

    [Theory]
    [InlineData(0)]
    [InlineData(365)]
    [InlineData(-365)]
    public async Task A_recovered_cluster_is_chosen_until_its_former_members_write_again(int clockDays)
    {
        await AddAsync(2);
        await AddAsync(2, life: Recover("a", After(1)), clockDays: clockDays);
        Assert.Equal(3, await ChooseAsync(new()));
        await AddAsync(1);
        foreach (var options in new RestoreOptions[] { new(), new() { FromCluster = "1" }, new() { At = TimeOf(4).AddDays(400) } })
        {
            await AssertRefusedAsync(options, $"{OptionOf(3)} (recovered at");
            await AssertRefusedAsync(options, $"{OptionOf(4)} (not recovered; restore points of its own: 1, since");
        }

        Assert.Equal((3, 4), (await ChooseAsync(new() { At = TimeOf(3) }), await ChooseAsync(new() { At = TimeOf(4) })));
        await AddAsync(1, life: ClusterLife.Of(_backups[3].Header));
        Assert.Equal(5, await ChooseAsync(new() { FromCluster = "A" }));
        Assert.Equal(1, await ChooseAsync(new() { At = TimeOf(1).AddSeconds(30) }));
    }

    [Fact]
    public async Task A_survivor_that_lacks_a_backup_begins_another_branch()
    {
        await AddAsync(3);
        _cuts.Put(1, [2], [2]);
        await AddAsync(1, life: Recover("a", After(1)));
        await AssertRefusedAsync(new(), "keys: 4");
        await AssertRefusedAsync(new(), "keys: 5");
        Assert.Equal(2, await ChooseAsync(new() { At = TimeOf(2).AddSeconds(30) }));
        Assert.Equal(1, await ChooseAsync(new() { At = TimeOf(2).AddSeconds(30), FromCluster = "a" }));
    }

    [Theory]
    [InlineData(365, true)]
    [InlineData(0, true)]
    [InlineData(365, false)]
    [InlineData(0, false)]
    public async Task Two_recoveries_of_one_life_need_a_choice(int clockDays, bool hasParents)
    {
        await AddAsync(1);
        await AddAsync(1, life: Recover("a", hasParents ? After(0) : null), clockDays: clockDays);
        await AddAsync(1, life: Recover("b", hasParents ? After(0) : null));
        await AssertRefusedAsync(new(), OptionOf(1));
        await AssertRefusedAsync(new(), OptionOf(2));
        await AssertRefusedAsync(new() { FromCluster = clockDays == 0 ? "a" : "b" }, OptionOf(2));
        Assert.Equal(2, await ChooseAsync(new() { FromCluster = "b", At = clockDays == 0 ? null : TimeOf(2) }));
    }

    [Fact]
    public async Task The_id_of_a_life_with_future_dates_hides_no_other_branch()
    {
        await AddAsync(1);
        await AddAsync(1, life: Recover("a", After(0)), clockDays: 100 * 365);
        await AddAsync(1, life: Recover("b", After(0)));
        await AssertRefusedAsync(new() { FromCluster = "a" }, OptionOf(2));
    }

    [Fact]
    public async Task A_copy_that_was_started_once_does_not_continue_later_backups()
    {
        await AddAsync(2);
        await AddAsync(1, life: Recover("a", [After(0)[0] with { Until = TimeOf(1).AddSeconds(1) }]));
        await AssertRefusedAsync(new(), OptionOf(1));
    }

    [Fact]
    public async Task No_life_after_a_loss_of_partitions_takes_the_place_of_the_complete_backups()
    {
        await AddAsync(1);
        await AddAsync(1, life: Recover("b", [.. After(0), new(TimeOf(0), 0, "a", LacksData: true)]));
        await AssertRefusedAsync(new(), OptionOf(0));
        Assert.Equal(1, await ChooseAsync(new() { FromCluster = "b" }));
    }

    [Fact]
    public async Task The_id_of_a_recovered_cluster_also_chooses_the_lives_that_continue_it()
    {
        await AddAsync(1);
        await AddAsync(1, life: Recover("a", After(0)));
        await AddAsync(1, life: Recover("b", [.. After(0), .. After(1)]));
        foreach (var id in new[] { null, "1", "a", "b" })
            Assert.Equal(2, await ChooseAsync(new() { FromCluster = id }));
        await AddAsync(1, life: Recover("c", [.. After(0), .. After(1)]));
        await AssertRefusedAsync(new() { FromCluster = "a" }, OptionOf(2));
        Assert.Equal(3, await ChooseAsync(new() { FromCluster = "c" }));
    }

    [Fact]
    public async Task An_exact_time_falls_back_only_within_its_branch()
    {
        await AddAsync(2);
        await AddAsync(1, tenants: ["a"], life: Recover("a", After(0)));
        Assert.Equal(0, await ChooseAsync(new() { At = TimeOf(2), Tenants = ["b"] }));
    }

    [Theory]
    [InlineData(0)]
    [InlineData(3)]
    public async Task The_only_recovery_of_version_0_6_is_told_by_its_date(int lagDays)
    {
        await AddAsync(2);
        await AddAsync(2, life: Recover("a", null), lagDays: lagDays);
        Assert.Equal(3, await ChooseAsync(new()));
        await AddAsync(1);
        await AssertRefusedAsync(new(), OptionOf(4));
    }

    [Fact]
    public async Task A_recovery_of_version_0_6_with_a_future_date_needs_a_choice()
    {
        await AddAsync(1);
        await AddAsync(1, life: new(DateTimeOffset.UtcNow.AddDays(2), "a", null));
        await AssertRefusedAsync(new(), OptionOf(0));
    }

    private ClusterLife Recover(string id, EndedLife[]? earlier) => new(_clock.GetUtcNow().AddSeconds(1), id, earlier);

    /// <summary>Returns the life of a backup, up to that backup.</summary>
    private EndedLife[] After(int backup) =>
        [new(_backups[backup].Header.ClusterTime!.Value, _backups[backup].Header.CutIndex, ClusterLife.Of(_backups[backup].Header).Id)];

    private DateTimeOffset TimeOf(int backup) => _backups[backup].Header.Time;

    private string OptionOf(int backup) => $"--at '{TimeText.Exact(TimeOf(backup))}'";

    private async Task AssertRefusedAsync(RestoreOptions options, string part) =>
        Assert.Contains(part, (await Assert.ThrowsAsync<BackupChoiceException>(() => ChooseAsync(options))).Message, StringComparison.Ordinal);

    private async Task<int> ChooseAsync(RestoreOptions options)
    {
        var directory = await BackupDirectory.OpenAsync(_files, Home, default);
        using var chosen = await new BackupChoice(directory, options, "--at", "--from").OpenAsync(null, default);
        using var stream = new MemoryStream();
        await chosen.CopyToAsync(stream, [], default);
        stream.Position = 0;
        using var reader = await PieceReader.OpenAsync(stream, "the backup", default);
        return _backups.FindIndex(backup => backup.Header.Time == reader.Header.Time);
    }

    private async Task AddAsync(
        int count, string cluster = "1", string[]? tenants = null, ClusterLife? life = null, int lagDays = 0, int clockDays = 0)
    {
        for (var i = 0; i < count; i++)
        {
            _clock.Advance(TimeSpan.FromMinutes(1));
            await using var cut = await _cuts.OpenAsync(default);
            var header = new BackupHeader
            {
                Id = Guid.NewGuid(), Cluster = cluster, Time = cut.Time.AddDays(clockDays), ClusterTime = cut.Time.AddDays(-lagDays), Needs = 2,
                CutIndex = cut.Id,
                RecoveredAt = life?.RecoveredAt, EarlierLives = life?.Earlier, Source = life is null ? null : new() { Id = life.Id },
            };
            var (path, _) = await BackupFiles.CreateAsync(_files, Home, async stream =>
            {
                await new CutWriter(cut, _clock) { Tenants = tenants ?? [] }.WriteAsync(stream, header, null, default);
                return header;
            });
            _backups.Add((path, header));
        }
    }
}
