using RaftKv.Hosting.Keys;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Transactions;

namespace RaftKv.Hosting.Indexes;

/// <summary>Reads records. A key that another writer has turned into a collection or a lock counts as missing.</summary>
internal static class PlainValues
{
    public static ValueTask<IReadOnlyList<Entry?>> GetPlainAsync(this TenantTransaction transaction, ReadOnlyMemory<byte>[] keys) =>
        ReadAsync(keys, some => transaction.GetManyAsync(some));

    public static ValueTask<IReadOnlyList<Entry?>> GetPlainAsync(
        this TenantClient client, ReadOnlyMemory<byte>[] keys, ReadOptions options, CancellationToken cancellationToken) =>
        ReadAsync(keys, some => client.GetManyAsync(some, options, cancellationToken));

    private static async ValueTask<IReadOnlyList<Entry?>> ReadAsync(
        ReadOnlyMemory<byte>[] keys, Func<ReadOnlyMemory<byte>[], ValueTask<IReadOnlyList<Entry?>>> read)
    {
        try
        {
            return keys.Length == 0 ? [] : await read(keys).ConfigureAwait(false);
        }
        catch (WrongValueException)
        {
            if (keys.Length == 1)
                return [null];
            var first = await ReadAsync(keys[..(keys.Length / 2)], read).ConfigureAwait(false);
            var second = await ReadAsync(keys[(keys.Length / 2)..], read).ConfigureAwait(false);
            return [.. first, .. second];
        }
    }
}
