using System.Net.Sockets;
using System.Text;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using RaftKv.Consensus.Groups;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Hosting;
using RaftKv.Hosting.Locks;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Watches;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting.Identity;

/// <summary>
/// Holds everything that a caller can keep against every event that uses names and numbers again. A caller gets the thing, the event happens,
/// and a second caller takes the same steps, which would give it the same numbers. Then the first caller uses its thing.
/// </summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class KeptThingsTests
{
    private static readonly TimeSpan Hour = TimeSpan.FromHours(1);

    /// <summary>The events through which each thing keeps its meaning. After all others it is refused. See docs/inside/identity.md.</summary>
    private static readonly Dictionary<string, (Func<Installation, Task<Use>> Get, Reuse[] Outlasts)> Things = new()
    {
        ["session"] = (SessionAsync, [Reuse.Rollback, Reuse.NewTenant]),
        ["cached route"] = (RouteAsync, [Reuse.Rollback, Reuse.NewTenant]),
        ["cached settings"] = (SettingsAsync, [Reuse.Rollback, Reuse.NewTenant]),
        ["request id of a node"] = (site => RequestIdAsync(site, site.Tenant), [Reuse.Rollback, Reuse.NewTenant]),
        ["request id of a client"] = (site => RequestIdAsync(site, site.Connect().Tenant), [Reuse.Rollback, Reuse.NewTenant]),
        [nameof(CurrentTenant)] = (CurrentTenantAsync, [Reuse.Rollback]),
        ["receipt"] = (ReceiptAsync, [Reuse.Rollback]),
        ["access token"] = (AccessTokenAsync, [Reuse.Rollback]),
        ["cursor"] = (CursorAsync, [Reuse.Rollback]),
        ["revision"] = (RevisionAsync, []),
        ["fencing token"] = (FencingTokenAsync, []),
        ["held lock"] = (HeldLockAsync, []),
        ["lease"] = (LeaseAsync, []),
        ["position of a watch"] = (PositionAsync, []),
        ["delivery"] = (DeliveryAsync, []),
        ["message id"] = (MessageIdAsync, []),
    };

    /// <summary>Uses a kept thing. Returns false if it is refused.</summary>
    private delegate Task<bool> Use();

    public static TheoryData<string, Reuse, string> Cases()
    {
        var cases = new TheoryData<string, Reuse, string>();
        foreach (var (thing, reuse) in Things.Keys.SelectMany(thing => Enum.GetValues<Reuse>().Select(reuse => (thing, reuse))))
        {
            cases.Add(thing, reuse, "shop");
            // The default tenant cannot be dropped, and no resolver leads to it.
            if (reuse != Reuse.NewTenant && thing != nameof(CurrentTenant))
                cases.Add(thing, reuse, "default");
        }

        return cases;
    }

    [Theory]
    [MemberData(nameof(Cases))]
    public async Task A_kept_thing_keeps_its_meaning_or_is_refused(string thing, Reuse reuse, string tenant)
    {
        var (get, outlasts) = Things[thing];
        await using var site = await Installation.StartAsync(tenant);
        var old = await get(site);
        await site.UndergoAsync(reuse);
        var namesake = await get(site);
        Assert.Equal(outlasts.Contains(reuse), await old());
        Assert.True(await namesake(), "the second caller's thing does not work");
    }

    private static async Task<Use> SessionAsync(Installation site)
    {
        var (client, key) = (site.Connect(), site.Era);
        // The second session has a result for the next number of the first.
        for (var i = 0; i < (site.Era == "old" ? 1 : 3); i++)
            await client.Tenant.PutAsync("k", "");
        return () => UnlessAsync<UnavailableException>(async () =>
        {
            await client.Tenant.PutAsync(key, "paid");
            Assert.NotNull(await site.Tenant.GetAsync(key));
        });
    }

    private static async Task<Use> RouteAsync(Installation site)
    {
        var client = site.Connect();
        await site.Tenant.PutAsync("era", site.Era);
        await client.Tenant.GetAsync("era");
        return () => UnlessAsync<UnavailableException>(async () => Assert.Equal("new", (await client.Tenant.GetAsync("era"))?.Text));
    }

    private static async Task<Use> SettingsAsync(Installation site)
    {
        var (client, era) = (site.Connect(), site.Era);
        await site.Tenant.PutAsync($"settings:{era}", "set");
        var settings = (await site.StartHostAsync(builder =>
        {
            builder.Configuration.AddRaftKv("settings:", site.Name);
            builder.Services.AddRaftKvClient(client);
        })).GetRequiredService<IConfiguration>();
        await Wait.UntilAsync(() => settings[era] is not null);
        return async () =>
        {
            await Wait.UntilAsync(() => settings["new"] is not null || client.Executor.Describe().IsReplaced);
            Assert.NotEqual(settings["old"], settings["new"]);
            return settings["new"] is not null;
        };
    }

    private static async Task<Use> RequestIdAsync(Installation site, Tenant writer)
    {
        var put = writer.Client.Rent<RequestId>("k"u8.ToArray(), OperationKind.Write, null);
        PutCommand.Encode(put.Command, "k"u8, "v"u8);
        var id = await writer.Client.RunAsync(put, static done => done.Request, default);
        var committed = new Outcome(OutcomeKind.Committed, (await writer.GetAsync("k"))!.Value.Revision, true);
        return async () =>
        {
            var outcome = await site.Tenant.GetOutcomeAsync(id);
            Assert.True(outcome == committed || outcome.Kind == OutcomeKind.Unknown, $"{outcome} belongs to another write");
            return outcome == committed;
        };
    }

    private static async Task<Use> CurrentTenantAsync(Installation site)
    {
        var services = await site.StartHostAsync(
            builder => builder.Services.AddTenantResolver(_ => site.Name).AddRaftKvClient(site.ConnectAsOperator()));
        using var request = services.CreateScope();
        var (tenant, key) = (request.ServiceProvider.GetRequiredService<CurrentTenant>().Tenant, site.Era);
        await tenant.GetAsync(key);
        return async () =>
        {
            var isWritten = await UnlessAsync<UnavailableException>(() => tenant.PutAsync(key, "").AsTask());
            Assert.Equal(isWritten, await site.Tenant.GetAsync(key) is not null);
            return isWritten;
        };
    }

    private static async Task<Use> ReceiptAsync(Installation site)
    {
        await site.Node.Tenants.Parts.Receipts.LoadKeyAsync();
        var receipt = site.Node.Tenants.Parts.Receipts.Sign(await FindIdAsync(), new RequestId(1, 7, 9))!;
        return async () => await site.Node.Tenants.Parts.Receipts.IsValidAsync(await FindIdAsync(), receipt, default);

        async Task<uint> FindIdAsync()
        {
            var tenant = site.Tenant;
            await tenant.GetAsync("k");
            return tenant.Client.Keys.Layout!.Tenant;
        }
    }

    private static async Task<Use> AccessTokenAsync(Installation site)
    {
        var token = await site.Node.Tenants.CreateTokenAsync(site.Name);
        return () => UnlessAsync<ClientAccessException>(() => site.Connect(token).Tenant.GetAsync("k").AsTask());
    }

    private static async Task<Use> CursorAsync(Installation site)
    {
        await site.Tenant.PutAsync("a", "");
        await site.Tenant.PutAsync("b", "");
        var cursor = (await ScanAsync("0"))[2];
        return async () =>
        {
            var reply = await ScanAsync(cursor);
            Assert.True(reply[0].Contains("cursor", StringComparison.Ordinal) || reply is [.., "b"], string.Join(' ', reply));
            return reply.Length > 1;
        };

        async Task<string[]> ScanAsync(string from)
        {
            using var redis = new TcpClient("127.0.0.1", await site.FindRedisPortAsync());
            var token = await site.Node.Tenants.CreateTokenAsync(site.Name);
            await redis.GetStream().WriteAsync(Encoding.ASCII.GetBytes($"AUTH {site.Name} {token}\r\nSCAN {from} COUNT 1\r\nQUIT\r\n"));
            using var replies = new StreamReader(redis.GetStream());
            return (await replies.ReadToEndAsync()).Split("\r\n")[1..^2];
        }
    }

    private static async Task<Use> RevisionAsync(Installation site)
    {
        var revision = (await site.Tenant.PutAsync("k", "")).Revision;
        return async () =>
        {
            await site.Tenant.CompareAndDeleteAsync("k", revision);
            return await site.Tenant.GetAsync("k") is null;
        };
    }

    private static async Task<Use> FencingTokenAsync(Installation site)
    {
        var token = await AcquireAsync();
        return async () =>
        {
            Assert.True(await AcquireAsync() >= token, "another system would refuse the present holder");
            return await UnlessAsync<StaleFencingTokenException>(() => site.Tenant.PutAsync("k", "", new() { Lock = new("job", token) }).AsTask());
        };

        async Task<ulong> AcquireAsync() => (await site.Tenant.AcquireLockAsync("job", "worker", new() { TimeToLive = Hour })).FencingToken;
    }

    private static async Task<Use> HeldLockAsync(Installation site)
    {
        var held = await site.Connect().Tenant.LockAsync("job");
        return async () =>
        {
            await held.DisposeAsync();
            return !await site.Tenant.ListLocksAsync("job").AnyAsync();
        };
    }

    private static async Task<Use> LeaseAsync(Installation site)
    {
        LockToken lease = await site.Tenant.CreateLeaseAsync(Hour);
        return () => site.Tenant.KeepLeaseAsync(lease, Hour);
    }

    private static async Task<Use> PositionAsync(Installation site)
    {
        var position = (await site.Tenant.WatchAsync("k").FirstAsync()).Position;
        await site.Tenant.PutAsync("k", site.Era);
        return async () =>
        {
            var failure = await Record.ExceptionAsync(
                () => site.Tenant.WatchAsync("k", new() { From = position }).FirstAsync(batch => batch.Changes.Count > 0).AsTask());
            Assert.True(failure is null or HistoryCompactedException or ArgumentException, $"{failure}");
            return failure is null;
        };
    }

    private static async Task<Use> DeliveryAsync(Installation site)
    {
        var message = await site.Connect().Tenant.Queue("work").DequeueAsync();
        return async () =>
        {
            var isCompleted = false;
            await UnlessAsync<RaftKvException>(async () => isCompleted = await message.CompleteAsync());
            Assert.Equal(isCompleted ? 0 : 1, await site.Tenant.Queue("work").CountAsync());
            return isCompleted;
        };
    }

    private static async Task<Use> MessageIdAsync(Installation site)
    {
        await site.Tenant.Queue("work").EnqueueAsync(site.Era);
        var id = (await site.Tenant.Queue("work").PeekAsync().SingleAsync(message => message.Value == site.Era)).Id;
        return () => site.Tenant.Queue("work").RemoveAsync(id);
    }

    /// <summary>Returns false if the call throws the refusal.</summary>
    private static async Task<bool> UnlessAsync<TRefusal>(Func<Task> call)
        where TRefusal : Exception
    {
        try
        {
            await call();
            return true;
        }
        catch (TRefusal)
        {
            return false;
        }
    }
}
