using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using RaftKv.Hosting;
using RaftKv.Hosting.Collections;
using RaftKv.Hosting.Tenants;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;
using static RaftKv.Tests.Unit.Hosting.TypedValueTests;

namespace RaftKv.Tests.Unit.Jobs;

/// <summary>The tenant of a request or a message, by injection.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class TenantResolverTests : IAsyncLifetime
{
    private TestCluster _cluster = null!;
    private IHost _host = null!;
    private string? _customer;

    private TenantDirectory Tenants => _host.Services.GetRequiredService<TenantDirectory>();

    public async Task InitializeAsync()
    {
        _cluster = await TestCluster.StartAsync();
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Services.AddTenantResolver(_ => _customer).AddApi(_cluster.Nodes[0]).AddRaftKvWorkers(
            "users", Json.Default.User, async (message, services, stop) =>
                await services.GetRequiredService<CurrentTenant>().Tenant.PutAsync("name", message.Value.Name, cancellationToken: stop));
        _host = builder.Build();
        await _host.StartAsync();
    }

    public async Task DisposeAsync()
    {
        await _host.StopAsync();
        _host.Dispose();
        await _cluster.DisposeAsync();
    }

    [ApiFact]
    public async Task A_request_gets_the_tenant_of_the_resolver_and_a_worker_that_of_its_message()
    {
        var (a, b) = (await Tenants.CreateAsync("a"), await Tenants.CreateAsync("b"));
        await a.Queue("users").EnqueueAsync("no JSON");
        foreach (var current in new[] { Resolve("a"), Resolve("b") })
            await current.Tenant.Queue("users", Json.Default.User).EnqueueAsync(new User(current.Name, 1));
        await Wait.UntilAsync(async () => (await a.GetAsync("name"))?.Text == "a" && (await b.GetAsync("name"))?.Text == "b");
        Assert.Same(_cluster.Api().Tenant, _host.Services.GetRequiredService<Tenant>());
    }

    [ApiFact]
    public async Task A_request_stays_with_its_customer_even_if_it_has_sent_nothing_yet()
    {
        await Tenants.CreateAsync("a");
        var (used, unused) = (Resolve("a").Tenant, Resolve("a").Tenant);
        await used.PutAsync("key", "old");
        await Wait.UntilAsync(() => !unused.Client.Keys.FollowsName);
        await Tenants.DropAsync("a");
        await Tenants.CreateAsync("a");
        Assert.Null(await Resolve("a").Tenant.GetAsync("key"));
        foreach (var former in new[] { used, unused })
            await Assert.ThrowsAsync<UnknownTenantException>(async () => await former.PutAsync("key", "old"));
    }

    [ApiFact]
    public async Task A_scope_for_a_tenant_ignores_the_resolver_and_never_reaches_the_default_tenant()
    {
        var (_, b) = (await Tenants.CreateAsync("a"), await Tenants.CreateAsync("b"));
        _customer = "a";
        await using (var scope = _host.Services.CreateTenantScope("b"))
            await scope.ServiceProvider.GetRequiredService<CurrentTenant>().Tenant.PutAsync("key", "of b");
        Assert.Equal("of b", (await b.GetAsync("key"))?.Text);
        foreach (var name in new[] { "", "default", "a/b" })
            Assert.Throws<UnknownTenantException>(() => _host.Services.CreateTenantScope(name));
    }

    [ApiFact]
    public async Task A_missing_customer_reaches_no_tenant()
    {
        foreach (var name in new[] { null, "", "default", "a/b", new string('a', 65) })
            Assert.Throws<UnknownTenantException>(() => Resolve(name));
        await Assert.ThrowsAsync<UnknownTenantException>(async () => await Resolve("Default").Tenant.PutAsync("key", ""));
        Assert.Null(await _cluster.Api().Tenant.GetAsync("key"));
    }

    [Fact]
    public async Task A_handler_whose_scope_has_no_tenant_uses_up_its_attempts()
    {
        var queue = _cluster.Tenant.Queue("jobs", new QueueOptions { MaxAttempts = 2 });
        await queue.EnqueueAsync("nightly");
        using var stop = new CancellationTokenSource();
        var workers = queue.ProcessAsync((_, _) => Task.FromResult(Resolve(null)), cancellationToken: stop.Token);
        await Wait.UntilAsync(async () => await queue.DeadLetters.CountAsync() == 1);
        await stop.CancelAsync();
        await workers;
    }

    [ApiFact]
    public void A_singleton_cannot_keep_the_tenant_of_a_customer()
    {
        _customer = "a";
        var refusal = Assert.Throws<InvalidOperationException>(_host.Services.GetRequiredService<CurrentTenant>);
        Assert.StartsWith("CurrentTenant needs a scope", refusal.Message, StringComparison.Ordinal);
    }

    private CurrentTenant Resolve(string? customer)
    {
        _customer = customer;
        using var scope = _host.Services.CreateScope();
        return scope.ServiceProvider.GetRequiredService<CurrentTenant>();
    }
}
