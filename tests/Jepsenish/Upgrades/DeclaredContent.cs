using System.Runtime.CompilerServices;
using System.Security.Claims;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using Microsoft.AspNetCore.Identity;
using Microsoft.Extensions.DependencyInjection;
using RaftKv.Hosting;
using RaftKv.Hosting.Indexes;
using RaftKv.Hosting.Watches;
using RaftKv.Identity;
using RaftKv.Tests.Jepsenish.Nemesis;
using Xunit;

namespace RaftKv.Tests.Jepsenish.Upgrades;

/// <summary>
/// The part of <see cref="ServiceContent"/> from level 6 on: a declared set with the backlog of a subscription, a paused queue, users and roles,
/// and changes for the file <c>history</c>.
/// </summary>
/// <remarks>The public methods are not inlined, because their callers also run with the assemblies of earlier releases.</remarks>
internal static class DeclaredContent
{
    private const string Prefix = "ticket/", Subscription = "search", Password = "Correct-horse-1", Watched = "watched/", PositionKey = "position";

    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(60);

    /// <summary>Titles of the tickets that the subscription has delivered, and of those that the set has in the end.</summary>
    private static readonly string[] Delivered = ["1 kept", "2 old", "3 deleted"], Present = ["1 kept", "2 changed", "4 expiring"];

    /// <summary>Adds the stores of Identity.</summary>
    [MethodImpl(MethodImplOptions.NoInlining)]
    public static void Register(IServiceCollection services) =>
        services.AddIdentityCore<RaftKvUser>().AddRoles<RaftKvRole>().AddRaftKvStores(TypeOf<RaftKvUser>());

    [MethodImpl(MethodImplOptions.NoInlining)]
    public static async Task WriteAsync(IServiceProvider services, string[] tenants)
    {
        var node = services.GetRequiredService<RaftKvNode>();
        await WriteUsersAsync(services);
        using (Declare(node, tenants))
        {
            foreach (var name in tenants)
            {
                await WriteTicketsAsync(node, name);
                var paused = node.Tenants.Open(name).Queue("paused");
                await paused.EnqueueAsync("waiting");
                await paused.PauseAsync();
            }
        }

        await WriteChangesAsync(node.DefaultTenant);
    }

    /// <summary>Reads the content, and then changes it.</summary>
    /// <param name="services">Services with <see cref="Register"/>.</param>
    /// <param name="tenants">Tenants that have the content.</param>
    /// <param name="isCopy">True after a restore or an import, which give the keys new revisions and make a subscription send all records.</param>
    [MethodImpl(MethodImplOptions.NoInlining)]
    public static async Task CheckAsync(IServiceProvider services, string[] tenants, bool isCopy)
    {
        var node = services.GetRequiredService<RaftKvNode>();
        // Without the declaration, nothing would build a missing index.
        foreach (var name in tenants)
            await CheckLookupsAsync(TicketsOf(node, name));
        using var declaration = Declare(node, tenants);
        foreach (var name in tenants)
            await CheckLookupsAsync(TicketsOf(node, name));
        await CheckUsersAsync(services);
        if (!isCopy)
            await CheckNothingIsRebuiltAsync(node.DefaultTenant);
        await CheckLoginAsync(services);
        foreach (var name in tenants)
        {
            await CheckBacklogAsync(node, name, isCopy);
            await Assert.ThrowsAsync<DuplicateValueException>(async () => await TicketsOf(node, name).PutAsync("twin", new Ticket("kept", [])));
            await CheckPauseAsync(node.Tenants.Open(name));
        }
    }

    /// <summary>Continues a watch from the position that <see cref="WriteAsync"/> has stored.</summary>
    /// <exception cref="HistoryCompactedException">The node does not have these changes.</exception>
    [MethodImpl(MethodImplOptions.NoInlining)]
    public static async Task CheckChangesAsync(Tenant tenant)
    {
        var changes = tenant.WatchAsync(Watched, new() { From = (await tenant.GetAsync(PositionKey))?.Text }).SelectMany(batch => batch.Changes);
        Assert.Equal([(ChangeType.Put, "watched/a", "first"), (ChangeType.Put, "watched/a", "second"), (ChangeType.Deleted, "watched/a", null)],
            await changes.Take(3).Select(change => (change.Type, change.Name, change.Entry?.Text)).ToListAsync());
    }

