using System.Diagnostics;
using System.Runtime.InteropServices;
using System.Runtime.Versioning;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Jepsenish.Nemesis;
using RaftKv.Tests.Jepsenish.Workloads;
using Xunit;

namespace RaftKv.Tests.Jepsenish.Scenarios;

/// <summary>A process without free descriptors continues, and serves clients again as soon as descriptors are free. Linux only.</summary>
[Collection(RealProcesses.Name)]
[Trait(Tier.Name, Tier.Wide.Machines)]
[SupportedOSPlatform("linux")]
public sealed partial class DescriptorTests
{
    private const int OpenFiles = 7; // RLIMIT_NOFILE

    /// <summary>The thread pool needs another thread some seconds after connections are first refused.</summary>
    private static readonly TimeSpan ShortFor = TimeSpan.FromSeconds(8);

    /// <summary>
    /// The runtime ends a process that cannot start a thread. A returning peer asks for a liveness connection, whose socket must not be
    /// created where a failure ends the node.
    /// </summary>
    [SkippableFact]
    public async Task A_node_without_a_free_descriptor_lives_while_a_peer_comes_back_and_takes_writes_when_there_are_some()
    {
        using var bench = await Bench.StartAsync(3);
        var (node, peer) = (bench.Cluster.Nodes[0], bench.Cluster.Nodes[1]);
        await Bench.AwaitWritesAsync(node);
        peer.Process!.ExpectEnd(true);
        await peer.Process.KillAsync();
        var process = node.Process!;
        var before = Limit(process.Id, null);
        Limit(process.Id, before with { Current = (ulong)Directory.GetFileSystemEntries($"/proc/{process.Id}/fd").Length });
        bench.Cluster.Start(peer);
        using var http = new HttpClient { Timeout = TimeSpan.FromSeconds(1) };
        for (var clock = Stopwatch.StartNew(); clock.Elapsed < ShortFor;)
        {
            Assert.True(process.IsAlive, $"the node has ended: {process.LastError}");
            await Task.WhenAll(Enumerable.Range(0, 20).Select(i => i % 2 == 0 ? AskOverHttpAsync(http, node) : WriteAsync(node)));
        }

        Limit(process.Id, before);
        await Bench.FillAsync(node, "after", 20);
        await Bench.AwaitWritesAsync(peer);
        Assert.Empty(await Bench.MissingAsync(peer, "after", 20));
        Assert.True(process.IsAlive);
    }

    /// <summary>Sets the limit of a process, unless it is null, and returns the previous one.</summary>
    private static Limits Limit(int process, Limits? limits)
    {
        var (next, before) = (limits.GetValueOrDefault(), default(Limits));
        Assert.Equal(0, limits is null ? ReadLimit(process, OpenFiles, 0, ref before) : SetLimit(process, OpenFiles, ref next, ref before));
        return before;
    }

    private static async Task AskOverHttpAsync(HttpClient http, RealNode node)
    {
        try
        {
            await http.GetStringAsync(new Uri($"http://127.0.0.1:{node.HttpPort}/v1/cluster"));
        }
        catch (Exception e) when (e is HttpRequestException or OperationCanceledException)
        {
            // The write may be refused.
        }
    }

    private static async Task WriteAsync(RealNode node)
    {
        using var client = await RespClient.TryConnectAsync(node.RespPort, TimeSpan.FromSeconds(1));
        if (client is not null)
            await Worker.TryAsync(client, "SET", "any", "1");
    }

    private record struct Limits(ulong Current, ulong Most);

    [LibraryImport("libc", EntryPoint = "prlimit")]
    [DefaultDllImportSearchPaths(DllImportSearchPath.SafeDirectories)]
    private static partial int SetLimit(int process, int resource, ref Limits next, ref Limits before);

    [LibraryImport("libc", EntryPoint = "prlimit")]
    [DefaultDllImportSearchPaths(DllImportSearchPath.SafeDirectories)]
    private static partial int ReadLimit(int process, int resource, nint next, ref Limits before);
}
