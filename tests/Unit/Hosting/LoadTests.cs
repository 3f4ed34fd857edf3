using RaftKv.Hosting;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Tenants;
using RaftKv.Tests.Harness;
using Xunit;
using MemoryCluster = RaftKv.Testing.TestCluster;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>Loads of a tenant whose partitions lie in several groups.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class LoadTests : IAsyncLifetime
{
    private MemoryCluster _cluster = null!;
    private Tenant _kv = null!;

    public async Task InitializeAsync()
    {
        _cluster = await MemoryCluster.StartAsync(1, o => (o.Groups, o.RequestTimeout) = (3, Wait.Patience));
        _kv = await CreateAsync("a", new TenantSettings { Partitions = 4 });
    }

    public async Task DisposeAsync() => await _cluster.DisposeAsync();

    [ApiTheory]
    [InlineData(0)]
    [InlineData(1)]
    [InlineData(4_500)]
    public async Task A_load_stores_and_counts_all_entries(int count)
    {
        Assert.Equal(count, await _kv.LoadAsync(Entries(count)));
        Assert.Equal(await Entries(count).ToListAsync(), await ReadAsync(_kv));
    }

    [ApiFact]
    public async Task The_last_value_of_a_key_wins()
    {
        var entries = AsyncEnumerable.Range(0, 5_000).Select(i => KeyValuePair.Create($"k{i % 700:D5}", $"{i}"));
        Assert.Equal(5_000, await _kv.LoadAsync(entries));
        Assert.Equal(await entries.Skip(4_300).OrderBy(e => e.Key, StringComparer.Ordinal).ToListAsync(), await ReadAsync(_kv));
    }

    [ApiFact]
    public async Task The_source_may_reuse_its_buffers_and_have_long_values()
    {
        var (key, value) = (new byte[1], new byte[700_000]);
        await _kv.LoadAsync(AsyncEnumerable.Range(0, 6).Select(i =>
        {
            key[0] = value[0] = (byte)i;
            return new KeyValuePair<ReadOnlyMemory<byte>, ReadOnlyMemory<byte>>(key, value.AsMemory(0, i % 2 == 0 ? 1 : value.Length));
        }));
        Assert.Equal([0, 1, 2, 3, 4, 5], await _kv.ScanAsync("").Select(e => (int)e.Entry.Value.Span[0]).ToListAsync());
    }

    [ApiFact]
    public async Task A_full_tenant_stops_a_load_and_the_counted_entries_are_stored()
    {
        var small = await CreateAsync("small", new TenantSettings { MaxKeys = 2_500 });
        var partial = await Assert.ThrowsAsync<PartialLoadException>(() => small.LoadAsync(Entries(6_000)));
        Assert.IsType<QuotaExceededException>(partial.InnerException);
        Assert.Equal(await Entries((int)partial.Loaded).ToListAsync(), (await ReadAsync(small)).Take((int)partial.Loaded));
        Assert.Equal(2_000, await small.CountAsync(KeyRange.All));
        await Assert.ThrowsAsync<QuotaExceededException>(() => small.LoadAsync(Entries(3_000).Skip(2_000)));
    }

    [ApiFact]
    public async Task A_load_waits_for_the_quota_of_operations_for_longer_than_its_timeout()
    {
        var slow = await CreateAsync("slow", new TenantSettings { MaxOperationsPerSecond = 400 });
        await Wait.UntilAsync(async () => await slow.Client.ReadOperationsPerSecondAsync(default) == 400);
        var began = _cluster.Clock.GetUtcNow();
        Assert.Equal(1_600, await slow.LoadAsync(Entries(1_600), new() { Timeout = TimeSpan.FromSeconds(2) }));
        Assert.InRange((_cluster.Clock.GetUtcNow() - began).TotalSeconds, 2.5, 60);
    }

    [Fact]
    public async Task A_load_names_the_writes_whose_outcome_is_unknown()
    {
        await using var cluster = await MemoryCluster.StartAsync(3, o => o.RequestTimeout = Wait.Patience);
        var leader = cluster.Leader;
        await leader.Tenant.PutAsync("first", "");
        foreach (var follower in cluster.Nodes.Where(node => node != leader))
            await follower.KillAsync();
        var failure = await Assert.ThrowsAnyAsync<RaftKvException>(
            () => leader.Tenant.LoadAsync(Entries(2_000), new() { Timeout = TimeSpan.FromSeconds(1) }));
        Assert.Equal(2, Assert.IsType<PartialLoadException>(failure).UnknownWrites.Distinct().Count());
    }

    [ApiTheory]
    [InlineData(10, 0)]
    [InlineData(2_500, 2_000)]
    public async Task A_failure_of_the_source_tells_how_much_is_stored(int failing, int stored)
    {
        var failure = await Assert.ThrowsAnyAsync<Exception>(() => _kv.LoadAsync(
            Entries(3_000).Select((entry, i) => i == failing ? throw new FormatException() : entry)));
        Assert.IsType<FormatException>(stored == 0 ? failure : Assert.IsType<PartialLoadException>(failure).InnerException);
        Assert.Equal((stored, stored), ((failure as PartialLoadException)?.Loaded ?? 0, await _kv.CountAsync(KeyRange.All)));
    }

    [ApiFact]
    public async Task A_cancelled_load_reads_no_further_step()
    {
        using var cancellation = new CancellationTokenSource();
        var read = 0;
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => _kv.LoadAsync(Entries(100_000).Select(entry =>
        {
            if (++read == 1_500)
                cancellation.Cancel();
            return entry;
        }), default, cancellation.Token));
        Assert.InRange(read, 1_500, 2_001);
    }

    [Fact]
    public async Task A_write_that_a_failed_node_has_lost_stays_unknown()
    {
        Assert.Equal(OutcomeKind.Unknown, (await _kv.GetOutcomeAsync(TenantChecks.LostWrite)).Kind);
        await Assert.ThrowsAsync<ArgumentException>(async () => await _kv.GetOutcomeAsync(default));
    }

    private static IAsyncEnumerable<KeyValuePair<string, string>> Entries(int count) =>
        AsyncEnumerable.Range(0, count).Select(i => KeyValuePair.Create($"k{i:D5}", $"{i}"));

    private static ValueTask<List<KeyValuePair<string, string>>> ReadAsync(Tenant tenant) =>
        tenant.ScanAsync("").Select(e => KeyValuePair.Create(e.Name, e.Entry.Text)).ToListAsync();

    private async Task<Tenant> CreateAsync(string name, TenantSettings settings) => await _cluster.Nodes[0].Api().Tenants.CreateAsync(name, settings);
}
