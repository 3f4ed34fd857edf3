using Microsoft.Extensions.Logging;
using RaftKv.Hosting;
using RaftKv.Tests.Jepsenish.Nemesis;

namespace RaftKv.Tests.Jepsenish.Newcomers.Programs;

/// <summary>
/// Runs nodes with their data in the working directory. Each line of the input has a command with its arguments, and is
/// answered with "done". The end of the input stops the nodes.
/// </summary>
/// <param name="security">"plain", "secret" or "certificates". The files are in the working directory.</param>
/// <param name="ports">Ports of n1, n2 and so on. A node with another name is a cluster of its own.</param>
internal sealed class NodeCommands(string security, string[] ports)
{
    /// <summary>One write command fills several segments of the log, and causes checkpoints.</summary>
    private const int Keys = 48, ValueLength = 64 << 10, SegmentBytes = 1 << 20;

    private readonly Dictionary<string, RaftKvNode> _nodes = [];

    public async Task RunAsync()
    {
        using var loggers = LoggerFactory.Create(logging => logging.AddSimpleConsole(console => console.SingleLine = true));
        while (await Console.In.ReadLineAsync() is { } line)
        {
            await (line.Split(' ') switch
            {
                ["start", var node] => StartAsync(node, loggers),
                ["ready", var node] => _nodes[node].FirstReady,
                ["lead", var node] => LeadAsync(_nodes[node]),
                ["write", var node, var prefix] => WriteAsync(_nodes[node], prefix),
                ["write-beside-reader", var node, var prefix] => WriteBesideReaderAsync(_nodes[node], prefix),
                ["check", var node, var prefix] => CheckAsync(_nodes[node], prefix),
                ["backup", var node] => _nodes[node].BackupAsync("backups"),
                ["restore", var node] => RestoreAsync(_nodes[node]),
                ["stop", var node] => StopAsync(node),
                ["test-cluster"] => Driver.UseTestClusterAsync(),
                _ => throw new ArgumentException($"unknown command: {line}"),
            });
            Console.WriteLine($"done: {line}");
        }

        foreach (var node in _nodes.Keys.ToList())
            await StopAsync(node);
    }

    private async Task StartAsync(string name, ILoggerFactory loggers)
    {
        var options = new RaftKvOptions
        {
            NodeName = name, DataDirectory = name, Groups = 2, Shards = 1,
            LogSegmentBytes = SegmentBytes, CheckpointBytes = SegmentBytes, RetainedLogBytes = 0,
        };
        Driver.AllowSlowMachine(options);
        var members = ports.Select((port, i) => new RaftKvMember($"n{i + 1}", $"127.0.0.1:{port}")).ToList();
        options.Members = members.Exists(member => member.Name == name) ? members : [new(name, "127.0.0.1:0")];
        if (security == "secret")
            options.ClusterSecretFile = "cluster.secret";
        else if (security == "certificates")
            (options.PeerCaFile, options.PeerCertificateFile, options.PeerKeyFile) = ("ca.crt", $"{name}.crt", $"{name}.key");
        _nodes.Add(name, await RaftKvNode.StartAsync(options, loggers));
    }

    private async Task StopAsync(string name)
    {
        await using var node = _nodes[name];
        _nodes.Remove(name);
        Driver.Require(!node.Failure.IsCompleted, $"{name} has failed");
    }

    /// <summary>Makes the node the leader of the default tenant's group.</summary>
    private static async Task LeadAsync(RaftKvNode node)
    {
        var group = node.Describe().DefaultGroup;
        await node.Groups.TransferLeadershipAsync(group, node.Name);
        Driver.Require(
            await RealTime.Until(() => Task.FromResult(node.Describe().Groups.Any(g => g.Id == group && g.Leader == node.Name)), Driver.Patience),
            $"{node.Name} does not lead");
    }

    private static async Task WriteAsync(RaftKvNode node, string prefix)
    {
        foreach (var key in KeysOf(prefix))
            await node.DefaultTenant.PutAsync(key, ValueOf(key));
    }

    private static async Task CheckAsync(RaftKvNode node, string prefix)
    {
        foreach (var key in KeysOf(prefix))
            Driver.Require((await node.DefaultTenant.GetAsync(key))?.Text == ValueOf(key), $"{key} is wrong or missing at {node.Name}");
    }

    private static async Task RestoreAsync(RaftKvNode node)
    {
        await using var backup = File.OpenRead(Directory.GetFiles("backups").Single());
        await node.RestoreAsync(backup);
    }

    /// <summary>Keeps the node's files open, as a backup agent does, until checkpoints have made an open manifest obsolete.</summary>
    private static async Task WriteBesideReaderAsync(RaftKvNode node, string prefix)
    {
        // A store keeps its two latest checkpoints, and the fourth one begins after the cleanup of the third.
        const int Checkpoints = 4;
        await WriteUntilCheckpointsAsync(node, prefix, 1);
        var open = Directory.GetFiles(node.Name, "*", SearchOption.AllDirectories).Select(TryOpen).OfType<FileStream>().ToList();
        Console.WriteLine($"open: {string.Join(' ', open.Select(file => Path.GetFileName(file.Name)))}");
        Driver.Require(open.Exists(file => file.Name.Contains("manifest-", StringComparison.Ordinal)), "no manifest could be opened");
        await WriteUntilCheckpointsAsync(node, prefix, Checkpoints);
        open.ForEach(file => file.Dispose());
    }

    private static async Task WriteUntilCheckpointsAsync(RaftKvNode node, string prefix, int count)
    {
        IEnumerable<string> Manifests() => Directory.GetFiles(node.Name, "manifest-*", SearchOption.AllDirectories).Where(f => !Path.HasExtension(f));
        var seen = Manifests().ToHashSet();
        while (count > 0)
        {
            await WriteAsync(node, prefix);
            count -= Manifests().Count(seen.Add);
        }
    }

    private static FileStream? TryOpen(string path)
    {
        try
        {
            return File.OpenRead(path);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return null; // The node writes the file, or has deleted it.
        }
    }

    private static IEnumerable<string> KeysOf(string prefix) => Enumerable.Range(0, Keys).Select(i => $"{prefix}{i}");

    private static string ValueOf(string key) => key.PadRight(ValueLength, key[^1]);
}
