using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using RaftKv.Engine;
using RaftKv.Hosting;
using RaftKv.Hosting.Transactions;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Testing;

/// <summary>Calls of several requests end with their timeout, and name the true cause.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class CallDeadlineTests
{
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_transaction_reports_an_outage_as_a_read_does(bool isRemote)
    {
        await using var cluster = await TestCluster.StartAsync(3, o => o.RequestTimeout = TimeSpan.FromSeconds(2));
        var tenant = isRemote ? cluster.CreateClient(o => o.RequestTimeout = TimeSpan.FromSeconds(2)).Tenant : cluster.Tenant;
        await tenant.PutAsync("k", "v");
        await cluster.Nodes[1].KillAsync();
        await cluster.Nodes[2].KillAsync();
        await Wait.UntilAsync(async () => await Record.ExceptionAsync(() => tenant.GetAsync("k").AsTask()) is not null);
        foreach (var call in Calls(tenant))
            Assert.Equal(UnavailableCause.NoLeader, (await Assert.ThrowsAsync<UnavailableException>(call)).Cause);
    }

    [Fact]
    public async Task A_call_before_the_start_of_the_host_says_when_the_node_starts()
    {
        await using var node = new RaftKvNode(new RaftKvOptions());
        foreach (var call in Calls(node.DefaultTenant).Concat(Calls(node.Tenants.Open("a"))).Append(() => node.Tenants.CreateAsync("a")))
        {
            var failure = await Assert.ThrowsAsync<UnavailableException>(call);
            Assert.True(failure.Cause == UnavailableCause.NoLeader && failure.Message.Contains("in Run", StringComparison.Ordinal), $"{failure}");
        }
    }

    [Fact]
    public async Task A_later_run_of_a_delegate_gets_only_the_rest_of_the_timeout()
    {
        await using var cluster = await TestCluster.StartAsync(1, o => o.RequestTimeout = TimeSpan.FromSeconds(5));
        var began = Ambient.Time.GetTimestamp();
        await Assert.ThrowsAsync<TransactionConflictException>(() => cluster.Tenant.TransactAsync(async tx =>
        {
            tx.Put("k", $"{await tx.GetAsync("k")}");
            await cluster.Tenant.IncrementAsync("k");
            await cluster.Tenant.Client.Clock.DelayAsync(TimeSpan.FromSeconds(4), default);
        }));
        Assert.InRange(Ambient.Time.GetElapsedTime(began).TotalSeconds, 4, 5.5);
    }

    [Fact]
    [Trait(Timing.Name, Timing.Real)]
    public async Task A_delegate_that_never_waits_ends_at_the_timeout()
    {
        await using var node = new RaftKvNode(new RaftKvOptions { RequestTimeout = TimeSpan.FromSeconds(1) });
        var began = Ambient.Time.GetTimestamp();
        await Assert.ThrowsAsync<UnavailableException>(() => node.DefaultTenant.TransactAsync(tx =>
        {
            while (Ambient.Time.GetElapsedTime(began) < Wait.Patience)
                tx.Delete("k");
            throw new TimeoutException();
        }));
    }

    [Fact]
    public async Task An_update_of_the_catalogue_that_always_conflicts_ends()
    {
        await using var cluster = await TestCluster.StartAsync();
        var catalogue = cluster.Nodes[0].Node.Parts.Catalogue;
        var failure = await Assert.ThrowsAsync<UnavailableException>(() => catalogue.UpdateAsync(async update =>
        {
            await catalogue.Clock.DelayAsync(catalogue.Timeout / 4, default);
            update.Require("k"u8.ToArray(), 1).Put("k"u8.ToArray(), "v");
        }, default));
        Assert.Equal(UnavailableCause.Overloaded, failure.Cause);
    }

    [Fact]
    public async Task A_write_of_a_record_set_inside_a_delegate_names_the_remedy()
    {
        await using var cluster = await TestCluster.StartAsync();
        var records = cluster.Tenant.Records("r/", JsonSerializerOptions.Default.GetTypeInfo<Note>());
        var failure = await Assert.ThrowsAsync<InvalidOperationException>(() =>
            cluster.Tenant.TransactAsync(_ => records.PutAsync("1", new("a")).AsTask()));
        Assert.Contains("In(tx)", failure.Message, StringComparison.Ordinal);
    }

    private static Func<Task>[] Calls(Tenant tenant) =>
    [
        () => tenant.GetAsync("k").AsTask(),
        () => tenant.Hash("h").CountAsync().AsTask(),
        () => tenant.UpdateAsync("k", text => text + "x"),
        () => tenant.TransactAsync(tx => tx.CountAsync(KeyRange.All).AsTask()),
        () => tenant.TransactAsync(tx => tenant.Queue("q").In(tx).CancelAsync("id").AsTask(), new() { Timeout = TimeSpan.FromSeconds(1) }),
    ];

    private sealed record Note(string Text);
}
