namespace RaftKv.Hosting;

public sealed partial class Tenant
{
    /// <summary>The body follows.</summary>
    public IAsyncEnumerable<KeyEntry> ScanAsync(KeyRange range, ScanOptions options = default, CancellationToken cancellationToken = default) =>
        throw new NotImplementedException();

    /// <summary>The body follows.</summary>
    public ValueTask<RangePage<KeyEntry>> GetPageAsync(KeyRange range, ScanOptions options = default, CancellationToken cancellationToken = default) =>
        throw new NotImplementedException();

    /// <summary>The body follows.</summary>
    public ValueTask<long> CountAsync(KeyRange range, ReadOptions options = default, CancellationToken cancellationToken = default) =>
        throw new NotImplementedException();

    /// <summary>The body follows.</summary>
    public ValueTask<long> DeleteRangeAsync(KeyRange range, RequestOptions options = default, CancellationToken cancellationToken = default) =>
        throw new NotImplementedException();

    /// <summary>The body follows.</summary>
    public ValueTask<IReadOnlyList<Entry?>> GetManyAsync(IEnumerable<ReadOnlyMemory<byte>> keys, ReadOptions options = default, CancellationToken cancellationToken = default) =>
        throw new NotImplementedException();

    /// <summary>The body follows.</summary>
    public ValueTask<IReadOnlyList<Entry?>> GetManyAsync(IEnumerable<string> keys, ReadOptions options = default, CancellationToken cancellationToken = default) =>
        throw new NotImplementedException();
}
