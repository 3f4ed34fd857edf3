using System.Diagnostics;
using RaftKv.Bench.Peers;
using RaftKv.Bench.Processes;

namespace RaftKv.Bench.Postgres;

/// <summary>A primary of PostgreSQL and two standbys on 127.0.0.1. A commit waits until the primary and one standby have synced it.</summary>
/// <param name="programs">The directory with <c>initdb</c> and the other programs.</param>
internal sealed class PostgresCluster(string programs) : IAsyncDisposable
{
    /// <summary>PostgreSQL refuses to run as root.</summary>
    private const string UnprivilegedUser = "nobody";

    private const string Settings = "-h 127.0.0.1 -k '' -c shared_buffers=512MB -c max_wal_size=4GB -c max_connections=300 "
        + "-c synchronous_standby_names='ANY 1 (*)'";

    private readonly string _directory = Directory.CreateTempSubdirectory("raftkv-postgres-").FullName;
    private readonly int[] _ports = LoopbackPorts.Free(3);

    public int PrimaryPort => _ports[0];

    private string[] Login => ["-h", "127.0.0.1", "-p", $"{PrimaryPort}", "-U", "postgres"];

    /// <summary>Returns the directory of the programs on the PATH, or else of Debian's latest version.</summary>
    /// <exception cref="NotInstalledException">There is none.</exception>
    public static string FindPrograms()
    {
        const string Versions = "/usr/lib/postgresql";
        var others = Directory.Exists(Versions) ? Directory.GetDirectories(Versions).OrderDescending().Select(version => $"{version}/bin") : [];
        var found = NotInstalledException.Find("initdb", [.. others]);
        return Path.GetDirectoryName(File.ResolveLinkTarget(found, returnFinalTarget: true)?.FullName ?? found)!;
    }

    public async Task StartAsync(CancellationToken cancellation)
    {
        if (Environment.IsPrivilegedProcess)
            await ProgramRun.OutputAsync(new("chown", [UnprivilegedUser, _directory]), cancellation);
        await RunAsync("initdb", ["-D", "0", "-U", "postgres", "-A", "trust", "--locale=C", "-E", "UTF8"], cancellation);
        for (var i = 0; i < _ports.Length; i++)
        {
            if (i > 0)
                await RunAsync("pg_basebackup", [.. Login, "-D", $"{i}", "-R", "-c", "fast"], cancellation);
            // The start is not cancelled, because its server could then come up after the stop.
            if (!await TryControlAsync($"{i}", "-l", $"{i}.log", "-w", "-o", $"-p {_ports[i]} {Settings}", "start"))
                throw new InvalidOperationException($"PostgreSQL did not start:\n{File.ReadAllText(Path.Combine(_directory, $"{i}.log"))}");
        }
    }

    /// <summary>Runs a statement at the primary, and returns its values as text.</summary>
    public async Task<string> AskAsync(string statement, CancellationToken cancellation) =>
        (await RunAsync("psql", [.. Login, "-X", "-A", "-t", "-c", statement], cancellation)).Trim();

    public async ValueTask DisposeAsync()
    {
        foreach (var server in Directory.GetDirectories(_directory).OrderDescending())
            await TryControlAsync(server, "-m", "immediate", "stop");
        Directory.Delete(_directory, recursive: true);
    }

    private async Task<bool> TryControlAsync(string server, params string[] arguments)
    {
        Task control = RunAsync("pg_ctl", ["-D", server, .. arguments], CancellationToken.None);
        await control.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return control.IsCompletedSuccessfully;
    }

    private Task<string> RunAsync(string program, string[] arguments, CancellationToken cancellation) => ProgramRun.OutputAsync(
        new ProcessStartInfo(Path.Combine(programs, program), arguments)
        {
            WorkingDirectory = _directory,
            UserName = Environment.IsPrivilegedProcess ? UnprivilegedUser : "",
        },
        cancellation);
}
