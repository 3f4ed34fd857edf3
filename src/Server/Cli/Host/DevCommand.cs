using System.CommandLine;
using RaftKv.Hosting;
using RaftKv.Server.Listeners;
using Spectre.Console;

namespace RaftKv.Server.Cli;

internal static class DevCommand
{
    private const int Nodes = 3;

    /// <summary>Default log level: the messages of three nodes would hide the summary.</summary>
    private const string QuietLevel = "warning";

    private static readonly TimeSpan LeaderTime = TimeSpan.FromSeconds(10);

    public static Command Create()
    {
        var data = new Option<string>("--data")
        {
            Description = "Directory for the data of the three nodes", HelpName = "DIR",
            DefaultValueFactory = _ => "./raftkv-data",
        };
        var resp = new Option<string>("--resp")
        {
            Description = "Address for Redis clients, or none", HelpName = "HOST:PORT",
            DefaultValueFactory = _ => HostSettings.DefaultResp,
        };
        var http = new Option<string>("--http")
        {
            Description = "Address for HTTP, or none", HelpName = "HOST:PORT",
            DefaultValueFactory = _ => HostSettings.DefaultHttp,
        };
        var ports = new Option<string?>("--ports")
        {
            Description = $"Ports of 127.0.0.1 at which the nodes connect to each other [default: the first free ones from {DevPorts.First}]",
            HelpName = "PORT,PORT,PORT",
        };
        var verbose = new Option<bool>("--verbose") { Description = "Logs all events of the nodes: --log-level info", Arity = ArgumentArity.Zero };
        var flags = Setting.All.Where(s => s.Key is "corsOrigins" or "logLevel" or "notifyKeyspaceEvents")
            .Select(s => (Setting: s, Flag: (Option<string?>)s.CreateFlag(s.Key == "logLevel" ? QuietLevel : null))).ToList();
        var command = new Command("dev", """
            Runs a three-node cluster in this process, for a laptop. The data is kept, and its directory can be moved.

            Examples:
              raftkv dev
              raftkv dev --ports 7201,7202,7203
              raftkv dev --data /tmp/try --resp 127.0.0.1:6380 --http 127.0.0.1:8081
            """)
        {
            data, resp, http, ports, verbose,
        };
        flags.ForEach(f => command.Options.Add(f.Flag));
        command.SetAction((parsed, _) => new ExitLog().RunAsync(() =>
        {
            var given = ServeSettings.None.With("resp", parsed.GetValue(resp)!).With("http", parsed.GetValue(http)!);
            if (parsed.GetValue(verbose))
                given = given.With("logLevel", "info");
            foreach (var (setting, flag) in flags.Where(f => parsed.GetResult(f.Flag) is not null))
                given = given.With(setting.Key, parsed.GetValue(flag)!);
            var settings = given.Over(ServeSettings.FromEnvironment()).Over(ServeSettings.None.With("logLevel", QuietLevel));
            var nodePorts = parsed.GetValue(ports) is { } list ? DevPorts.Parse(ports.Name, list, Nodes) : null;
            return RunAsync(LocalPath.Resolve(data.Name, parsed.GetValue(data)!), nodePorts, settings);
        }));
        return command;
    }

    private static Task<int> RunAsync(string directory, IReadOnlyList<int>? ports, ServeSettings given)
    {
        var settings = given.ToHostSettings();
        var resp = ListenAddress.Parse("--resp", settings.Resp);
        var http = ListenAddress.Parse("--http", settings.Http);
        var name = DevClusterName.ReadOrCreate(directory);
        var members = (ports ?? DevPorts.Choose(Nodes)).Select((port, i) => new RaftKvMember($"n{i + 1}", $"127.0.0.1:{port}")).ToList();
        var nodes = members.Select(m => new RaftKvOptions
        {
            NodeName = m.Name,
            DataDirectory = Path.Combine(directory, m.Name),
            Members = members,
            ClusterName = name,
            // Three nodes share the memory and the processors of one machine.
            OwnsProcess = true,
            Shards = 1,
            StoreMemoryBytes = 128 << 20,
        }).ToList();
        IgnoredVariables.OfProcess.AddTo(nodes[0], given);
        // These nodes never encrypt, so a correct name of a key's variable would change nothing.
        nodes[0].Notes.NewDirectoryRefusal = null;
        nodes[0].Notes.Warnings.AddRange(Setting.All.Where(s => s.IsOfNode && given.SourceOf(s) is not null)
            .Select(s => $"the variable {s.Variable} is ignored: only raftkv serve reads it"));
        var run = new HostRun(new ClientEndpoints(resp, http), nodes, settings) { HoldsLogUntilReady = settings.MinimumLevel >= LogLevel.Warning };
        return run.RunAsync(async (node, endpoints, cancellation) =>
        {
            // A new cluster elects its leaders first. Then the first command of the user succeeds.
            await Task.WhenAny(node.FirstReady, Task.Delay(LeaderTime, cancellation));
            cancellation.ThrowIfCancellationRequested();
            Terminal.RequireWritable();
            PrintWelcome(directory, members, endpoints, Terminal.Create());
        });
    }

    /// <summary>
    /// Prints the addresses and example commands. Addresses are passed as text, because [::1] would otherwise be read
    /// as markup.
    /// </summary>
    internal static void PrintWelcome(string directory, IEnumerable<RaftKvMember> members, ClientEndpoints endpoints, IAnsiConsole console)
    {
        console.MarkupLine("[bold]RaftKv[/] is running with three nodes in this process. A write is answered when two nodes have it on disk.");
        console.WriteLine();
        console.MarkupLineInterpolated($"  nodes   {string.Join("  ", members.Select(m => $"{m.Name} ({m.Address})"))}");
        console.MarkupLineInterpolated($"  data    {Path.GetFullPath(directory)}");
        if (endpoints.Resp?.ToString() is { } resp)
            console.MarkupLineInterpolated($"  RESP    {resp}  (node n1)");
        if (endpoints.Http?.ToString() is { } http)
            console.MarkupLineInterpolated($"  HTTP    http://{http}  (node n1)");
        console.WriteLine();
        console.WriteLine("Try, in another terminal:");
        if (endpoints.Resp is not null)
        {
            var at = ListenAddress.ToLocalAddress(endpoints.Resp);
            var host = at.Address.ToString();
            foreach (var command in new[] { "set greeting hello", "get greeting" })
                console.MarkupLineInterpolated($"  [green]redis-cli -h {host} -p {at.Port} {command}[/]");
        }

        if (endpoints.Http is not null)
        {
            var at = ListenAddress.ToLocalAddress(endpoints.Http).ToString();
            console.MarkupLineInterpolated($"  [green]curl -s http://{at}/v1/cluster[/]");
            console.MarkupLineInterpolated($"  [green]raftkv status --endpoint {at}[/]");
        }

        console.WriteLine();
        console.WriteLine("Press Ctrl-C to stop. The data is kept.");
    }
}
