using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Backup;
using RaftKv.Tests.Jepsenish.Nemesis;
using Xunit;
using Xunit.Abstractions;
using Xunit.Sdk;

namespace RaftKv.Tests.Jepsenish.Scenarios.Procedures;

/// <summary>
/// Follows each procedure of the guide (a row) while customers order at <c>samples/Shop</c>, and then checks each of its services (a column).
/// A row takes over the cluster of the row before, unless that one has failed or has another setup. Each row can also run alone.
/// </summary>
[Collection(RealProcesses.Name)]
[Trait(Tier.Name, Tier.Wide.Drills)]
[TestCaseOrderer("RaftKv.Tests.Jepsenish.Scenarios.Procedures.ProcedureTests+TableOrder", "RaftKv.Tests.Jepsenish")]
public sealed class ProcedureTests(ProcedureTests.SharedShop shared, ITestOutputHelper output) : IClassFixture<ProcedureTests.SharedShop>
{
    private static readonly Setup Own = new("shop"), Default = new("default"), InBucket = new("shop", HasBucket: true);

    /// <summary>The procedures, each with the cluster that it needs.</summary>
    private static readonly (string Name, Setup Setup, Func<Operator, Task> Follow)[] Rows =
    [
        ("rollback of a tenant", Own, o => o.RollBackAsync()),
        ("full quota of bytes", Own, o => o.ExhaustQuotaAsync("maxBytes", 100)),
        ("full quota of operations", Own, o => o.ExhaustQuotaAsync("maxOperationsPerSecond", 10)),
        ("move", Own, o => o.MovePartitionAsync()),
        ("split", Own, o => o.SplitAsync()),
        ("rollback to before a split", Own, o => o.RollBackAsync(meanwhile: o.SplitAsync)),
        ("rollback by drop and restore", Own, o => o.DropAndRestoreAsync()),
        ("new master key", Own, o => o.ChangeMasterKeyAsync()),
        ("recovery to a moment", Own, o => o.RecoverToMomentAsync()),
        ("lost volume", Own, o => o.LoseVolumeAsync()),
        ("rollback of the default tenant", Default, o => o.RollBackAsync()),
        ("recovery into a running service", Default, o => o.RecoverIntoRunningServiceAsync()),
        ("new secret", Default, o => o.ChangeSecretAsync()),
        ("replace a node", Default, o => o.ReplaceNodeAsync()),
        ("scale out", Default, o => o.ScaleOutAsync()),
        ("scale in", Default, o => o.ScaleInAsync()),
        ("death of the bucket's writer", InBucket, o => o.LoseArchiveWriterAsync()),
        ("outage of the bucket", InBucket, o => o.LoseStoreForAWhileAsync()),
        ("recovery from the bucket", InBucket, o => o.RecoverFromBucketAsync()),
    ];

    /// <summary>The checks. The ledger comes before any new order, which would wake workers that have missed a restore.</summary>
    private static readonly (string Name, Func<ShopChecks, Task> Check)[] Columns =
    [
        ("ledger", c => c.LedgerIsExactAsync()),
        ("settings", c => c.SettingsFollowAsync()),
        ("cache", c => c.CachesFollowAsync()),
        ("Data Protection", c => c.AllCardsAreValidAsync()),
        ("rate limit", c => c.RateLimitIsSharedAsync()),
        ("queue", c => c.EachInstanceBooksAsync()),
        ("singleton", c => c.SalesEqualLedgerAsync()),
        ("schedule", c => c.NextReportIsWrittenAsync()),
        ("Redis port", c => c.RedisPortsServeAsync()),
        ("processes", c => c.AllAreHealthyAsync()),
    ];

    public static TheoryData<string> RowNames => [.. Rows.Select(row => row.Name)];

    [SkippableTheory]
    [MemberData(nameof(RowNames))]
    public async Task The_shop_works_after(string procedure)
    {
        var (_, setup, follow) = Rows.Single(row => row.Name == procedure);
        Skip.If(setup.HasBucket && ObjectServer.IsMissing(ObjectServer.S3), ObjectServer.HowToInstall);
        if (shared.Shop?.Cluster.Tenant != setup.Tenant || (shared.Store is not null) != setup.HasBucket)
        {
            await shared.DisposeAsync();
            shared.Store = setup.HasBucket ? await ObjectServer.StartAsync(ObjectServer.S3) : null;
            var cluster = new ShopCluster(setup.Tenant, shared.Store);
            var customers = new Customers(cluster);
            shared.Shop = (cluster, customers, new ShopChecks(cluster, customers));
            await RunStepAsync(procedure, "the first start", shared.Shop.Value.Checks.OpenShopAsync);
        }

        var shop = shared.Shop!.Value;
        await RunStepAsync(
            procedure, "the procedure", () => shop.Customers.OrderDuringAsync(() => follow(new(shop.Cluster, shop.Customers, shop.Checks))));
        foreach (var (name, check) in Columns)
            await RunStepAsync(procedure, $"column '{name}'", () => check(shop.Checks));
        output.WriteLine($"orders in this cluster: {shop.Customers.Book}");
    }

    private async Task RunStepAsync(string row, string step, Func<Task> run)
    {
        var (cluster, begin) = (shared.Shop!.Value.Cluster, RealTime.Now);
        try
        {
            await run();
            output.WriteLine($"{step}: {(RealTime.Now - begin) / 1e9:F1} s");
        }
        catch (Exception e)
        {
            var message = $"row '{row}', {step}: {e.Message}\n{cluster.KeepLogs()}";
            await shared.DisposeAsync();
            throw new XunitException(message, e);
        }
    }

    /// <summary>The tenant with the shop's data, and whether the archive is in an object store.</summary>
    private sealed record Setup(string Tenant, bool HasBucket = false);

    /// <summary>The shop that one row leaves to the next, because a start takes longer than most procedures.</summary>
    public sealed class SharedShop : IAsyncLifetime
    {
        internal (ShopCluster Cluster, Customers Customers, ShopChecks Checks)? Shop { get; set; }

        internal ObjectServer? Store { get; set; }

        public Task InitializeAsync() => Task.CompletedTask;

        public async Task DisposeAsync()
        {
            Shop?.Cluster.Dispose();
            if (Store is not null)
                await Store.DisposeAsync();
            (Shop, Store) = (null, null);
        }
    }

    /// <summary>Runs the rows from top to bottom.</summary>
    public sealed class TableOrder : ITestCaseOrderer
    {
        public IEnumerable<TTestCase> OrderTestCases<TTestCase>(IEnumerable<TTestCase> testCases)
            where TTestCase : ITestCase =>
            testCases.OrderBy(test => Array.FindIndex(Rows, row => test.TestMethodArguments is [string name] && name == row.Name));
    }
}
