using System.Globalization;
using System.Text;
using RaftKv.Hosting;
using RaftKv.Hosting.Commands;
using RaftKv.Hosting.Tenants;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Hosting;
using Xunit;
using TestCluster = RaftKv.Testing.TestCluster;

namespace RaftKv.Tests.Unit.Testing;

/// <summary>Custom commands on whole nodes, as an application registers and calls them.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class CustomCommandClusterTests
{
    private const string Reserve = "reserve-stock";

    [ApiFact]
    public async Task Callers_of_all_nodes_reserve_what_there_is_and_no_more()
    {
        await using var cluster = await TestCluster.StartAsync(3, Register);
        await cluster.Api().Tenant.PutAsync("stock", "20");
        var outcomes = await Task.WhenAll(Enumerable.Range(0, 30)
            .Select(i => cluster.Nodes[i % 3].Api().Tenant.ExecuteAsync(Reserve, ["stock", $"order:{i}"], "1").AsTask()));
        Assert.Equal(Enumerable.Range(0, 20), outcomes.Where(o => o.Succeeded).Select(o => int.Parse(o.Text, CultureInfo.InvariantCulture)).Order());
        Assert.All(outcomes.Where(o => !o.Succeeded), o => Assert.Equal("sold out", o.Refusal));
        Assert.Equal(20, await cluster.Api().Tenant.ScanAsync("order:").CountAsync());

        foreach (var node in cluster.Nodes)
            await node.KillAsync();
        await Task.WhenAll(cluster.Nodes.Select(n => n.RestartAsync()));
        Assert.Equal("0", (await cluster.Api().Tenant.GetAsync("stock"))?.Text);
        Assert.Equal("sold out", (await cluster.Api().Tenant.ExecuteAsync(Reserve, ["stock", "order"], "1")).Refusal);
    }

    [ApiFact]
    public async Task The_caller_learns_what_is_wrong_and_nothing_changes()
    {
        await using var cluster = await TestCluster.StartAsync(1, Register);
        var tenant = cluster.Api().Tenant;
        await tenant.PutAsync("stock", "5");
        var failed = await Assert.ThrowsAsync<CommandFailedException>(() => tenant.ExecuteAsync(Reserve, ["stock", "order"], "two").AsTask());
        Assert.Equal(nameof(FormatException), failed.ExceptionType);
        await tenant.PutAsync("text", "many");
        await Assert.ThrowsAsync<WrongValueException>(() => tenant.ExecuteAsync(Reserve, ["text", "order"], "1").AsTask());
        var unknown = await Assert.ThrowsAsync<ArgumentException>(async () => await tenant.ExecuteAsync("reserve", ["stock"]));
        Assert.Contains("no command reserve", unknown.Message, StringComparison.Ordinal);
        await Assert.ThrowsAsync<ArgumentException>(async () => await tenant.ExecuteAsync(Reserve, Array.Empty<string>()));
        Assert.Equal("5", (await tenant.GetAsync("stock"))?.Text);
        Assert.Null(await tenant.GetAsync("order"));
    }

    [ApiFact]
    public async Task A_batch_with_a_command_takes_effect_as_a_whole_or_not_at_all()
    {
        await using var cluster = await TestCluster.StartAsync(1, Register);
        var tenant = cluster.Api().Tenant;
        await tenant.PutAsync("stock", "1");
        using var batch = tenant.CreateBatch().Increment("orders").Execute(Reserve, ["stock", "order"], "1");
        var result = await tenant.TransactAsync(batch);
        Assert.Equal("0", Encoding.UTF8.GetString(result.Items[1].Reply.Span));
        var refused = await Assert.ThrowsAsync<CommandRefusedException>(() => tenant.BatchAsync(batch).AsTask());
        Assert.Equal("sold out", refused.Message);
        Assert.Equal("1", (await tenant.GetAsync("orders"))?.Text);

        await using var held = await tenant.LockAsync("lock");
        await tenant.GuardAsync("stock", "lock");
        await Assert.ThrowsAsync<RaftKv.Hosting.Locks.StaleFencingTokenException>(
            () => tenant.ExecuteAsync(Reserve, ["stock", "order"], "-5").AsTask());
        using var guarded = tenant.CreateBatch().RequireLock(held).Execute(Reserve, ["stock", "order"], "-5");
        Assert.True((await tenant.BatchAsync(guarded)).Succeeded);
        Assert.Equal("5", (await tenant.GetAsync("stock"))?.Text);
    }

    [ApiFact]
    public async Task A_transaction_over_several_groups_contains_commands_and_one_command_has_its_keys_in_one_partition()
    {
        await using var cluster = await TestCluster.StartAsync(3, Register);
        var tenant = await cluster.Api().Tenants.CreateAsync("shop", new TenantSettings { Partitions = 8 });
        using var batch = tenant.CreateBatch();
        for (var i = 0; i < 8; i++)
            batch.Execute(Reserve, [$"{{{i}}}stock", $"{{{i}}}order"], "-3");
        Assert.True((await tenant.BatchAsync(batch)).Succeeded);
        batch.Execute(Reserve, ["{0}stock", "{0}order"], "100");
        await Assert.ThrowsAsync<CommandRefusedException>(() => tenant.BatchAsync(batch).AsTask());
        var shop = cluster.Nodes[1].Api().Tenants.Open("shop");
        for (var i = 0; i < 8; i++)
            Assert.Equal("3", (await shop.GetAsync($"{{{i}}}stock"))?.Text);

        string[] apart = [.. Enumerable.Range(0, 8).Select(i => $"{{{i}}}stock")];
        var problem = await Assert.ThrowsAsync<ArgumentException>(() => shop.ExecuteAsync(Reserve, apart, "1").AsTask());
        Assert.Contains("give them the same {tag}", problem.Message, StringComparison.Ordinal);
    }

    [ApiFact]
    public async Task Keys_expire_by_the_time_that_the_command_sees()
    {
        await using var cluster = await TestCluster.StartAsync(1, o => o.Commands.Add("touch", static context =>
        {
            var before = context.Key(0).Get();
            context.Key(0).Put("x", new WriteOptions { ExpiresAfter = TimeSpan.FromMinutes(1) });
            context.Reply(before is null ? -1 : (long)(before.Value.ExpiresAt!.Value - context.Time).TotalSeconds);
        }));
        Assert.Equal("-1", (await cluster.Api().Tenant.ExecuteAsync("touch", ["k"])).Text);
        await cluster.Clock.AdvanceAsync(TimeSpan.FromSeconds(40));
        Assert.InRange(long.Parse((await cluster.Api().Tenant.ExecuteAsync("touch", ["k"])).Text, CultureInfo.InvariantCulture), 10, 20);
        await cluster.Clock.AdvanceAsync(TimeSpan.FromMinutes(1));
        Assert.Equal("-1", (await cluster.Api().Tenant.ExecuteAsync("touch", ["k"])).Text);
    }

    /// <summary>In some languages, a negative number begins with another character.</summary>
    [Fact]
    public async Task Commands_format_numbers_in_the_same_way_on_nodes_with_different_cultures()
    {
        var before = CultureInfo.CurrentCulture;
        try
        {
            var other = (CultureInfo)CultureInfo.InvariantCulture.Clone();
            other.NumberFormat.NegativeSign = "\u2212";
            CultureInfo.CurrentCulture = other;
            await using var cluster = await TestCluster.StartAsync(1, o => o.Commands.Add("format", static context => context.Reply($"{-1}")));
            Assert.Equal("-1", (await cluster.Tenant.ExecuteAsync("format", ["k"])).Text);
        }
        finally
        {
            CultureInfo.CurrentCulture = before;
        }
    }

    /// <summary>A refusal with a text from resources is part of the result, which must be the same on all replicas.</summary>
    [Fact]
    public async Task Commands_do_not_see_the_language_of_their_node()
    {
        var before = CultureInfo.CurrentUICulture;
        try
        {
            var other = (CultureInfo)CultureInfo.InvariantCulture.Clone();
            other.DateTimeFormat.AMDesignator = "vormittags";
            CultureInfo.CurrentUICulture = other;
            await using var cluster = await TestCluster.StartAsync(
                1, o => o.Commands.Add("language", static context => context.Reply(CultureInfo.CurrentUICulture.DateTimeFormat.AMDesignator)));
            Assert.Equal("AM", (await cluster.Tenant.ExecuteAsync("language", ["k"])).Text);
        }
        finally
        {
            CultureInfo.CurrentUICulture = before;
        }
    }

    /// <summary>It gets the effects of earlier calls from the leader.</summary>
    [Fact]
    public async Task A_node_that_returns_without_the_command_stops_further_calls_until_it_has_the_command_again()
    {
        var options = new List<RaftKvOptions>();
        await using var cluster = await TestCluster.StartAsync(3, o =>
        {
            Register(o);
            options.Add(o);
        });
        var (tenant, node) = (cluster.Tenant, cluster.Nodes[2]);
        await tenant.PutAsync("stock", "9");
        Assert.True((await tenant.ExecuteAsync(Reserve, ["stock", "order"], "1")).Succeeded);
        await node.KillAsync();
        Assert.Equal("7", (await tenant.ExecuteAsync(Reserve, ["stock", "order"], "1")).Text);

        var registered = options[2].Commands;
        options[2].Commands = new CommandRegistry();
        await node.RestartAsync();
        Assert.Equal("7", (await node.Tenant.GetAsync("stock", new ReadOptions { Timeout = TimeSpan.FromSeconds(30) }))?.Text);
        await tenant.PutAsync("other", "1");
        UnavailableException? refusal = null;
        while (refusal is null)
            refusal = await Record.ExceptionAsync(() => tenant.ExecuteAsync(Reserve, ["stock", "order"], "0").AsTask()) as UnavailableException;
        Assert.Contains("node n3 does not have the command", refusal.Message, StringComparison.Ordinal);

        await node.KillAsync();
        options[2].Commands = registered;
        await node.RestartAsync();
        Assert.Equal("7", (await node.Tenant.GetAsync("stock"))?.Text);
        Assert.Equal("6", (await node.Tenant.ExecuteAsync(Reserve, ["stock", "order"], "1")).Text);
    }

    /// <summary>A client's number in the argument can be any.</summary>
    [Fact]
    public async Task A_command_that_asks_for_too_much_memory_halts_its_group_and_no_node()
    {
        await using var cluster = await TestCluster.StartAsync(3, o =>
        {
            o.RequestTimeout = TimeSpan.FromMinutes(1);
            o.Commands.Add("seats", static context => context.Reply(new byte[int.Parse(context.Argument, CultureInfo.InvariantCulture)].Length));
        });
        var (node, group) = (cluster.Nodes[0].Node, cluster.Nodes[0].Node.DefaultGroup);
        // A halted group does not answer. A call that ends as unavailable without a halt was not sent in time.
        var soon = new RequestOptions { Timeout = TimeSpan.FromSeconds(1) };
        await Wait.UntilAsync(async () =>
            await Assert.ThrowsAnyAsync<RaftKvException>(() => cluster.Tenant.ExecuteAsync("seats", ["k"], "2147483647", soon).AsTask())
                is not UnavailableException || cluster.Nodes.Any(n => HaltOf(n, group) is not null));
        await Wait.UntilAsync(() => cluster.Nodes.All(n => HaltOf(n, group) is not null));
        Assert.Contains("more memory than this process can have", HaltOf(cluster.Nodes[0], group), StringComparison.Ordinal);
        await node.SkipEntryAsync(group, node.Describe().Groups.Single(g => g.Id == group).HaltedAt);
        await Wait.UntilAsync(() => cluster.Nodes.All(n => HaltOf(n, group) is null));
        Assert.Equal("3", (await cluster.Tenant.ExecuteAsync("seats", ["k"], "3")).Text);

        static string? HaltOf(TestNode node, uint group) => node.Node.Describe().Groups.Single(g => g.Id == group).HaltReason;
    }

    [Fact]
    public async Task A_command_with_another_effect_on_each_node_fails_the_test()
    {
        var cluster = await TestCluster.StartAsync(3, o => o.Commands.Add("id", static context => context.Key(0).Put($"{Guid.NewGuid()}")));
        await cluster.Tenant.ExecuteAsync("id", ["k"]);
        await Task.WhenAll(cluster.Nodes.Select(n => n.Node.AwaitAppliedAsync("k")));
        Assert.Contains("different states", (await Assert.ThrowsAsync<InvalidOperationException>(() => cluster.DisposeAsync().AsTask())).Message,
            StringComparison.Ordinal);
    }

    [Fact]
    [Trait(Timing.Name, Timing.Real)]
    public async Task The_first_slow_call_of_a_quick_command_stalls_no_other_group_and_causes_no_election()
    {
        using var entered = new SemaphoreSlim(0);
        using var released = new ManualResetEventSlim();
        var electionTimeout = TimeSpan.FromSeconds(1);
        await using var cluster = await TestCluster.StartAsync(3, o =>
        {
            o.Shards = 1;
            o.ElectionTimeout = electionTimeout;
            o.RequestTimeout = TimeSpan.FromSeconds(20);
            o.Commands.Add("rare", context =>
            {
                // Only the leader is slow, so that the others could elect another one.
                if (!context.Argument.SequenceEqual(Encoding.UTF8.GetBytes(o.NodeName)))
                    return;
                entered.Release();
                released.Wait();
            });
        });
        for (var i = 0; i < 500; i++)
            await cluster.Tenant.ExecuteAsync("rare", ["k"]);
        var node = cluster.Leader.Node;
        var slow = cluster.Tenant.ExecuteAsync("rare", ["k"], node.Name).AsTask();
        try
        {
            await entered.WaitAsync();
            var term = FindTerm();
            Assert.False(SpinWait.SpinUntil(() => FindTerm() != term, 2.5 * electionTimeout), "the group has had an election");
            // The catalogue is another group of the same shard.
            Assert.Equal(0, await node.Tenants.ListMovesAsync().CountAsync());
        }
        finally
        {
            released.Set();
        }

        Assert.True((await slow).Succeeded);

        ulong FindTerm() => cluster.Nodes.Max(n => n.Node.Describe().Groups.Single(g => g.Id == node.DefaultGroup).Term);
    }

    [Fact]
    public void A_name_has_one_command()
    {
        var commands = new CommandRegistry();
        commands.Add("a", static _ => { });
        Assert.Throws<ArgumentException>(() => commands.Add("a", static _ => { }));
        Assert.Throws<ArgumentOutOfRangeException>(() => commands.Add("a b", static _ => { }));
    }

    private static void Register(RaftKvOptions options) => options.Commands.Add(Reserve, static context =>
    {
        var stock = context.Key(0);
        var left = stock.GetInt64() - long.Parse(context.Argument, CultureInfo.InvariantCulture);
        stock.Put(left);
        context.Key(1).Put(context.Argument);
        context.Reply(left);
        if (left < 0)
            context.Refuse("sold out");
    });
}
