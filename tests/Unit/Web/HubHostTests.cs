using System.Diagnostics.CodeAnalysis;
using System.Net;
using System.Reflection;
using System.Security.Claims;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Connections;
using Microsoft.AspNetCore.SignalR;
using Microsoft.Extensions.DependencyInjection;
using RaftKv.AspNetCore;
using RaftKv.AspNetCore.Hubs;
using RaftKv.Hosting;
using RaftKv.Hosting.Tenants;
using RaftKv.Redis;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using StackExchange.Redis;
using Xunit;

namespace RaftKv.Tests.Unit.Web;

/// <summary>Hubs in web applications, with real sockets on free loopback ports.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class HubHostTests
{
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_hub_gets_the_tenant_of_its_connection_over_each_transport(bool hasBackplane)
    {
        await using var cluster = await PatientCluster.StartAsync();
        foreach (var name in new[] { "a", "b" })
            await (await cluster.Nodes[0].Node.Tenants.CreateAsync(name)).PutAsync("price", $"price of {name}");
        await using var app = await StartAsync(services => services.AddRaftKv(cluster.Nodes[0]), hasBackplane);
        foreach (var transport in new[] { HttpTransportType.WebSockets, HttpTransportType.ServerSentEvents, HttpTransportType.LongPolling })
        {
            using var first = await ConnectAsync(app, "prices", "a", transport);
            using var second = await ConnectAsync(app, "prices", "b", transport);
            Assert.Equal("price of a", await first.InvokeAsync(nameof(Prices.Read)));
            Assert.Equal("price of b", await second.InvokeAsync(nameof(Prices.Read)));

            first.Customer = "b";
            for (var i = 0; i < 2; i++)
                Assert.Equal("price of a", await first.InvokeAsync(nameof(Prices.Read)));
        }
    }

    [Theory]
    [InlineData("", HttpTransportType.WebSockets)]
    [InlineData("", HttpTransportType.LongPolling)]
    [InlineData("default", HttpTransportType.LongPolling)]
    public async Task A_connection_without_a_customer_gets_no_tenant_and_can_use_a_hub_that_needs_none(string customer, HttpTransportType transport)
    {
        await using var cluster = await PatientCluster.StartAsync();
        await using var app = await StartAsync(services => services.AddRaftKv(cluster.Nodes[0]));
        using var socket = await ConnectAsync(app, "lobby", customer, transport);
        Assert.Equal("hello", await socket.InvokeAsync(nameof(Lobby.Greet)));
        Assert.Contains(nameof(UnknownTenantException), await socket.InvokeAsync(nameof(Lobby.Name)), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task The_drop_of_a_tenant_at_another_node_closes_only_its_connections(bool isClient)
    {
        await using var cluster = await PatientCluster.StartAsync(2);
        var tenants = cluster.Nodes[1].Node.Tenants;
        foreach (var name in new[] { "a", "b" })
            await (await tenants.CreateAsync(name)).PutAsync("price", name);
        await using var app = await StartAsync(
            services => _ = isClient ? services.AddRaftKvClient(cluster.CreateClient()) : services.AddRaftKv(cluster.Nodes[0]), !isClient);
        using var first = await ConnectAsync(app, "prices", "a", HttpTransportType.WebSockets);
        using var second = await ConnectAsync(app, "prices", "b", HttpTransportType.WebSockets);
        Assert.Equal("a", await first.InvokeAsync(nameof(Prices.Read)));
        await tenants.DropAsync("a");
        Assert.Equal(7, (int?)(await first.ReadAsync())["type"]);
        Assert.Equal("b", await second.InvokeAsync(nameof(Prices.Read)));
        using var late = await ConnectAsync(app, "lobby", "a", HttpTransportType.WebSockets);
        Assert.Equal(7, (int?)(await late.ReadAsync())["type"]);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_connection_outlasts_the_rollback_of_its_tenant_and_ends_when_that_gets_the_data_of_another(bool isClient)
    {
        await using var cluster = await PatientCluster.StartAsync(2);
        var node = cluster.Nodes[1].Node;
        var former = await CreateAsync("a", "former");
        await node.Tenants.DropAsync("a");
        var (own, other) = (await CreateAsync("a", "own"), await CreateAsync("b", "other"));
        await using var app = await StartAsync(
            services => _ = isClient ? services.AddRaftKvClient(cluster.CreateClient()) : services.AddRaftKv(cluster.Nodes[0]), !isClient);
        await RollBackAndTakeOverAsync("own", former, "a");
        await RollBackAndTakeOverAsync("former", own, "a");
        await RollBackAndTakeOverAsync("own", other, "b");
        await RollBackAndTakeOverAsync("other", own, "a");

        async Task<byte[]> CreateAsync(string name, string price)
        {
            await (await node.Tenants.CreateAsync(name)).PutAsync("price", price);
            return await BackupAsync(name);
        }

        async Task<byte[]> BackupAsync(string name)
        {
            using var stream = new MemoryStream();
            await node.BackupAsync(stream, new() { Tenants = [name] });
            return stream.ToArray();
        }

        async Task RollBackAndTakeOverAsync(string price, byte[] foreign, string source)
        {
            using var socket = await ConnectAsync(app, "prices", "a", HttpTransportType.WebSockets);
            Assert.Equal(price, await socket.InvokeAsync(nameof(Prices.Read)));
            await RestoreAsync(await BackupAsync("a"), "a");
            // The look-up of a further connection brings the present record to this instance.
            using var later = await ConnectAsync(app, "prices", "a", HttpTransportType.WebSockets);
            Assert.Equal((price, price), (await later.InvokeAsync(nameof(Prices.Read)), await socket.InvokeAsync(nameof(Prices.Read))));
            await RestoreAsync(foreign, source);
            Assert.Equal((7, 7), ((int?)(await socket.ReadAsync())["type"], (int?)(await later.ReadAsync())["type"]));
        }

        Task RestoreAsync(byte[] backup, string source) =>
            node.RestoreAsync(new MemoryStream(backup), new() { Tenants = [source], As = source == "a" ? null : "a", Replace = true });
    }

    [Fact]
    public async Task A_refresh_of_the_login_keeps_the_tenant_and_is_refused_for_another_customer()
    {
        await using var cluster = await PatientCluster.StartAsync();
        await cluster.Nodes[0].Node.Tenants.CreateAsync("a");
        await using var app = await StartAsync(services => services.AddRaftKv(cluster.Nodes[0]));
        using var socket = await ConnectAsync(app, "refreshed", "a", HttpTransportType.WebSockets);
        Assert.StartsWith("200", await socket.RefreshAsync(), StringComparison.Ordinal);
        Assert.Equal("refreshed at a", (string?)(await socket.ReadAsync())["target"]);
        socket.Customer = "b";
        Assert.StartsWith("403", await socket.RefreshAsync(), StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_connection_that_its_hub_refuses_does_not_stay_in_memory()
    {
        await using var cluster = await PatientCluster.StartAsync();
        await cluster.Nodes[0].Node.Tenants.CreateAsync("a");
        var users = new List<WeakReference>();
        await using var app = await StartAsync(services => services.AddRaftKv(cluster.Nodes[0]).AddSingleton(users));
        for (var i = 0; i < 10; i++)
        {
            using var socket = await ConnectAsync(app, "closed", "a", HttpTransportType.WebSockets);
            Assert.Equal(7, (int?)(await socket.ReadAsync())["type"]);
        }

        await Wait.UntilAsync(() =>
        {
            GC.Collect();
            return users.Count(user => user.IsAlive) < 5;
        });
    }

    [Fact]
    public async Task A_client_without_data_gets_tenants_but_cannot_start_the_backplane()
    {
        await using var cluster = await PatientCluster.StartAsync();
        var client = cluster.CreateClient();
        var refusal = await Assert.ThrowsAsync<InvalidOperationException>(() => StartAsync(services => services.AddRaftKvClient(client)));
        Assert.Contains("client without data", refusal.Message, StringComparison.Ordinal);

        await client.Tenants.CreateAsync("a");
        await using var app = await StartAsync(services => services.AddRaftKvClient(client), hasBackplane: false);
        using var socket = await ConnectAsync(app, "lobby", "a", HttpTransportType.LongPolling);
        Assert.Equal("a", await socket.InvokeAsync(nameof(Lobby.Name)));
    }

    [Fact]
    public async Task Hubs_and_Redis_clients_do_not_get_each_others_messages()
    {
        await using var cluster = await PatientCluster.StartAsync(2);
        await using var first = await StartAsync(services => services.AddRaftKv(cluster.Nodes[0]).AddRaftKvRedisPort("127.0.0.1:0"));
        await using var second = await StartAsync(services => services.AddRaftKv(cluster.Nodes[1]).AddRaftKvRedisPort("127.0.0.1:0"));
        await using var publisher = await ConnectRedisAsync(first);
        await using var listener = await ConnectRedisAsync(second);
        var heard = await listener.GetSubscriber().SubscribeAsync(RedisChannel.Pattern("*"));
        using var socket = await ConnectAsync(second, "lobby", "", HttpTransportType.WebSockets);
        await socket.InvokeAsync(nameof(Lobby.Greet));

        var hub = first.Services.GetRequiredService<IHubContext<Lobby>>();
        await hub.Clients.All.SendAsync("secret");
        Assert.Equal("secret", (string?)(await socket.ReadAsync())["target"]);
        var envelope = new Envelope(typeof(Lobby).ToString(), EnvelopeKind.SendToAll) { Payloads = [new("json", "{}\u001e"u8.ToArray())] };
        var forged = BackplaneFrame.EncodeBatch(cluster.Nodes[0].Number, 7, [envelope.Encode()]);
        await publisher.GetSubscriber().PublishAsync(RedisChannel.Literal(forged), forged);
        Assert.Equal(forged, (byte[]?)(await heard.ReadAsync().AsTask().WithPatience()).Message);
        await hub.Clients.All.SendAsync("end");
        Assert.Equal("end", (string?)(await socket.ReadAsync())["target"]);
        Assert.Empty(await cluster.Tenant.ScanAsync("").ToListAsync());
    }

    [Fact]
    public async Task A_browser_that_was_too_slow_may_reconnect()
    {
        await using var cluster = await PatientCluster.StartAsync();
        await using var app = await StartAsync(services => services.AddRaftKv(cluster.Nodes[0]));
        using var socket = await ConnectAsync(app, "lobby", "", HttpTransportType.LongPolling);
        await socket.InvokeAsync(nameof(Lobby.Greet));
        var (hub, text) = (app.Services.GetRequiredService<IHubContext<Lobby>>(), new string('x', 1 << 20));
        for (var i = 0; i < 12; i++)
            await hub.Clients.All.SendAsync("long", text);

        var message = await socket.ReadAsync();
        while (message["target"] is not null)
            message = await socket.ReadAsync();
        Assert.True((bool?)message["allowReconnect"]);
    }

    /// <summary>In a trimmed application, the container refuses a generic class that needs more of its type than the service does.</summary>
    [Theory]
    [InlineData(typeof(HubConnectionHandler<>), typeof(TenantConnectionHandler<>))]
    [InlineData(typeof(HubLifetimeManager<>), typeof(BackplaneLifetimeManager<>))]
    public void A_replaced_service_keeps_the_same_members_of_the_hub_as_that_of_SignalR(Type original, Type replacement) =>
        Assert.Single(new[] { original, replacement }
            .Select(type => type.GetGenericArguments()[0].GetCustomAttribute<DynamicallyAccessedMembersAttribute>()?.MemberTypes).Distinct());

    private static async Task<WebApplication> StartAsync(Action<IServiceCollection> addStore, bool hasBackplane = true)
    {
        var builder = WebApplication.CreateEmptyBuilder(new());
        builder.WebHost.UseKestrelCore().ConfigureKestrel(kestrel => kestrel.Listen(IPAddress.Loopback, 0));
        var signalR = builder.Services.AddRoutingCore()
            .AddSignalR(o => (o.HandshakeTimeout, o.ClientTimeoutInterval, o.EnableDetailedErrors) = (Wait.Patience, Wait.Patience, true));
        _ = hasBackplane ? signalR.AddRaftKv() : signalR.AddCurrentTenant();
        addStore(builder.Services.AddHttpContextAccessor().AddTenantResolver(services =>
            services.GetRequiredService<IHttpContextAccessor>().HttpContext?.User.FindFirstValue("customer")));
        var app = builder.Build();
        app.Use((http, next) =>
        {
            Claim[] claims = [new(ClaimTypes.NameIdentifier, "ada"), new("customer", http.Request.Query["customer"].ToString())];
            http.User = new(new ClaimsIdentity(claims, "test"));
            return next(http);
        });
        app.MapHub<Prices>("/prices");
        app.MapHub<Prices>("/refreshed", o => o.EnableAuthenticationRefresh = true);
        app.MapHub<Lobby>("/lobby");
        app.MapHub<Closed>("/closed");
        await app.StartAsync();
        return app;
    }

    private static async Task<HubSocket> ConnectAsync(WebApplication app, string hub, string customer, HttpTransportType transport)
    {
        var socket = new HubSocket($"{app.Urls.Single()}/{hub}", transport) { Customer = customer };
        await socket.ConnectAsync();
        return socket;
    }

    private static Task<ConnectionMultiplexer> ConnectRedisAsync(WebApplication app) =>
        ConnectionMultiplexer.ConnectAsync($"{app.Services.GetRequiredService<RaftKvRedisPort>().EndPoint},connectTimeout=60000,syncTimeout=60000");

    public sealed class Prices(CurrentTenant customer) : Hub
    {
        public async Task<string?> Read() => (await customer.Tenant.GetAsync("price"))?.Text;

        public override Task OnAuthenticationRefreshedAsync() => Clients.Caller.SendAsync($"refreshed at {customer.Name}");
    }

    public sealed class Closed(IServiceProvider services) : Hub
    {
        public override Task OnConnectedAsync()
        {
            services.GetRequiredService<List<WeakReference>>().Add(new(Context.User));
            throw new HubException("closed");
        }
    }

    public sealed class Lobby : Hub
    {
        public string Greet() => "hello";

        public string Name(CurrentTenant customer) => customer.Name;
    }
}
