using System.Net;
using System.Net.Sockets;
using System.Text;
using RaftKv.AspNetCore.Http;
using RaftKv.Hosting.Cluster;
using RaftKv.Hosting.Metrics;
using RaftKv.Hosting.Tenants;
using RaftKv.Server.Cli;
using RaftKv.Tests.Harness;
using Spectre.Console;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Cli;

[Trait(Tier.Name, Tier.Gate)]
public class TopTests
{
    private static readonly ClusterDescription Cluster = new(
        [new("n1", "a:1", true) { Version = "1.2.0" }, new("n2", "b:1", false)], 1, [Group(1, "n1"), Group(2, "n1"), Group(3, null)]);

    private static readonly LiveStatus Status = new(
        new DateTimeOffset(2026, 1, 2, 3, 4, 5, TimeSpan.Zero), "n1",
        new("Group 3 has no leader.", "1 of 2 nodes are connected.", [new("It hurts.", "cure it")], false), Cluster,
        new ClusterLoad(["n1"], 7, [0, 5, 1_234], [null, 0.25, null], [null, 12], [new("orders", 17)]),
        new LiveDetails([Tenant("default", 3, 1_500, 1), Tenant("orders", 9, 90, 2, 3)], false, [], false, [], [], 0));

    [SkippableFact]
    public void The_view_shows_leaders_of_all_groups_and_the_busiest_tenant_first()
    {
        var view = new TopView(Status);
        var lines = Render(view);
        Assert.Equal(
            [
                "n1: Group 3 has no leader. 1 of 2 nodes are connected.", "1,234 requests/s, 7 Redis clients, latency p50 0.25 ms, p99 12 ms",
                "It hurts. Try: cure it", "",
                "node\tstate\tleads groups\tclock\tversion", "n1\talive\t1 2\t?\t1.2.0", "n2\tunreachable\t\t?\t?", "",
                "tenant\trequests/s\tkeys\tbytes\tgroups", "orders\t17\t9\t90\t2 3", "default\t0\t3\t1500\t1",
            ],
            lines);
        Assert.Equal(["n1 is away (last status: 2026-01-02 03:04:05Z)", .. lines], Render(view with { Problem = "n1 is away" }));
    }

    [SkippableTheory]
    [InlineData(new long[] { 0, 1, 50, 100 }, " ▁▄█")]
    [InlineData(new long[] { 0, 0 }, "  ")]
    [InlineData(new long[0], "")]
    public void Bars_are_relative_to_the_largest_value(long[] values, string expected) => Assert.Equal(expected, TopView.Draw(values));

    [SkippableFact]
    public async Task Q_ends_the_live_view_and_restores_the_terminal()
    {
        var data = $"data: {ClusterJson.ToText(Status)}\n\n";
        await using var node = new FakeNode(request => request.Contains("/v1/live", StringComparison.Ordinal)
            ? FakeNode.Answer("200 OK", data + data, "Content-Type: text/event-stream\r\n") : FakeNode.Answer("200 OK", "\n"));
        var (exit, text) = await BuiltProgram.RunAsync(
            $"printf xq | TERM=xterm script -qec \"stty rows 4 cols 50; $0 top --endpoint {node.Endpoint}; stty -a\" /dev/null");
        Assert.Equal(ExitCode.Ok, exit);
        Assert.InRange(text.IndexOf("\e[?1049h", StringComparison.Ordinal), 0, text.IndexOf("\e[?25h\e[?1049l", StringComparison.Ordinal));
        Assert.Contains(" icanon ", text, StringComparison.Ordinal);
        Assert.Contains(" echo ", text, StringComparison.Ordinal);
    }

    /// <summary>The key q cancels a later token than the one with which the reader has connected.</summary>
    [SkippableFact]
    public async Task A_cancelled_read_does_not_wait_for_the_next_event()
    {
        using var listener = new TcpListener(IPAddress.Loopback, 0);
        listener.Start();
        await using var reader = new LiveReader(listener.LocalEndpoint.ToString()!, Timeout.InfiniteTimeSpan);
        var first = reader.ReadAsync(CancellationToken.None);
        using var node = await listener.AcceptSocketAsync();
        await node.ReceiveAsync(new byte[1 << 10]);
        await node.SendAsync(Encoding.UTF8.GetBytes($"HTTP/1.1 200 OK\r\nConnection: close\r\n\r\ndata: {ClusterJson.ToText(Status)}\n\n"));
        await first;
        using var ended = new CancellationTokenSource();
        var second = reader.ReadAsync(ended.Token);
        await ended.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => second.WaitAsync(TimeSpan.FromSeconds(20)));
    }

    private static GroupDescription Group(uint id, string? leader) => new(id, leader, 1, 5, 5, ["n1"], []);

    private static TenantDescription Tenant(string name, long keys, long bytes, params uint[] groups) =>
        new(name, new TenantSettings(), 0, keys, bytes, groups);

    private static List<string> Render(TopView view)
    {
        using var text = new StringWriter();
        var console = AnsiConsole.Create(new AnsiConsoleSettings { Ansi = AnsiSupport.No, Out = new AnsiConsoleOutput(text) });
        console.Profile.Width = 1_000;
        return view.Render(console);
    }
}