    private static async Task WriteChangesAsync(Tenant tenant)
    {
        await tenant.PutAsync(PositionKey, (await tenant.WatchAsync(Watched).FirstAsync()).Position);
        await tenant.PutAsync("watched/a", "first");
        await tenant.PutAsync("watched/a", "second");
        await tenant.DeleteAsync("watched/a");
    }

    private static async Task WriteTicketsAsync(RaftKvNode node, string tenant)
    {
        var tickets = TicketsOf(node, tenant);
        await tickets.PutAsync("1", new Ticket("kept", ["red", "blue"]));
        await tickets.PutAsync("2", new Ticket("old", ["blue"]));
        await tickets.PutAsync("3", new Ticket("deleted", ["red"]));
        await DeliverAsync(node, tenant, [], Delivered);
        await tickets.PutAsync("2", new Ticket("changed", ["red"]));
        await tickets.DeleteAsync("3");
        await tickets.PutAsync("4", new Ticket("expiring", ["blue"]), new() { ExpiresAfter = TimeSpan.FromDays(20_000) });
        await CheckLookupsAsync(tickets);
        Assert.Equal(3, Assert.Single(await tickets.ListSubscriptionsAsync()).Backlog);
    }

    private static async Task CheckLookupsAsync(RecordSet<Ticket> tickets)
    {
        Assert.Equal("2", (await tickets.FindAsync("title", "CHANGED"))?.Key);
        Assert.Equal(["1", "2"], await tickets.ScanAsync("labels", IndexRange.Of("red")).Select(entry => entry.Key).ToListAsync());
        Assert.Equal(2, await tickets.CountAsync("labels", IndexRange.Of("blue")));
        Assert.True(await tickets.VerifyIndexesAsync() is { IsConsistent: true, Records: 3 });
    }

    /// <summary>A declaration that did not recognize its stored indexes would write them again, and all lookups would still succeed.</summary>
    private static async Task CheckNothingIsRebuiltAsync(Tenant tenant)
    {
        var written = (await tenant.GetAsync(PositionKey))?.Revision;
        var keys = await tenant.ScanAsync("~index/").ToListAsync();
        Assert.NotEmpty(keys);
        Assert.Equal([], keys.Where(key => !(key.Entry.Revision < written)).Select(key => key.Name));
    }

    private static async Task CheckBacklogAsync(RaftKvNode node, string tenant, bool isCopy)
    {
        if (!isCopy)
            Assert.True(await TicketsOf(node, tenant).ListSubscriptionsAsync() is [{ Name: Subscription, Backlog: 3, IsResending: false }]);
        var keys = await DeliverAsync(node, tenant, Delivered, Present);
        if (!isCopy)
            Assert.Equal(["2", "3", "4"], keys);
    }

    /// <summary>Subscribes until a receiver that begins with some tickets has the expected ones. Returns the keys that it was sent.</summary>
    private static async Task<SortedSet<string>> DeliverAsync(RaftKvNode node, string tenant, string[] before, string[] expected)
    {
        var copy = before.Select(line => line.Split(' ')).ToDictionary(words => words[0], words => (Title: words[1], Version: 0L));
        var keys = new SortedSet<string>(StringComparer.Ordinal);
        using var end = new CancellationTokenSource();
        var subscriber = node.Tenants.SubscribeAsync(Subscription, Prefix, TypeOf<Ticket>(), (batch, _) =>
        {
            lock (copy)
            {
                keys.UnionWith([.. batch.Records.Select(record => record.Key), .. batch.DeletedKeys]);
                foreach (var record in batch.Records)
                    copy[record.Key] = (record.Value.Title, batch.Version);
                foreach (var key in copy.Keys.Where(key => batch.DeletedKeys.Contains(key) || copy[key].Version < batch.DropBelowVersion).ToList())
                    copy.Remove(key);
            }

            return Task.CompletedTask;
        }, new() { TenantFilter = tenant.Equals }, end.Token);
        var isDone = await RealTime.Until(async () => ReadCopy().SequenceEqual(expected)
            && await TicketsOf(node, tenant).ListSubscriptionsAsync() is [{ Backlog: 0, IsResending: false }], Patience / 2);
        await end.CancelAsync();
        await subscriber.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        Assert.Equal(expected, ReadCopy());
        Assert.True(isDone, "the subscription keeps a backlog");
        return keys;

        List<string> ReadCopy()
        {
            lock (copy)
                return [.. copy.Select(ticket => $"{ticket.Key} {ticket.Value.Title}").Order(StringComparer.Ordinal)];
        }
    }

