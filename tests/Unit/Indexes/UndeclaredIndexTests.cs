using System.Collections.Concurrent;
using Microsoft.Extensions.Logging;
using RaftKv.AspNetCore.Http;
using RaftKv.Hosting;
using RaftKv.Hosting.Cluster;
using RaftKv.Hosting.Indexes;
using RaftKv.Server.Cli;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Spectre.Console;
using Xunit;

namespace RaftKv.Tests.Unit.Indexes;

/// <summary>Stored indexes that no running node declares.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class UndeclaredIndexTests
{
    [Fact]
    public async Task An_index_that_a_rollback_brings_back_is_named_until_it_or_its_tenant_is_dropped()
    {
        await using var t = await IndexedTenant.StartAsync(records: 2);
        using var backup = new MemoryStream();
        await t.Node.BackupAsync(backup);
        await t.People.DropIndexAsync("email");
        using var declared = t.Node.Tenants.DeclareRecords("p/", PersonJson.Default.Person, DeclareAge);
        await RollBackAsync();
        Assert.Empty(t.Node.Tenants.Context.Problems.List());
        await t.Remote.DropIndexAsync("email");
        await AwaitNamesAsync(t.Node, "");

        await RollBackAsync();
        await t.Cluster.CreateClient().Tenants.DropAsync(IndexedTenant.Name);
        await AwaitNamesAsync(t.Node, "");

        async Task RollBackAsync()
        {
            backup.Position = 0;
            await t.Node.RestoreAsync(backup, new() { Tenants = [IndexedTenant.Name], Replace = true });
            await AwaitNamesAsync(t.Node, "acme p/ email");
        }
    }

    [Fact]
    public async Task Every_node_names_an_index_only_while_no_running_node_declares_it()
    {
        await using var cluster = await TestCluster.StartAsync(3, o => o.RequestTimeout = Wait.Patience);
        var (next, earlier, plain) = (cluster.Nodes[0].Node, cluster.Nodes[1].Node, cluster.Nodes[2].Node);
        using var old = earlier.Tenants.DeclareRecords("p/", PersonJson.Default.Person, set => set.Index("email", p => p.Email));
        using var present = next.Tenants.DeclareRecords("p/", PersonJson.Default.Person, set => DeclareAge(set.ForTenants(n => n == "acme")));
        await earlier.Tenants.CreateAsync("acme");
        await cluster.CreateClient().Tenants.Open("acme").Records("p/", PersonJson.Default.Person).AddIndexAsync("seen", ["Seen"]);
        await AwaitNamesAsync(plain, "acme p/ seen");

        await cluster.Nodes[1].KillAsync();
        await AwaitNamesAsync(next, "acme p/ email, acme p/ seen");
        await AwaitNamesAsync(plain, "acme p/ email, acme p/ seen");
        await cluster.Nodes[1].RestartAsync();
        using var again = cluster.Nodes[1].Node.Tenants.DeclareRecords("p/", PersonJson.Default.Person, set => set.Index("email", p => p.Email));
        await AwaitNamesAsync(plain, "acme p/ seen");
    }

    [Fact]
    public async Task An_index_that_the_node_adds_or_declares_later_is_no_longer_named()
    {
        await using var t = await IndexedTenant.StartAsync(hasIndexes: false);
        await t.Remote.AddIndexAsync("age", ["Age"]);
        await t.Remote.AddIndexAsync("seen", ["Seen"]);
        using var declared = t.Node.Tenants.DeclareRecords("p/", PersonJson.Default.Person);
        await AwaitNamesAsync(t.Node, "acme p/ age, acme p/ seen");
        await t.People.AddIndexAsync("seen", ["Seen"]);
        await AwaitNamesAsync(t.Node, "acme p/ age");
        using var later = t.Node.Tenants.DeclareRecords("p/", PersonJson.Default.Person, DeclareAge);
        await AwaitNamesAsync(t.Node, "");
    }

    [Fact]
    public async Task The_status_names_a_limited_number_of_indexes()
    {
        await using var t = await IndexedTenant.StartAsync(hasIndexes: false);
        for (var i = 0; i <= DeclarationsKeeper.MaxNamed; i++)
            await t.Remote.AddIndexAsync($"n{i:D2}", ["Age"]);
        using var declared = t.Node.Tenants.DeclareRecords("p/", PersonJson.Default.Person);
        await AwaitNamesAsync(t.Node, string.Join(", ", Enumerable.Range(0, DeclarationsKeeper.MaxNamed).Select(i => $"acme p/ n{i:D2}")));
    }

    [Fact]
    public async Task A_client_logs_each_index_once()
    {
        await using var t = await IndexedTenant.StartAsync();
        var (client, log) = (t.Cluster.CreateClient(), new Lines());
        client.Tenants.Context.Logger = log;
        using var declared = client.Tenants.DeclareRecords("p/", PersonJson.Default.Person, DeclareAge);
        await Wait.UntilAsync(() => !log.IsEmpty);
        await t.People.AddIndexAsync("seen", ["Seen"]);
        await Wait.UntilAsync(() => log.Any(line => line.Contains("index seen,", StringComparison.Ordinal)));
        Assert.Equal(2, log.Count);
        Assert.StartsWith("the records p/ of tenant acme have the index email,", log.First(), StringComparison.Ordinal);
    }

    [Fact]
    public void The_command_and_the_console_name_the_index_and_the_cluster_still_serves()
    {
        const string Words = "index [email] of the records 'p/' in tenant acme";
        var cluster = new ClusterDescription([new("n1", "a:1", true)], 1, [new(1, "n1", 3, 1, 1, ["n1"], [])]);
        Assert.DoesNotContain("ndeclared", ClusterJson.ToText(cluster), StringComparison.Ordinal);
        cluster = cluster with { UndeclaredIndexes = [new() { Tenant = "acme", Prefix = "p/", Name = "[email]" }] };
        cluster = ClusterJson.Deserialize<ClusterDescription>(ClusterJson.Serialize(cluster));

        var summary = ClusterSummary.Of(cluster, new("n1", true, null, []));
        Assert.True(summary.IsServing);
        Assert.Contains(Words, Assert.Single(summary.Problems).Text, StringComparison.Ordinal);
        using var text = new StringWriter();
        var console = AnsiConsole.Create(new AnsiConsoleSettings { Ansi = AnsiSupport.No, Out = new AnsiConsoleOutput(text) });
        console.Profile.Width = 200;
        StatusCommand.Show(cluster, console);
        Assert.Contains(Words, text.ToString(), StringComparison.Ordinal);
    }

    private static void DeclareAge(RecordSetBuilder<Person> set) => set.Index("age", p => p.Age);

    private static Task AwaitNamesAsync(RaftKvNode node, string expected) => Wait.UntilAsync(() => NamesAt(node) == expected, expected);

    private static string NamesAt(RaftKvNode node) => string.Join(", ",
        (node.Describe().UndeclaredIndexes ?? []).Select(index => $"{index.Tenant} {index.Prefix} {index.Name}").Order(StringComparer.Ordinal));

    private sealed class Lines : ConcurrentQueue<string>, ILogger
    {
        public IDisposable? BeginScope<TState>(TState state)
            where TState : notnull => null;

        public bool IsEnabled(LogLevel logLevel) => true;

        public void Log<TState>(LogLevel logLevel, EventId eventId, TState state, Exception? exception, Func<TState, Exception?, string> formatter)
        {
            if (eventId.Id == 612)
                Enqueue(formatter(state, exception));
        }
    }
}
