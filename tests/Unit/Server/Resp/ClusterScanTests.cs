using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Resp;

/// <summary>A load balancer or a pool of connections sends each page of a SCAN to another node.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class ClusterScanTests : IDisposable
{
    private const string Unknown = "-ERR the cursor is unknown to this node; begin again with cursor 0\r\n";

    private static readonly string[] Keys = [.. Enumerable.Range(0, 40).Select(i => $"k{i:d2}")];

    private readonly RespNodes _nodes = new();
    private readonly RespFixture.Client[] _clients;

    public ClusterScanTests()
    {
        _clients = [_nodes[0].Connect(), _nodes[1].Connect(), _nodes[2].Connect()];
        foreach (var client in _clients)
            client.Do(["MSET", .. Keys.SelectMany(key => new[] { key, "v" })]);
    }

    public void Dispose() => _nodes.Dispose();

    [Fact]
    public async Task Any_node_continues_a_scan_and_repeats_its_earlier_pages()
    {
        var (found, cursors) = (new List<string>(), new List<string>());
        for (var cursor = "0"; cursors.Count == 0 || cursor != "0";)
        {
            var page = (await DoAsync(cursors.Count % 4 % 3, $"SCAN {cursor} COUNT 3")).Split("\r\n");
            Assert.Equal("*2", page[0]);
            found.AddRange(page.Where(line => line.StartsWith('k')));
            cursors.Add(cursor = page[2]);
        }

        Assert.Equal(Keys, found);
        foreach (var cursor in cursors[..^1])
            Assert.StartsWith("*2\r\n", await DoAsync(1, $"SCAN {cursor}"), StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_page_whose_reply_was_lost_can_be_repeated_at_any_node()
    {
        var cursor = await BeginAsync();
        foreach (var node in new[] { 1, 2, 0, 0 })
            Assert.Contains("*10\r\n$3\r\nk10\r\n", await DoAsync(node, $"SCAN {cursor}"), StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_transaction_can_continue_the_scan_of_another_node()
    {
        var cursor = await BeginAsync();
        await DoAsync(1, "MULTI");
        Assert.Equal("+QUEUED\r\n", await DoAsync(1, $"SCAN {cursor}"));
        Assert.Contains("*10\r\n$3\r\nk10\r\n", await DoAsync(1, "EXEC"), StringComparison.Ordinal);
    }

    [Fact]
    public async Task Another_tenant_or_database_neither_uses_nor_removes_a_cursor()
    {
        var cursor = await BeginAsync();
        await DoAsync(1, "SELECT 1");
        // Another thread creates the database, and the nodes exchange messages only on the thread of the test.
        await _clients[1].DoAsync("DBSIZE");
        Assert.Equal(Unknown, await DoAsync(1, $"SCAN {cursor}"));
        Assert.Equal("+OK\r\n", await DoAsync(2, $"AUTH orders {await _nodes[2].CreateTenantAsync("orders")}"));
        Assert.Equal(Unknown, await DoAsync(2, $"SCAN {cursor}"));
        Assert.StartsWith("*2\r\n", await DoAsync(0, $"SCAN {cursor}"), StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_slow_node_does_not_delay_the_cursor_of_another_one()
    {
        var cursor = await BeginAsync();
        _nodes.Stalled.Add(2);
        Assert.StartsWith("*2\r\n", await DoAsync(1, $"SCAN {cursor}"), StringComparison.Ordinal);
    }

    [Fact]
    public async Task The_cursor_of_a_node_that_does_not_answer_is_refused()
    {
        var cursor = await BeginAsync();
        _nodes.Stalled.Add(0);
        Assert.Equal("", _nodes.Do(_clients[1], $"SCAN {cursor}"));
        for (var i = 0; i < 6; i++)
            _nodes.Clock.Tick();
        Assert.Equal(Unknown, await _clients[1].ReceiveAsync(1).WaitAsync(TimeSpan.FromSeconds(20)));
    }

    private async Task<string> BeginAsync() => (await DoAsync(0, "SCAN 0")).Split("\r\n")[2];

    private async Task<string> DoAsync(int node, string command) => _nodes.Do(_clients[node], command) is { Length: > 0 } reply
        ? reply : await _clients[node].ReceiveAsync(1).WaitAsync(TimeSpan.FromSeconds(20));
}
