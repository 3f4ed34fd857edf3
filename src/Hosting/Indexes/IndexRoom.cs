namespace RaftKv.Hosting.Indexes;

/// <summary>The use of one quota by a tenant. A limit of 0 stands for none.</summary>
internal readonly record struct QuotaUse(TenantQuota Quota, long Used, long Limit);

/// <summary>Compares the size of a new index with the free part of its tenant's quotas.</summary>
internal static class IndexRoom
{
    /// <summary>Allows for the state of the build.</summary>
    private const int SpareBytes = 256;

    /// <summary>Returns the refusal of an index that does not fit; otherwise null.</summary>
    public static async Task<QuotaExceededException?> FindShortageAsync(
        this RecordStore store, IndexSteps steps, KnownIndexes known, IndexDefinition index, CancellationToken cancellationToken)
    {
        if (store.Client.Name is not { } tenant || store.Schemas.ReadQuotas is not { } read)
            return null;
        var quotas = Array.FindAll(await read(tenant, cancellationToken).ConfigureAwait(false), use => use.Limit > 0);
        if (quotas.Length == 0)
            return null;
        index = index with { Checks = store.Shape is { } shape ? [shape.ViewOf(index).CreateCheck(0, CheckState.Pending)] : [] };
        long keys = known.Entry is null ? 2 : 1, bytes = (known.Stored with { Indexes = [index] }).ToBytes().Length + SpareBytes;
        await foreach (var (key, record) in steps.ReadRecordsAsync().ConfigureAwait(false))
        {
            foreach (var entry in store.Keys.EntryKeys([index], key, record.Value))
                (keys, bytes) = (keys + 1, bytes + entry.Key.Length + store.Keys.LengthOfEntryValue(key));
        }

        foreach (var (quota, used, limit) in quotas)
        {
            var (needed, unit) = quota == TenantQuota.Keys ? (keys, "keys") : (bytes, "bytes");
            if (needed <= limit - used)
                continue;
            var message = $"The index {index.Name} of the records '{store.Keys.Prefix}' needs {needed} {unit}, but the tenant has room for "
                + $"{Math.Max(0, limit - used)} in its quota of {limit}. Raise the quota, or delete data. The index was not added.";
            return new(message) { Quota = quota, Limit = limit };
        }

        return null;
    }
}
