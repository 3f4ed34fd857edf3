using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Engine.Encryption;
using RaftKv.Hosting;
using RaftKv.Hosting.Cluster;
using RaftKv.Hosting.Watches;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>A watch resumes after a graceful restart of all nodes, or is refused. It never gets a gap or a duplicate.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class WatchRestartTests : IAsyncDisposable
{
    private const string Secret = "a value for the eyes of the watch only";

    private readonly List<string> _written = [];
    private TestCluster _cluster = null!;
    private Action<RaftKvOptions>? _configure;
    private string _position = "";

    public ValueTask DisposeAsync() => _cluster.DisposeAsync();

    [Theory]
    [InlineData(1, false)]
    [InlineData(3, false)]
    [InlineData(3, true)]
    public async Task A_watch_resumes_on_each_node_after_all_have_restarted(int nodes, bool atOnce)
    {
        await BeginAsync(nodes);
        for (var restart = 0; restart < 3; restart++)
        {
            if (atOnce)
                await Task.WhenAll(Enumerable.Range(0, nodes).Select(_cluster.StopAsync));
            await StopAsync();
            await StartAsync();
            await WriteAsync();
            await AssertResumesAsync();
        }
    }

    [Fact]
    public async Task A_node_that_stopped_first_continues_with_the_changes_that_it_missed()
    {
        await BeginAsync(3);
        await _cluster.StopAsync(2);
        await WriteAsync();
        await StopAsync();
        await StartAsync();
        await AssertResumesAsync();
    }

    [Fact]
    public async Task Entries_after_the_last_checkpoint_are_reported_once()
    {
        await BeginAsync(3);
        await StopAsync();
        await StartAsync();
        await WriteAsync();
        // The last step of a stop whose checkpoint was refused.
        foreach (var node in _cluster.Nodes)
            await HistoryHandover.DisposeAndSaveAsync(node!.Runtime, node.Running.Open.Directory, NullLoggerFactory.Instance);
        await StopAsync();
        await StartAsync();
        await AssertResumesAsync();
    }

    [Fact]
    public async Task A_start_without_a_majority_keeps_the_history()
    {
        await BeginAsync(3);
        await StopAsync();
        await _cluster.StartAsync(0);
        await StopAsync();
        await StartAsync();
        await AssertResumesAsync();
    }

    [Fact]
    public async Task A_watch_resumes_with_another_number_of_shards()
    {
        _configure = options => options.Shards = 1;
        await BeginAsync(1);
        await StopAsync();
        _configure = options => options.Shards = 2;
        await StartAsync();
        await AssertResumesAsync();
    }

    [Fact]
    public async Task The_file_is_private_and_encrypted_and_outlasts_new_keys()
    {
        var key = MasterKey.CreateText();
        _configure = options => options.MasterKey = key;
        await BeginAsync(1);
        Assert.True(_cluster[0].Encryption.Rotate());
        await StopAsync();
        Assert.DoesNotContain(Secret, File.ReadAllText(FileOf(0)), StringComparison.Ordinal);
        if (!OperatingSystem.IsWindows())
            Assert.Equal(File.GetUnixFileMode(Path.Combine(_cluster.DirectoryOf(0), "identity")), File.GetUnixFileMode(FileOf(0)));
        key = $"{MasterKey.CreateText()}\n{key}";
        await StartAsync();
        await AssertResumesAsync();
    }

    [Theory]
    [InlineData("truncated")]
    [InlineData("unwritable")]
    [InlineData("stale")]
    [InlineData("killed")]
    [InlineData("recovered")]
    public async Task Without_a_fitting_file_the_node_starts_and_refuses_the_position(string cause)
    {
        await BeginAsync(cause == "recovered" ? 3 : 1);
        if (cause == "unwritable")
            Directory.CreateDirectory(FileOf(0));
        await StopAsync();
        var content = cause == "unwritable" ? [] : File.ReadAllBytes(FileOf(0));
        switch (cause)
        {
            case "truncated":
                File.WriteAllBytes(FileOf(0), content[..^1]);
                break;
            case "stale":
                // As after a run of an earlier version, which ignores the file.
                await StartAsync();
                await WriteAsync();
                await StopAsync();
                File.WriteAllBytes(FileOf(0), content);
                break;
            case "killed":
                await StartAsync();
                _cluster[0].Runtime.Fail("killed");
                await StopAsync();
                Assert.False(File.Exists(FileOf(0)));
                break;
            case "recovered":
                await SurvivorRecovery.Open(_cluster.DirectoryOf(0)).RunAsync(default);
                File.WriteAllBytes(FileOf(0), content);
                break;
        }

        await (await _cluster.StartAsync(0)).FirstReady;
        Assert.False(File.Exists(FileOf(0)));
        await Assert.ThrowsAsync<HistoryCompactedException>(() => ReadAsync(_cluster[0]));
    }

    [Fact]
    public async Task The_file_has_no_value_of_a_dropped_tenant()
    {
        await BeginAsync(1);
        await StopAsync();
        Assert.Contains(Secret, File.ReadAllText(FileOf(0)), StringComparison.Ordinal);
        await StartAsync();
        // The former groups of a partition have had its changes too.
        await _cluster[0].Tenants.MoveAsync("shop", 0, await _cluster[0].Groups.AddAsync(weight: 1));
        await _cluster[0].Tenants.AlterAsync("shop", settings => settings with { Partitions = 2 });
        await Wait.UntilAsync(async () => (await _cluster[0].Tenants.DescribeAsync("shop")).Groups.Count == 2);
        await _cluster[0].Tenants.DropAsync("shop");
        await Wait.SimulatedAsync(TimeSpan.FromSeconds(5), default);
        await StopAsync();
        Assert.DoesNotContain(Secret, File.ReadAllText(FileOf(0)), StringComparison.Ordinal);
    }

    private static Tenant ShopOf(RaftKvNode node) => node.Tenants.Open("shop");

    private string FileOf(int node) => Path.Combine(_cluster.DirectoryOf(node), HistoryFile.Name);

    private async Task BeginAsync(int nodes)
    {
        _cluster = new TestCluster(nodes, options => _configure?.Invoke(options));
        await _cluster.StartAllAsync();
        await _cluster[0].Tenants.CreateAsync("shop");
        _position = (await ShopOf(_cluster[0]).WatchAsync().FirstAsync()).Position;
        await WriteAsync();
    }

    private async Task WriteAsync(int count = 5)
    {
        for (var i = 0; i < count; i++)
        {
            _written.Add($"k{_written.Count}");
            await ShopOf(_cluster[0]).PutAsync(_written[^1], Secret);
        }
    }

    private async Task StopAsync()
    {
        for (var i = 0; i < _cluster.Nodes.Length; i++)
        {
            if (_cluster.Nodes[i] is not null)
                await _cluster.StopAsync(i);
        }
    }

    private async Task StartAsync()
    {
        await _cluster.StartAllAsync();
        Assert.All(Enumerable.Range(0, _cluster.Nodes.Length), node => Assert.False(File.Exists(FileOf(node))));
    }

    private async Task AssertResumesAsync()
    {
        await WriteAsync(1);
        foreach (var node in _cluster.Nodes)
            Assert.Equal(_written, await ReadAsync(node!));
    }

    /// <summary>Returns the keys that have changed since the first position, up to the latest one.</summary>
    private async Task<List<string>> ReadAsync(RaftKvNode node)
    {
        var keys = new List<string>();
        await foreach (var batch in ShopOf(node).WatchAsync("", new WatchOptions { From = _position }))
        {
            Assert.All(batch.Changes, change => Assert.Equal(Secret, change.Entry?.Text));
            keys.AddRange(batch.Changes.Select(change => change.Name));
            if (keys.Contains(_written[^1]))
                break;
        }

        return keys;
    }
}