    private static async Task CheckPauseAsync(Tenant tenant)
    {
        var paused = tenant.Queue("paused");
        Assert.True(await paused.IsPausedAsync());
        Assert.Null(await paused.TryDequeueAsync());
        await paused.ResumeAsync();
        await using var message = await paused.DequeueAsync();
        Assert.Equal(("waiting", 1), (message.Value, message.Attempt));
    }

    private static async Task WriteUsersAsync(IServiceProvider services)
    {
        await using var scope = services.CreateAsyncScope();
        var (users, roles) = ManagersOf(scope);
        var (ada, admins) = (new RaftKvUser { UserName = "Ada", Email = "ada@example.com" }, new RaftKvRole { Name = "Admins" });
        IdentityResult[] results =
        [
            await roles.CreateAsync(admins), await roles.AddClaimAsync(admins, new Claim("may", "delete")),
            await users.CreateAsync(ada, Password), await users.AddToRoleAsync(ada, "Admins"),
            await users.AddClaimAsync(ada, new Claim("team", "engines")), await users.AddLoginAsync(ada, new("forge", "ada-1815", "Forge")),
            await users.SetAuthenticationTokenAsync(ada, "forge", "refresh", "token"),
            await users.AddOrUpdatePasskeyAsync(ada, new([1, 2], [3, 4], DateTimeOffset.UnixEpoch, 5, ["usb"], true, false, false, [6], [7])),
            await users.CreateAsync(new RaftKvUser { UserName = "Bob" }),
        ];
        Assert.All(results, result => Assert.True(result.Succeeded, $"{result}"));
    }

    private static async Task CheckUsersAsync(IServiceProvider services)
    {
        await using var scope = services.CreateAsyncScope();
        var (users, roles) = ManagersOf(scope);
        var ada = Assert.IsType<RaftKvUser>(await users.FindByNameAsync("ADA"));
        RaftKvUser?[] found =
        [
            await users.FindByEmailAsync("Ada@example.com"), await users.FindByLoginAsync("forge", "ada-1815"),
            await users.FindByPasskeyIdAsync([1, 2]), Assert.Single(await users.GetUsersInRoleAsync("Admins")),
            Assert.Single(await users.GetUsersForClaimAsync(new Claim("team", "engines"))),
        ];
        Assert.All(found, user => Assert.Equal(ada.Id, user?.Id));
        Assert.Equal(["Admins"], await users.GetRolesAsync(ada));
        Assert.Equal("token", await users.GetAuthenticationTokenAsync(ada, "forge", "refresh"));
        Assert.Equal([3, 4], Assert.Single(await users.GetPasskeysAsync(ada)).PublicKey);
        Assert.Equal("delete", Assert.Single(await roles.GetClaimsAsync((await roles.FindByNameAsync("admins"))!)).Value);
    }

    /// <summary>A later framework writes the user when it checks the password, to strengthen its hash.</summary>
    private static async Task CheckLoginAsync(IServiceProvider services)
    {
        await using var scope = services.CreateAsyncScope();
        var (users, _) = ManagersOf(scope);
        var ada = (await users.FindByNameAsync("Ada"))!;
        Assert.True(await users.CheckPasswordAsync(ada, Password));
        Assert.False((await users.SetUserNameAsync(ada, "bob")).Succeeded);
        Assert.True((await users.SetUserNameAsync((await users.FindByNameAsync("Bob"))!, "Robert")).Succeeded);
    }

    private static (UserManager<RaftKvUser> Users, RoleManager<RaftKvRole> Roles) ManagersOf(AsyncServiceScope scope) =>
        (scope.ServiceProvider.GetRequiredService<UserManager<RaftKvUser>>(), scope.ServiceProvider.GetRequiredService<RoleManager<RaftKvRole>>());

    private static IDisposable Declare(RaftKvNode node, string[] tenants) => node.Tenants.DeclareRecords(Prefix, TypeOf<Ticket>(), set => set
        .Index("title", new IndexOptions { Unique = true, IgnoreCase = true }, ticket => ticket.Title)
        .Index("labels", ticket => ticket.Labels)
        .ForTenants(name => tenants.Contains(name)));

    private static RecordSet<Ticket> TicketsOf(RaftKvNode node, string tenant) => node.Tenants.Open(tenant).Records(Prefix, TypeOf<Ticket>());

    private static JsonTypeInfo<T> TypeOf<T>() => JsonSerializerOptions.Web.GetTypeInfo<T>();

    private sealed record Ticket(string Title, string[] Labels);
}
