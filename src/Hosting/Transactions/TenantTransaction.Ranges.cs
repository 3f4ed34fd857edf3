namespace RaftKv.Hosting.Transactions;

public sealed partial class TenantTransaction
{
    /// <summary>The body follows.</summary>
    public IAsyncEnumerable<KeyEntry> ScanAsync(KeyRange range, ScanOptions options = default) => throw new NotImplementedException();

    /// <summary>The body follows.</summary>
    public ValueTask<RangePage<KeyEntry>> GetPageAsync(KeyRange range, ScanOptions options = default) => throw new NotImplementedException();

    /// <summary>The body follows.</summary>
    public ValueTask<long> CountAsync(KeyRange range) => throw new NotImplementedException();

    /// <summary>The body follows.</summary>
    public ValueTask<long> DeleteRangeAsync(KeyRange range) => throw new NotImplementedException();

    /// <summary>The body follows.</summary>
    public ValueTask<IReadOnlyList<Entry?>> GetManyAsync(IEnumerable<ReadOnlyMemory<byte>> keys) => throw new NotImplementedException();

    /// <summary>The body follows.</summary>
    public ValueTask<IReadOnlyList<Entry?>> GetManyAsync(IEnumerable<string> keys) => throw new NotImplementedException();
}
