using RocksDbSharp;

namespace RaftKv.Bench.Engines.Worker;

/// <summary>RocksDB with the settings of its page "Setup Options and Basic Tuning".</summary>
internal sealed class RocksEngine : IEngine
{
    private readonly Lock _updater = new();
    private readonly WriteOptions _synced = new WriteOptions().SetSync(true);
    private readonly RocksDb _database;

    public RocksEngine(string directory)
    {
        var tables = new BlockBasedTableOptions()
            .SetBlockCache(Cache.CreateLru((ulong)GC.GetGCMemoryInfo().TotalAvailableMemoryBytes / 3))
            .SetBlockSize(16 << 10)
            .SetFilterPolicy(BloomFilterPolicy.Create(10, false))
            .SetCacheIndexAndFilterBlocks(true)
            .SetPinL0FilterAndIndexBlocksInCache(true);
        var options = new DbOptions().SetCreateIfMissing().SetBytesPerSync(1 << 20).SetCompression(Compression.Lz4).SetBlockBasedTableFactory(tables);
        Native.Instance.rocksdb_options_set_max_background_jobs(options.Handle, 6);
        _database = RocksDb.Open(options, directory);
    }

    public ValueTask<ReadOnlyMemory<byte>> GetAsync(byte[] key) => new(_database.Get(key));

    public ValueTask ScanAsync(byte[] from, ScanCheck check)
    {
        using var iterator = _database.NewIterator();
        iterator.Seek(from);
        while (iterator.Valid() && check.Add(iterator.Key(), iterator.Value()))
            iterator.Next();
        return default;
    }

    public ValueTask PutAsync(byte[] key, byte[] value)
    {
        _database.Put(key, value, writeOptions: _synced);
        return default;
    }

    public ValueTask LoadAsync(long[] ids)
    {
        using var batch = new WriteBatch();
        foreach (var id in ids)
            batch.Put(Records.Key(id), Records.Value(id));
        _database.Write(batch, _synced);
        return default;
    }

    public ValueTask UpdateAsync(byte[] key)
    {
        lock (_updater)
            return PutAsync(key, Records.Changed(_database.Get(key)));
    }

    public ValueTask DeleteAsync(long[] ids)
    {
        using var batch = new WriteBatch();
        foreach (var id in ids)
            batch.Delete(Records.Key(id));
        _database.Write(batch, _synced);
        return default;
    }

    public void Dispose() => _database.Dispose();
}
