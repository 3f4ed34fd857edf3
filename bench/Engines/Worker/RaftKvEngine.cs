using System.Runtime.CompilerServices;
using RaftKv.Hosting;

namespace RaftKv.Bench.Engines.Worker;

/// <summary>One embedded node with default settings, except for a memory budget above 0.</summary>
internal sealed class RaftKvEngine : IEngine
{
    private const int LongestPage = 1000;

    private readonly RaftKvNode _node;
    private readonly Tenant _tenant;

    public RaftKvEngine(string directory, string port, long budget)
    {
        _node = Start(directory, port, budget);
        _tenant = _node.DefaultTenant;
    }

    public bool IsBlocking => false;

    public static RaftKvNode Start(string directory, string port, long budget = 0)
    {
        var options = new RaftKvOptions { NodeName = "n1", DataDirectory = directory, Members = [new("n1", $"127.0.0.1:{port}")] };
        if (budget > 0)
            options.MemoryBytes = budget;
        var node = RaftKvNode.StartAsync(options).GetAwaiter().GetResult();
        node.FirstReady.Wait();
        return node;
    }

    public async ValueTask<ReadOnlyMemory<byte>> GetAsync(byte[] key) => (await _tenant.GetAsync(key))?.Value ?? default;

    public async ValueTask ScanAsync(byte[] from, ScanCheck check)
    {
        var options = new ScanOptions { PageSize = Math.Min(check.Missing, LongestPage) };
        await foreach (var item in _tenant.ScanRangeAsync(from, ReadOnlyMemory<byte>.Empty, options))
        {
            if (!check.Add(item.Key.Span, item.Entry.Value.Span))
                break;
        }
    }

    public async ValueTask PutAsync(byte[] key, byte[] value) => await _tenant.PutAsync(key, value);

    public async ValueTask LoadAsync(long[] ids)
    {
        using var batch = _tenant.CreateBatch();
        foreach (var id in ids)
            batch.Put(Records.Key(id), Records.Value(id));
        await _tenant.BatchAsync(batch);
    }

    public async Task LoadAllAsync(IEnumerable<long[]> batches)
    {
        // Version 0.5 lacks the method.
        if (typeof(Tenant).GetMember(nameof(Tenant.LoadAsync)).Length > 0)
        {
            await LoadInBulkAsync(batches);
            return;
        }

        foreach (var batch in batches)
            await LoadAsync(batch);
    }

    public async ValueTask UpdateAsync(byte[] key) => await _tenant.TransactAsync(async transaction =>
    {
        var entry = await transaction.GetAsync(key) ?? throw new InvalidDataException($"key {Records.IdOf(key)} is absent");
        transaction.Put(key, Records.Changed(entry.Value.Span));
    });

    public async ValueTask DeleteAsync(long[] ids)
    {
        using var batch = _tenant.CreateBatch();
        foreach (var id in ids)
            batch.Delete(Records.Key(id));
        await _tenant.BatchAsync(batch);
    }

    public async Task<long> FillAsync()
    {
        const int BatchKeys = 1000, MostKeys = 100_000_000;
        for (var accepted = 0; accepted < MostKeys; accepted += BatchKeys)
        {
            using var batch = _tenant.CreateBatch();
            for (var number = accepted; number < accepted + BatchKeys; number++)
                batch.Put(Records.Key(number * Records.Gap), Records.Value(number * Records.Gap));
            try
            {
                await _tenant.BatchAsync(batch);
            }
            catch (UnavailableException e) when (e.Cause == UnavailableCause.NoMemory)
            {
                return accepted;
            }
        }

        throw new InvalidDataException("the budget has refused no key");
    }

    public void Dispose() => _node.DisposeAsync().AsTask().Wait();

    [MethodImpl(MethodImplOptions.NoInlining)]
    private Task<long> LoadInBulkAsync(IEnumerable<long[]> batches)
    {
        return _tenant.LoadAsync(ListAsync());

        async IAsyncEnumerable<KeyValuePair<ReadOnlyMemory<byte>, ReadOnlyMemory<byte>>> ListAsync()
        {
            foreach (var batch in batches)
            {
                foreach (var id in batch)
                    yield return new(Records.Key(id), Records.Value(id));
            }
        }
    }
}
