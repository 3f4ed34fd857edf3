using System.Net;
using System.Security.Claims;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Connections;
using Microsoft.AspNetCore.Identity;
using Microsoft.AspNetCore.SignalR;
using Microsoft.Extensions.DependencyInjection;
using RaftKv.AspNetCore;
using RaftKv.AspNetCore.Hubs;
using RaftKv.Hosting;
using RaftKv.Identity;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;
using static RaftKv.Tests.Unit.Web.TestUser;

namespace RaftKv.Tests.Unit.Web;

/// <summary>Connections of users that are stored in their customers' tenants. Each customer has a user with the id "ada".</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class HubLoginTests
{
    private const int Close = 7;

    [Theory]
    [InlineData(false, HttpTransportType.WebSockets)]
    [InlineData(true, HttpTransportType.WebSockets)]
    [InlineData(true, HttpTransportType.ServerSentEvents)]
    public async Task A_connection_loses_its_tenant_to_the_restore_of_a_namesake(bool isSilent, HttpTransportType transport)
    {
        await using var cluster = await PatientCluster.StartAsync();
        await using var app = await StartAsync(cluster, isSilent ? TimeSpan.FromMilliseconds(20) : Timeout.InfiniteTimeSpan);
        var node = cluster.Nodes[0].Node;
        await AddCustomerAsync(app, "acme", "of the former customer");
        using var backup = new MemoryStream();
        await node.BackupAsync(backup, new() { Tenants = ["acme"] });
        await node.Tenants.DropAsync("acme");
        await AddCustomerAsync(app, "acme", "own");
        using var socket = await ConnectAsync(app, "acme", transport);
        Assert.Equal("own", await socket.InvokeAsync(nameof(Notes.Read)));

        backup.Position = 0;
        await node.RestoreAsync(backup, new() { Tenants = ["acme"], Replace = true });
        if (!isSilent)
            await socket.SendCallAsync(nameof(Notes.Read));
        await AssertClosedWithoutResultAsync(socket);
    }

    [Fact]
    public async Task A_connection_outlasts_a_rollback_and_a_new_stamp_but_not_its_user()
    {
        await using var cluster = await PatientCluster.StartAsync();
        await using var app = await StartAsync(cluster, Timeout.InfiniteTimeSpan);
        await AddCustomerAsync(app, "acme", "own");
        await AddCustomerAsync(app, "other", "other");
        using var socket = await ConnectAsync(app, "acme", HttpTransportType.WebSockets);
        using var neighbour = await ConnectAsync(app, "other", HttpTransportType.WebSockets);
        using var backup = new MemoryStream();
        await cluster.Nodes[0].Node.BackupAsync(backup, new() { Tenants = ["acme"] });
        backup.Position = 0;
        await cluster.Nodes[0].Node.RestoreAsync(backup, new() { Tenants = ["acme"], Replace = true });
        await using var scope = app.Services.CreateTenantScope("acme");
        var users = scope.ServiceProvider.GetRequiredService<UserManager<TestUser>>();
        var ada = (await users.FindByIdAsync("ada"))!;
        await Succeeds(users.UpdateSecurityStampAsync(ada));
        Assert.Equal("own", await socket.InvokeAsync(nameof(Notes.Read)));

        await Succeeds(users.DeleteAsync(ada));
        await socket.SendCallAsync(nameof(Notes.Read));
        await AssertClosedWithoutResultAsync(socket);
        Assert.Equal("other", await neighbour.InvokeAsync(nameof(Notes.Read)));
        using var late = await ConnectAsync(app, "acme", HttpTransportType.WebSockets);
        await AssertClosedWithoutResultAsync(late);
    }

    /// <summary>With long polling, a second poll can bring another user before the handshake, while the resolver sees the first address.</summary>
    [Fact]
    public async Task The_login_of_one_customer_gets_no_connection_with_the_tenant_of_another()
    {
        await using var cluster = await PatientCluster.StartAsync();
        await using var app = await StartAsync(cluster, Timeout.InfiniteTimeSpan);
        await AddCustomerAsync(app, "acme", "own");
        await AddCustomerAsync(app, "other", "other");
        var logins = app.Services.GetRequiredService<Dictionary<string, ClaimsPrincipal>>();
        logins["acme"] = logins["other"];
        using var socket = await ConnectAsync(app, "acme", HttpTransportType.WebSockets);
        await AssertClosedWithoutResultAsync(socket);
    }

    [Fact]
    public async Task A_connection_and_its_calls_wait_for_the_quota_of_their_tenant()
    {
        await using var cluster = await PatientCluster.StartAsync();
        await using var app = await StartAsync(cluster, Timeout.InfiniteTimeSpan);
        await AddCustomerAsync(app, "acme", "own");
        var tenants = cluster.Nodes[0].Node.Tenants;
        await tenants.AlterAsync("acme", settings => settings with { MaxOperationsPerSecond = 4 });
        var tenant = tenants.Open("acme");
        await Wait.UntilAsync(async () => await Record.ExceptionAsync(() => tenant.GetAsync("note").AsTask()) is QuotaExceededException);
        using var socket = await ConnectAsync(app, "acme", HttpTransportType.WebSockets);
        for (var i = 0; i < 6; i++)
            Assert.Equal("hello", await socket.InvokeAsync(nameof(Notes.Greet)));
    }

    [Fact]
    public async Task A_connection_whose_resolver_has_failed_gets_no_tenant_later()
    {
        await using var cluster = await PatientCluster.StartAsync();
        var calls = 0;
        await using var app = await StartAsync(cluster, Timeout.InfiniteTimeSpan, _ => calls++ == 0 ? throw new IOException("no list") : "acme");
        await AddCustomerAsync(app, "acme", "own");
        using var socket = await ConnectAsync(app, "acme", HttpTransportType.WebSockets);
        await AssertClosedWithoutResultAsync(socket);
    }

    private static async Task AssertClosedWithoutResultAsync(HubSocket socket)
    {
        while (await socket.ReadAsync() is var message && (int?)message["type"] != Close)
            Assert.Null(message["result"]);
    }

    private static async Task AddCustomerAsync(WebApplication app, string name, string note)
    {
        await (await app.Services.GetRequiredService<RaftKvNode>().Tenants.CreateAsync(name)).PutAsync("note", note);
        await using var scope = app.Services.CreateTenantScope(name);
        var ada = new TestUser { Id = "ada", UserName = "ada" };
        await Succeeds(scope.ServiceProvider.GetRequiredService<UserManager<TestUser>>().CreateAsync(ada));
        app.Services.GetRequiredService<Dictionary<string, ClaimsPrincipal>>()[name] =
            await scope.ServiceProvider.GetRequiredService<IUserClaimsPrincipalFactory<TestUser>>().CreateAsync(ada);
    }

    private static async Task<WebApplication> StartAsync(TestCluster cluster, TimeSpan interval, Func<IServiceProvider, string?>? resolve = null)
    {
        var (builder, logins) = (WebApplication.CreateEmptyBuilder(new()), new Dictionary<string, ClaimsPrincipal>());
        builder.WebHost.UseKestrelCore().ConfigureKestrel(kestrel => kestrel.Listen(IPAddress.Loopback, 0));
        builder.Services.AddRoutingCore().AddRaftKv(cluster.Nodes[0]).AddSingleton(logins)
            .AddTenantResolver(resolve ?? (services => services.GetRequiredService<IHttpContextAccessor>().HttpContext?.Request.Query["customer"]))
            .AddSingleton(services =>
                new ConnectionLogins(services.GetRequiredService<ConnectionTenants>(), services.GetService<ILoginCheck>()) { Interval = interval });
        AddIdentity(builder.Services).AddRaftKvTenantStores(Json);
        builder.Services.AddSignalR(o => (o.HandshakeTimeout, o.ClientTimeoutInterval) = (Wait.Patience, Wait.Patience)).AddRaftKv()
            .AddHubOptions<Notes>(o => o.EnableDetailedErrors = true);
        var app = builder.Build();
        app.Use((http, next) =>
        {
            http.User = logins.GetValueOrDefault(http.Request.Query["customer"].ToString()) ?? http.User;
            return next(http);
        });
        app.MapHub<Notes>("/notes");
        await app.StartAsync();
        return app;
    }

    private static async Task<HubSocket> ConnectAsync(WebApplication app, string customer, HttpTransportType transport)
    {
        var socket = new HubSocket($"{app.Urls.Single()}/notes", transport) { Customer = customer };
        await socket.ConnectAsync();
        return socket;
    }

    public sealed class Notes(CurrentTenant customer) : Hub
    {
        public async Task<string?> Read() => (await customer.Tenant.GetAsync("note"))?.Text;

        public string Greet() => "hello";
    }
}
