namespace RaftKv.Bench.Engines.Worker;

/// <summary>A storage engine under measurement. Only <see cref="PutAsync"/> has concurrent callers.</summary>
internal interface IEngine : IDisposable
{
    /// <summary>True if a call blocks, so that each caller needs a thread.</summary>
    bool IsBlocking => true;

    /// <summary>Returns a copy of the value; empty if the key is absent.</summary>
    ValueTask<ReadOnlyMemory<byte>> GetAsync(byte[] key);

    /// <summary>Passes copies of keys and values to the check, in key order, until it has enough.</summary>
    ValueTask ScanAsync(byte[] from, ScanCheck check);

    ValueTask PutAsync(byte[] key, byte[] value);

    /// <summary>Writes the records with these ids in one atomic batch.</summary>
    ValueTask LoadAsync(long[] ids);

    /// <summary>Writes the records of all batches. Each batch is synced, but the next one need not wait for that.</summary>
    async Task LoadAllAsync(IEnumerable<long[]> batches)
    {
        foreach (var batch in batches)
            await LoadAsync(batch);
    }

    /// <summary>Replaces a value with <see cref="Records.Changed"/> of it, atomically.</summary>
    ValueTask UpdateAsync(byte[] key);

    /// <summary>Deletes the records with these ids in one atomic batch.</summary>
    ValueTask DeleteAsync(long[] ids) => throw new NotSupportedException();

    /// <summary>Writes ascending keys until the memory budget refuses them. Returns the number of accepted keys.</summary>
    Task<long> FillAsync() => throw new NotSupportedException();
}
