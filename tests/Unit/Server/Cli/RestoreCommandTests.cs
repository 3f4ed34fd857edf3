using System.Security.Cryptography;
using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Ports;
using RaftKv.Server.Cli;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Backup;
using RaftKv.Tests.Unit.Server.Http;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Cli;

/// <summary>Which backup <c>raftkv restore</c> sends to the node.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class RestoreCommandTests : IDisposable
{
    private readonly string _home = Directory.CreateTempSubdirectory("raftkv-backups-").FullName;
    private readonly SteppedTime _clock = new(new DateTimeOffset(new DateTime(2026, 5, 4, 10, 0, 0, DateTimeKind.Local)).ToUniversalTime());

    private readonly List<BackupHeader> _restored = [];
    private readonly List<bool> _replaces = [], _copiesTokens = [];
    private readonly MemoryCuts _cuts;

    public RestoreCommandTests()
    {
        _cuts = new MemoryCuts(_clock);
        _cuts.AddTenant("orders", 1);
    }

    public void Dispose() => Directory.Delete(_home, recursive: true);

    /// <summary>After a disaster, the new cluster has the same archive, and writes to it before the old data is restored.</summary>
    [SkippableFact]
    public async Task The_newest_backup_of_a_new_cluster_does_not_hide_those_of_the_lost_one()
    {
        await using var node = await StartAsync();
        await WriteAsync(0xa1);
        Assert.Equal((ExitCode.Ok, ""), await RunAsync(node));
        await WriteAsync(0xb2);
        var (exitCode, error) = await RunAsync(node);
        Assert.Equal(ExitCode.Usage, exitCode);
        Assert.Matches("has backups of several clusters; choose one with --from-cluster: 0+a1 .until 2026-05-04 .*, 0+b2 .until 2026-05-04 ", error);
        Assert.Equal((ExitCode.Ok, ""), await RunAsync(node, "--from-cluster", "00000000000000A1"));
        Assert.Equal(["00000000000000a1", "00000000000000a1"], _restored.Select(h => h.Cluster));
        Assert.Contains("--from-cluster is 'c3'; ", (await RunAsync(node, "--from-cluster", "c3")).Error, StringComparison.Ordinal);
    }

    [SkippableFact]
    public async Task The_node_replaces_tenants_only_with_the_flag()
    {
        await using var node = await StartAsync();
        await WriteAsync(0xa1);
        Assert.Equal((ExitCode.Ok, ""), await RunAsync(node));
        Assert.Equal((ExitCode.Ok, ""), await RunAsync(node, "--replace", "--yes"));
        Assert.Equal([false, true], _replaces);
    }

    [SkippableFact]
    public async Task The_node_gives_a_copy_the_tokens_only_with_the_flag()
    {
        await using var node = await StartAsync();
        await WriteAsync(0xa1);
        Assert.Equal((ExitCode.Ok, ""), await RunAsync(node, "--tenant", "orders", "--as", "copy"));
        Assert.Equal((ExitCode.Ok, ""), await RunAsync(node, "--tenant", "orders", "--as", "copy", "--copy-tokens"));
        Assert.Equal(ExitCode.Usage, (await RunAsync(node, "--copy-tokens")).ExitCode);
        Assert.Equal([false, true], _copiesTokens);
    }

    [SkippableFact]
    public async Task A_rate_without_its_unit_is_refused()
    {
        await using var node = await HttpNode.StartAsync();
        Assert.Equal((ExitCode.Usage, "raftkv: --rate is 50; allowed: 1MB or more"), await RunAsync(node, "--rate", "50"));
    }

    /// <summary>A node's clock is a day ahead for one backup, and is set right.</summary>
    [SkippableFact]
    public async Task The_last_state_is_restored_also_if_a_clock_was_ahead()
    {
        await using var node = await StartAsync();
        _clock.SetBack(-TimeSpan.FromDays(1));
        var early = await WriteAsync(0xa1);
        _clock.SetBack(TimeSpan.FromDays(1));
        var last = await WriteAsync(0xa1, number: 2);
        Assert.Equal((ExitCode.Ok, ""), await RunAsync(node));
        // A time that was printed chooses its moment.
        foreach (var time in new[] { early, last })
            Assert.Equal((ExitCode.Ok, ""), await RunAsync(node, "--at", $"{time.ToLocalTime():yyyy-MM-dd HH:mm:ss zzz}"));
        Assert.Equal([last, early, last], _restored.Select(h => h.Time));
    }

    /// <summary>Times are printed without the fraction of the second.</summary>
    [SkippableFact]
    public async Task A_time_that_backup_verify_prints_chooses_its_moment()
    {
        await using var node = await StartAsync();
        _clock.Advance(TimeSpan.FromMilliseconds(750));
        DateTimeOffset[] times = [await WriteAsync(0xa1, number: 1), await WriteAsync(0xa1, number: 2)];
        foreach (var time in times)
            Assert.Equal((ExitCode.Ok, ""), await RunAsync(node, "--at", Terminal.Time(time)));
        Assert.Equal(times, _restored.Select(h => h.Time));
    }

    /// <summary>Times are printed in whole seconds, so each moment is a little later than its printed time.</summary>
    [SkippableFact]
    public async Task A_time_as_it_is_printed_restores_that_moment()
    {
        await using var node = await StartAsync();
        var times = new List<DateTimeOffset>();
        for (var number = 0; number < 3; number++)
        {
            _clock.Advance(TimeSpan.FromMilliseconds(333));
            times.Add(await WriteAsync(0xa1, number: number));
        }

        Assert.Equal([333, 666, 999], times.Select(t => t.Millisecond));
        foreach (var time in times)
            Assert.Equal((ExitCode.Ok, ""), await RunAsync(node, "--at", Terminal.Time(time)));
        Assert.Equal((ExitCode.Ok, ""), await RunAsync(node, "--at", Terminal.Time(times[2].AddSeconds(-1))));
        Assert.Equal([.. times, times[1]], _restored.Select(h => h.Time));
    }

    [SkippableFact]
    public async Task The_last_backup_with_a_dropped_tenant_is_named()
    {
        await using var node = await StartAsync();
        await WriteAsync(0xa1, number: 1);
        var last = await WriteAsync(0xa1, number: 2);
        _cuts.DropTenant("orders");
        await WriteAsync(0xa1, number: 3);
        var (exitCode, error) = await RunAsync(node, "--tenant", "orders");
        Assert.Equal(ExitCode.Failed, exitCode);
        var time = $"{last.ToLocalTime():yyyy-MM-dd HH:mm:ss zzz}";
        Assert.EndsWith($" has no tenant orders; the last backup with it is --at '{time}'", error, StringComparison.Ordinal);
        Assert.Equal((ExitCode.Ok, ""), await RunAsync(node, "--tenant", "orders", "--at", time));
        Assert.Equal(last, Assert.Single(_restored).Time);
    }

    [SkippableFact]
    public async Task Verify_lists_the_last_moment_of_each_tenant()
    {
        var first = await WriteAsync(0xa1, number: 1);
        _cuts.DropTenant("orders");
        var second = await WriteAsync(0xa1, number: 2);
        var (_, text) = await BuiltProgram.RunAsync($"\"$0\" backup verify {_home} --json 2> /dev/null");
        Assert.Equal(
            [("default", second), ("orders", first)],
            System.Text.Json.JsonElement.Parse(text).GetProperty("tenants").EnumerateArray()
                .Select(t => (t.GetProperty("name").ToString(), t.GetProperty("last").GetDateTimeOffset())).Order());
    }

    /// <summary>Like a backup of some tenants beside one of all tenants.</summary>
    [SkippableFact]
    public async Task A_newer_backup_of_other_tenants_does_not_hide_the_chosen_one()
    {
        await using var node = await StartAsync();
        await WriteAsync(0xa1);
        await WriteAsync(0xa1, "orders");
        Assert.Equal((ExitCode.Ok, ""), await RunAsync(node, "--tenant", "default"));
        Assert.Equal((ExitCode.Ok, ""), await RunAsync(node, "--tenant", "orders"));
        Assert.Equal([1, 2], _restored.Select(h => h.Time.Minute));
        Assert.Contains(" has no tenant users; it has ", (await RunAsync(node, "--tenant", "users")).Error, StringComparison.Ordinal);
    }

    /// <summary>The node does not read the backup of a caller without a right to restore, and ends the connection.</summary>
    [SkippableFact]
    public async Task A_refusal_is_reported_however_long_the_backup_is()
    {
        await using var node = await HttpNode.StartAsync(view => view with { Administrators = new AdministratorToken(_home, NullLogger.Instance) });
        _cuts.Put(0, [1], RandomNumberGenerator.GetBytes(15 << 20));
        await WriteAsync(0xa1);
        for (var i = 0; i < 10; i++)
            Assert.Matches("token", (await RunAsync(node)).Error);
    }

    private Task<HttpNode> StartAsync() => HttpNode.StartAsync(view => view with
    {
        Restore = async (stream, options, cancellation) =>
        {
            _replaces.Add(options.Replace);
            _copiesTokens.Add(options.CopyTokens);
            using var backup = await BackupReader.OpenAsync(stream, "the backup", null, cancellation);
            while (await backup.ReadAsync(cancellation))
            {
            }

            _restored.Add(backup.Header);
            return new RestoreReport { Time = backup.Header.Time };
        },
    });

    /// <summary>Writes a backup a minute later, and returns its time.</summary>
    private async Task<DateTimeOffset> WriteAsync(ulong cluster, string? tenant = null, int number = 0)
    {
        _clock.Advance(TimeSpan.FromMinutes(1));
        await using var file = File.Create(Path.Combine(_home, $"{cluster}-{tenant}-{number}.raftkv"));
        var backup = await new ClusterBackup(_cuts, cluster, null, _clock)
            .WriteAsync(file, new BackupOptions { Tenants = tenant is null ? [] : [tenant] }, null, default, default);
        return backup.Time;
    }

    private async Task<(int ExitCode, string Error)> RunAsync(HttpNode node, params string[] options)
    {
        var error = new StringWriter();
        var code = await CommandLineRoot.RunAsync(["restore", _home, "--endpoint", $"{node.Address.Host}:{node.Port}", .. options], error);
        return (code, error.ToString().TrimEnd());
    }
}
