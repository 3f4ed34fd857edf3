using RaftKv.Engine.State;
using RaftKv.Hosting;
using RaftKv.Hosting.Backup;
using RaftKv.Tests.Harness;
using Xunit;
using Cluster = RaftKv.Testing.TestCluster;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>A backup has the tenant acme with the value "old" and one token. The cluster has a tenant of that name with the value "new".</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class NamesakeRestoreTests : IAsyncLifetime
{
    private const string Name = "acme", LeftOut = "Tenant acme is left out", Replaced = "Tenant acme was created separately";

    private Cluster _cluster = null!;
    private byte[] _backup = [];

    private RaftKvNode Node => _cluster.Nodes[0].Node;

    public async Task InitializeAsync()
    {
        _cluster = await StartAsync();
        await (await Node.Tenants.CreateAsync(Name)).PutAsync("data", "old");
        await Node.Tenants.CreateTokenAsync(Name);
        using var stream = new MemoryStream();
        await Node.BackupAsync(stream);
        _backup = stream.ToArray();
    }

    public async Task DisposeAsync() => await _cluster.DisposeAsync();

    [Theory]
    [InlineData("drop create", "new", 0, LeftOut)]
    [InlineData("drop restore", "old", 0, null)]
    [InlineData("drop create name", "old", 0, null)]
    [InlineData("drop create mistake", "new", 0, LeftOut)]
    [InlineData("drop copy", "new", 0, LeftOut)]
    [InlineData("rebuild restore", "old", 1, null)]
    [InlineData("rebuild restore drop create", "new", 0, LeftOut)]
    [InlineData("rebuild create", "old", 1, Replaced)]
    [InlineData("rebuild create replace", "old", 1, null)]
    public async Task A_rollback_of_all_tenants_tells_a_customer_from_a_namesake(string history, string data, int tokens, string? notice)
    {
        foreach (var step in history.Split(' '))
            await RunAsync(step);
        await Node.Tenants.RevokeTokensAsync(Name);
        await Node.Tenants.Open(Name).PutAsync("data", "new");
        await Node.DefaultTenant.PutAsync("later", "");

        var report = await RestoreAsync(new() { Replace = true });
        Assert.Equal(data, (await Node.Tenants.Open(Name).GetAsync("data"))?.Text);
        Assert.Equal(tokens, (await Node.Tenants.DescribeAsync(Name)).Tokens);
        Assert.Equal(tokens, report.Notices.Count(NamesTokens));
        Assert.Equal(notice, report.Notices.SingleOrDefault(text => !NamesTokens(text))?[..(notice?.Length ?? 0)]);
        Assert.Equal(notice != LeftOut, report.Tenants.Any(tenant => tenant.Name == Name));
        Assert.Null(await Node.DefaultTenant.GetAsync("later"));
    }

    [Fact]
    public async Task A_restore_that_names_the_tenant_replaces_a_namesake_and_says_so()
    {
        await RunAsync("drop");
        await RunAsync("create");
        var report = await RestoreAsync(new() { Tenants = [Name], Replace = true });
        Assert.StartsWith(Replaced, Assert.Single(report.Notices, text => !NamesTokens(text)), StringComparison.Ordinal);
        Assert.Single(report.Notices, NamesTokens);
        Assert.Equal("old", (await Node.Tenants.Open(Name).GetAsync("data"))?.Text);
    }

    [Fact]
    public async Task A_namesake_is_left_out_with_all_its_databases()
    {
        await (await OpenDatabaseAsync()).PutAsync("data", "old");
        using var backup = new MemoryStream();
        await Node.BackupAsync(backup);
        _backup = backup.ToArray();
        await RunAsync("drop");
        await RunAsync("create");
        var database = await OpenDatabaseAsync();
        await database.PutAsync("data", "new");

        var report = await RestoreAsync(new() { Replace = true });
        Assert.Equal("new", (await database.GetAsync("data"))?.Text);
        Assert.Equal("default", Assert.Single(report.Tenants).Name);

        async Task<Tenant> OpenDatabaseAsync()
        {
            var record = await Node.Tenants.ReadLocalRecordAsync(Name, default);
            return new(Node.Executor, Node.Tenants.RoutesOfDatabase(Name, record!.Id, 3), CommandLimits.Default, Node.Options.RequestTimeout);
        }
    }

    private static bool NamesTokens(string notice) => notice.Contains($": {Name}#", StringComparison.Ordinal);

    private static Task<Cluster> StartAsync() => Cluster.StartAsync(1, options => options.RequestTimeout = TimeSpan.FromMinutes(1));

    private Task RunAsync(string step) => step switch
    {
        "drop" => Node.Tenants.DropAsync(Name),
        "create" => Node.Tenants.CreateAsync(Name),
        "restore" => RestoreAsync(new()),
        "replace" => RestoreAsync(new() { Replace = true }),
        "name" => RestoreAsync(new() { Tenants = [Name], Replace = true }),
        "mistake" => ReplaceAndUndoAsync(),
        "copy" => RestoreAsync(new() { Tenants = ["default"], As = Name }),
        _ => RebuildAsync(),
    };

    private Task<RestoreReport> RestoreAsync(RestoreOptions options) => Node.RestoreAsync(new MemoryStream(_backup), options);

    private async Task ReplaceAndUndoAsync()
    {
        using var own = new MemoryStream();
        await Node.BackupAsync(own);
        await RunAsync("name");
        await Node.RestoreAsync(new MemoryStream(own.ToArray()), new() { Tenants = [Name], Replace = true });
    }

    private async Task RebuildAsync()
    {
        await _cluster.DisposeAsync();
        _cluster = await StartAsync();
    }
}
