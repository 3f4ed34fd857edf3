using RaftKv.Hosting;
using RaftKv.Hosting.Backup;
using RaftKv.Server.Cli;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Backup;
using RaftKv.Tests.Unit.Server.Cli;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Http;

/// <summary>POST /v1/backup, <c>raftkv backup</c> and <c>raftkv backup verify</c>.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class BackupApiTests : IDisposable
{
    private readonly string _home = Directory.CreateTempSubdirectory("raftkv-backups-").FullName;
    private readonly MemoryCuts _cuts = new(TimeProvider.System);

    public BackupApiTests()
    {
        _cuts.AddTenant("orders", 4);
        for (var i = 0; i < 5_000; i++)
            _cuts.Put((uint)(i % 2) * 4, BitConverter.GetBytes(i), new byte[1_000]);
    }

    private string Backups => Path.Combine(_home, "backups");

    private ClusterBackup Backup => new(_cuts, 7, null, TimeProvider.System);

    [SkippableFact]
    public async Task The_command_writes_a_file_that_can_be_verified()
    {
        await using var node = await StartAsync();
        Assert.Equal((ExitCode.Ok, ""), await RunAsync("backup", Backups, "--endpoint", $"{node.Address.Host}:{node.Port}"));
        Assert.Equal(
            (ExitCode.Ok, ""),
            await RunAsync("backup", Backups, "--endpoint", $"{node.Address.Host}:{node.Port}", "--tenant", "orders", "--rate", "100MB", "--json"));
        Assert.Equal((ExitCode.Ok, ""), await RunAsync("backup", "verify", Backups));
        var directory = await BackupDirectory.OpenAsync(new Engine.Io.PhysicalFileSystem(), Backups, default);
        var verified = new List<StoredBackup>();
        foreach (var moment in directory.Moments)
            verified.Add(await directory.VerifyAsync(moment.Backup, null, null, default));
        Assert.Equal([5_000, 2_500], verified.Select(b => b.Summary!.Records));
        Assert.Equal([false, true], verified.Select(b => b.Header!.IsPartial));

        File.WriteAllBytes(verified[0].Path, File.ReadAllBytes(verified[0].Path)[..^1]);
        Assert.Equal(
            (ExitCode.Failed, "raftkv: 1 of 2 backups cannot be restored"), await RunAsync("backup", "verify", Backups, "--json"));
    }

    /// <summary>Like <c>raftkv backup - > >(ssh host 'cat > f')</c> whose connection ends: .NET drops output to such a pipe silently.</summary>
    [SkippableTheory]
    [InlineData("cat", "code 0")]
    [InlineData("true", "cannot write to standard output: the pipe has no reader")]
    [InlineData("head -c 10", "cannot write to standard output: the pipe has no reader")]
    public async Task A_backup_through_a_pipe_succeeds_only_if_its_reader_gets_all(string reader, string expected)
    {
        await using var node = await StartAsync();
        var (_, text) = await BuiltProgram.RunAsync(
            $"{{ \"$0\" backup - --tenant orders --endpoint {node.Address.Host}:{node.Port}; echo \"code $?\" >&2; }} | {reader} > /dev/null");
        Assert.Contains(expected, text, StringComparison.Ordinal);
        Assert.Equal(reader == "cat", text.EndsWith("code 0\n", StringComparison.Ordinal));
    }

    /// <summary>The reader ends within the last piece, so all writes to the pipe have succeeded.</summary>
    [SkippableFact]
    public async Task A_backup_fails_if_its_last_bytes_stay_in_the_pipe()
    {
        await using var node = await StartAsync();
        var backup = $"\"$0\" backup - --tenant orders --endpoint {node.Address.Host}:{node.Port}";
        var (_, text) = await BuiltProgram.RunAsync(
            $"length=$({backup} 2> /dev/null | wc -c); {{ {backup}; echo \"code $?\" >&2; }} | head -c $((length - 50)) > /dev/null");
        Assert.Contains("cannot write to standard output: the pipe has no reader", text, StringComparison.Ordinal);
        Assert.EndsWith($"code {ExitCode.Failed}\n", text, StringComparison.Ordinal);
    }

    [SkippableFact]
    public async Task A_backup_that_fails_on_the_way_leaves_no_file_and_tells_the_reason()
    {
        await using var node = await StartAsync();
        foreach (var failure in new Exception[] { new CutException("The disk of node n2 is nearly full."), new UnavailableException("No answer.") })
        {
            _cuts.BeforeRead = (partition, _) =>
            {
                if (partition == 4)
                    throw failure;
            };
            Assert.Equal(
                (ExitCode.Failed, $"raftkv: the backup is incomplete: {failure.Message.TrimEnd('.')}; no file was written"),
                await RunAsync("backup", Backups, "--endpoint", $"{node.Address.Host}:{node.Port}"));
            Assert.Empty(Directory.GetFiles(Backups));
        }
    }

    [SkippableFact]
    public async Task Wrong_requests_are_refused_before_the_backup_begins()
    {
        await using var node = await StartAsync();
        var endpoint = $"{node.Address.Host}:{node.Port}";
        Assert.Equal(
            (ExitCode.Failed, "raftkv: There is no tenant nobody."),
            await RunAsync("backup", Backups, "--endpoint", endpoint, "--tenant", "nobody"));
        Assert.Equal(
            (ExitCode.Usage, "raftkv: --rate is 10; allowed: 1MB or more"),
            await RunAsync("backup", Backups, "--endpoint", endpoint, "--rate", "10"));
        _cuts.Failure = new CutException("Group 3 has no leader.");
        Assert.Equal((ExitCode.Failed, "raftkv: Group 3 has no leader."), await RunAsync("backup", Backups, "--endpoint", endpoint));
        using var http = new HttpClient { BaseAddress = node.Address };
        foreach (var (query, problem) in new[]
        {
            ("rate=fast", "The parameter 'rate' is 'fast'; it must be a number of bytes, 1000000 or more."),
            ("tenants=a", "The parameter 'tenants' is unknown; allowed: tenant, rate."),
        })
        {
            using var refused = await http.PostAsync(new Uri($"/v1/backup?{query}", UriKind.Relative), null);
            Assert.Equal((400, problem + "\n"), ((int)refused.StatusCode, await refused.Content.ReadAsStringAsync()));
        }

        Assert.Empty(Directory.GetFiles(Backups));
    }

    public void Dispose() => Directory.Delete(_home, recursive: true);

    private Task<HttpNode> StartAsync() =>
        HttpNode.StartAsync(view => view with { Backups = _ => Task.FromResult(Backup) });

    private static async Task<(int ExitCode, string Error)> RunAsync(params string[] arguments)
    {
        var error = new StringWriter();
        var code = await CommandLineRoot.RunAsync(arguments, error);
        return (code, error.ToString().TrimEnd());
    }
}
