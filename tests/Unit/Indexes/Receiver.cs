using RaftKv.Hosting;
using RaftKv.Hosting.Indexes;
using RaftKv.Hosting.Tenants;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Indexes;

/// <summary>Another system with a copy of the people in all tenants. It follows the rules of the guide. For simulated time only.</summary>
internal sealed class Receiver : IAsyncDisposable
{
    public const string Name = "copy";

    private readonly Dictionary<(string Tenant, string Key), (RecordEntry<Person> Record, long Version)> _copy = [];
    private readonly Dictionary<string, long> _versions = [];
    private readonly List<Task> _subscribers = [];
    private CancellationTokenSource _stop = new();

    /// <summary>Runs before a batch is stored. It can throw, or hold the batch up.</summary>
    public Func<RecordBatch<Person>, Task> Before { get; set; } = _ => Task.CompletedTask;

    public bool IsAway { get; set; }

    public List<RecordBatch<Person>> Stored { get; } = [];

    public int Ignored { get; private set; }

    /// <summary>Number of copies that the last batches of resends have deleted.</summary>
    public int Dropped { get; private set; }

    /// <summary>Keys for which an older value has followed a newer one, without a resend between them.</summary>
    public List<string> OutOfOrder { get; } = [];

    public int Resends => Stored.Count(batch => batch is { DropBelowVersion: not null, Tenant: IndexedTenant.Name });

    /// <summary>Returns a receiver that has got the present state.</summary>
    public static async Task<Receiver> SubscribeAsync(IndexedTenant t, SubscriptionOptions? options = null)
    {
        var receiver = new Receiver();
        receiver.Subscribe(t.Node.Tenants, options);
        await receiver.AssertEqualAsync(t.Tenant);
        return receiver;
    }

    public static Task RefuseNegativeAge(RecordBatch<Person> batch) =>
        batch.Records.Any(record => record.Value.Age < 0) ? throw new FormatException() : Task.CompletedTask;

    public void Subscribe(TenantDirectory tenants, SubscriptionOptions? options = null) => _subscribers.Add(
        tenants.SubscribeAsync(Name, "p/", PersonJson.Default.Person, (batch, _) => StoreAsync(batch), options, _stop.Token));

    public async Task StoreAsync(RecordBatch<Person> batch)
    {
        await Before(batch);
        if (IsAway)
            throw new IOException("the receiver is away");
        Store(batch);
    }

    public void Store(RecordBatch<Person> batch)
    {
        if (batch.Version < _versions.GetValueOrDefault(batch.Tenant))
        {
            Ignored++;
            return;
        }

        _versions[batch.Tenant] = batch.Version;
        Stored.Add(batch);
        foreach (var record in batch.Records)
        {
            if (_copy.GetValueOrDefault((batch.Tenant, record.Key)).Record?.Revision > record.Revision)
                OutOfOrder.Add(record.Key);
            _copy[(batch.Tenant, record.Key)] = (record, batch.Version);
        }

        foreach (var key in batch.DeletedKeys)
            _copy.Remove((batch.Tenant, key));
        foreach (var (key, _) in _copy.Where(pair => pair.Key.Tenant == batch.Tenant && pair.Value.Version < batch.DropBelowVersion))
            Dropped += _copy.Remove(key) ? 1 : 0;
    }

    public Person? Find(string key, string tenant = IndexedTenant.Name) => _copy.GetValueOrDefault((tenant, key)).Record?.Value;

    /// <summary>Waits until the tenant has nothing to deliver. The copy must then equal its records.</summary>
    public async Task AssertEqualAsync(Tenant tenant)
    {
        var (people, name) = (tenant.Records("p/", PersonJson.Default.Person), tenant.Client.Name);
        // A subscriber takes a moment to notice a restore, which the stored state of another cluster does not show.
        await Wait.SimulatedAsync(TimeSpan.FromSeconds(1), default);
        await Wait.UntilAsync(async () =>
        {
            await Wait.SimulatedAsync(TimeSpan.FromMilliseconds(100), default);
            return await people.ListSubscriptionsAsync() is [{ Backlog: 0, IsResending: false }];
        });
        Assert.Equal(
            await people.ScanAsync(KeyRange.All).Select(record => (record.Key, record.Value)).ToListAsync(),
            _copy.Where(pair => pair.Key.Tenant == name).Select(pair => (pair.Key.Key, pair.Value.Record.Value))
                .OrderBy(pair => pair.Key, StringComparer.Ordinal));
    }

    /// <summary>Ends the subscribers, and keeps the copy.</summary>
    public async Task StopAsync()
    {
        await _stop.CancelAsync();
        await Task.WhenAll(_subscribers).WithPatience();
        _stop.Dispose();
        _stop = new();
    }

    public async ValueTask DisposeAsync()
    {
        await StopAsync();
        _stop.Dispose();
    }
}
