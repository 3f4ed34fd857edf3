using RaftKv.Engine.State.Commands.Elements;
using RaftKv.Engine.State.Commands.Hashes;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;

namespace RaftKv.Hosting.Collections;

/// <summary>A hash outside of a transaction: each call is one request. Thread-safe.</summary>
internal sealed class StoredHash(Tenant tenant, byte[] key) : IHashAccess
{
    public byte[] Key => key;

    public async ValueTask<long> CountAsync(ReadOptions options, CancellationToken cancellationToken) =>
        (await tenant.QueryAsync(key, HashQueries.Count(key), options, cancellationToken).ConfigureAwait(false)).Count;

    // Delete and Expire accept a key of any kind, so a query of the hash comes first.
    public async ValueTask ClearAsync(RequestOptions options, CancellationToken cancellationToken) =>
        await tenant.ChangeAsync(key, into => DeleteCommand.Encode(into, key), options, cancellationToken, HashQueries.Count(key))
            .ConfigureAwait(false);

    public async ValueTask ExpireAsync(Expiry expiry, RequestOptions options, CancellationToken cancellationToken) =>
        await tenant.ChangeAsync(key, into => ExpireCommand.Encode(into, key, expiry), options, cancellationToken, HashQueries.Count(key))
            .ConfigureAwait(false);

    public async ValueTask<Entry?> GetAsync(byte[] field, ReadOptions options, CancellationToken cancellationToken)
    {
        var answer = await tenant.QueryAsync(key, HashQueries.Value(key, field), options, cancellationToken).ConfigureAwait(false);
        return HashQueries.ReadValue(answer) is { } value ? new Entry(value, answer.Revision, answer.ExpiresAt) : null;
    }

    public async ValueTask<PutResult> PutAsync(
        byte[] field, byte[] value, WriteCondition condition, RequestOptions options, CancellationToken cancellationToken)
    {
        var required = condition switch
        {
            WriteCondition.IfAbsent => ElementCondition.IfAbsent,
            WriteCondition.IfPresent => ElementCondition.IfPresent,
            _ => ElementCondition.None,
        };
        return (await tenant.ChangeAsync(
            key, into => ElementPutCommand.Encode(into, ValueKind.Hash, key, field, value, required), options, cancellationToken)
            .ConfigureAwait(false)).Result;
    }

    public async ValueTask<long> IncrementAsync(byte[] field, long delta, RequestOptions options, CancellationToken cancellationToken) =>
        (await tenant.ChangeAsync(key, into => HashIncrementCommand.Encode(into, key, field, delta), options, cancellationToken)
            .ConfigureAwait(false)).Number;

    public async ValueTask<bool> RemoveAsync(byte[] field, RequestOptions options, CancellationToken cancellationToken) =>
        (await tenant.ChangeAsync(key, into => ElementRemoveCommand.Encode(into, ValueKind.Hash, key, field), options, cancellationToken)
            .ConfigureAwait(false)).Number > 0;

    public async ValueTask<FieldPage> ReadPageAsync(byte[] prefix, byte[]? cursor, CancellationToken cancellationToken) => HashQueries.ReadPage(
        await tenant.QueryAsync(key, HashQueries.Page(key, prefix, cursor), default, cancellationToken).ConfigureAwait(false));
}
