namespace RaftKv.Hosting.Collections;

/// <summary>Executes the calls of a <see cref="TenantHash{T}"/> or a <see cref="TenantSet"/> on bytes. It may keep the arguments.</summary>
internal interface IHashAccess : ICollectionAccess
{
    /// <summary>Returns an access for the pages of a scan, which stays with one tenant. A transaction does so by itself.</summary>
    IHashAccess Pin() => this;

    ValueTask<Entry?> GetAsync(byte[] field, ReadOptions options, CancellationToken cancellationToken);

    ValueTask<PutResult> PutAsync(byte[] field, byte[] value, WriteCondition condition, RequestOptions options, CancellationToken cancellationToken);

    ValueTask<long> IncrementAsync(byte[] field, long delta, RequestOptions options, CancellationToken cancellationToken);

    ValueTask<bool> RemoveAsync(byte[] field, RequestOptions options, CancellationToken cancellationToken);

    /// <summary>Reads the first page of the fields with a prefix, or the one that follows <see cref="FieldPage.Cursor"/>.</summary>
    ValueTask<FieldPage> ReadPageAsync(byte[] prefix, byte[]? cursor, CancellationToken cancellationToken);
}

/// <summary>Fields with their values, in byte order.</summary>
/// <param name="Fields">The fields. A page before the last one can be empty.</param>
/// <param name="Cursor">Inclusive end of the range that the page covers; null for the last page.</param>
internal sealed record FieldPage(List<(byte[] Field, byte[] Value)> Fields, byte[]? Cursor);
