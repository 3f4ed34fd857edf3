using System.Text.Json;
using System.Text.Json.Serialization;
using RaftKv.Hosting;
using RaftKv.Hosting.Indexes;
using RaftKv.Testing;
using Xunit;
using static RaftKv.Tests.Harness.Wait;

namespace RaftKv.Tests.Unit.Indexes;

internal enum Shade
{
    Red,
    Green,
}

internal sealed record Home(string? City);

internal sealed record Person(string? Email, int Age = 0)
{
    [JsonPropertyName("seen_at")]
    public DateTimeOffset? Seen { get; init; }

    [JsonConverter(typeof(JsonStringEnumConverter<Shade>))]
    public Shade? Named { get; init; }

    public Shade Numbered { get; init; }

    public bool IsActive { get; init; }

    public decimal Balance { get; init; }

    [JsonConverter(typeof(CentsConverter))]
    public decimal? Price { get; init; }

    public Home? Home { get; init; }

    public string[]? Tags { get; init; }
}

internal sealed class CentsConverter : JsonConverter<decimal>
{
    public override decimal Read(ref Utf8JsonReader reader, Type typeToConvert, JsonSerializerOptions options) => reader.GetDecimal() / 100;

    public override void Write(Utf8JsonWriter writer, decimal value, JsonSerializerOptions options) => writer.WriteNumberValue(value * 100);
}

[JsonSourceGenerationOptions(JsonSerializerDefaults.Web, DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingDefault)]
[JsonSerializable(typeof(Person))]
internal sealed partial class PersonJson : JsonSerializerContext;

/// <summary>A tenant with records, as a node and a client see it. The two have separate caches, like two instances of a service.</summary>
internal sealed class IndexedTenant(TestCluster cluster, Tenant tenant, Tenant remote) : IAsyncDisposable
{
    public const string Name = "acme";

    public TestCluster Cluster => cluster;

    public RaftKvNode Node => cluster.Nodes[0].Node;

    public Tenant Tenant => tenant;

    public Tenant RemoteTenant => remote;

    public RecordSet<Person> People => tenant.Records("p/", PersonJson.Default.Person);

    public RecordSet<Person> Remote => remote.Records("p/", PersonJson.Default.Person);

    public static async Task<IndexedTenant> StartAsync(int partitions = 1, int records = 0, bool hasIndexes = true)
    {
        var cluster = await TestCluster.StartAsync(1, o => o.RequestTimeout = Patience);
        var tenants = cluster.Nodes[0].Node.Tenants;
        var tenant = await tenants.CreateAsync(Name, new() { Partitions = partitions });
        var t = new IndexedTenant(cluster, tenant, cluster.CreateClient(o => o.RequestTimeout = Patience).Tenants.Open(Name));
        await Task.WhenAll(Enumerable.Range(0, records).Select(i => t.People.PutAsync($"{i:D3}", new Person($"{i}@x", i)).AsTask()));
        if (hasIndexes)
        {
            await t.AddEmailAsync();
            await t.People.AddIndexAsync("age", ["Age"]);
        }

        return t;
    }

    public Task AddEmailAsync(Action<IndexDescription>? onStep = null, CancellationToken cancellationToken = default) =>
        People.AddIndexAsync("email", ["Email"], new() { Unique = true, IgnoreCase = true, Progress = new Reporter(onStep) }, cancellationToken);

    /// <summary>Leaves the index of addresses half-built.</summary>
    public async Task BeginEmailAsync()
    {
        using var stop = new CancellationTokenSource();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => AddEmailAsync(_ => stop.Cancel(), stop.Token));
    }

    /// <summary>Returns the keys in a range, after checking that all ways to read it agree.</summary>
    public async Task<string> KeysAsync(string index, IndexRange range)
    {
        List<string> keys = [.. (await People.GetPageAsync(index, range, new() { Limit = 2_000 })).Items.Select(r => r.Key)];
        Assert.Equal(keys, await Remote.ScanAsync(index, range, new() { Reverse = true }).Select(r => r.Key).Reverse().ToListAsync());
        Assert.Equal(keys, await tenant.TransactAsync(async tx => await People.In(tx).ScanAsync(index, range).Select(r => r.Key).ToListAsync()));
        Assert.Equal(keys.FirstOrDefault(), (await Remote.FindAsync(index, range))?.Key);
        Assert.Equal(keys.FirstOrDefault(), (await People.FindAsync(index, range, new() { Consistency = ReadConsistency.Stale }))?.Key);
        Assert.Equal(keys.FirstOrDefault(), await remote.TransactAsync(async tx => (await Remote.In(tx).FindAsync(index, range))?.Key));
        return string.Join(' ', keys);
    }

    /// <summary>Returns the number of records in a range, after checking that all ways to count agree.</summary>
    public async Task<long> CountAsync(string index, IndexRange range)
    {
        var count = await Remote.CountAsync(index, range);
        Assert.Equal(count, await People.CountAsync(index, range, new() { Consistency = ReadConsistency.Stale }));
        Assert.Equal(count, await tenant.TransactAsync(async tx => await People.In(tx).CountAsync(index, range)));
        return count;
    }

    /// <summary>Checks the report, and independently that each index has one key for its build and one for each record.</summary>
    public async Task AssertConsistentAsync(long records)
    {
        var report = await People.VerifyIndexesAsync();
        Assert.Equal((records, 0L, 0L, true), (report.Records, report.MissingEntries, report.StaleEntries, report.IsConsistent));
        Assert.Equal((await People.ListIndexesAsync()).Count * (records + 1), await tenant.CountAsync(KeyRange.Prefix("~index/")));
    }

    public ValueTask DisposeAsync() => cluster.DisposeAsync();

    private sealed class Reporter(Action<IndexDescription>? onStep) : IProgress<IndexDescription>
    {
        public void Report(IndexDescription value) => onStep?.Invoke(value);
    }
}
