using System.Runtime.CompilerServices;
using RaftKv.Engine.Store;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Transactions;

namespace RaftKv.Hosting.Collections;

/// <summary>
/// Different texts, in byte order. <see cref="Tenant.Set(string)"/> returns this handle, which can be kept. Redis clients see the same data.
/// </summary>
public sealed class TenantSet : TenantCollection
{
    // A set is stored like a hash with empty values.
    private readonly IHashAccess _access;

    internal TenantSet(TenantClient client, string key, IHashAccess access)
        : base(client, key, access) => _access = access;

    /// <summary>Adds a member. The set keeps its expiry.</summary>
    /// <returns>False if the set has the member already.</returns>
    public ValueTask<bool> AddAsync(string member, RequestOptions options = default, CancellationToken cancellationToken = default)
    {
        return ReadAsync(_access.PutAsync(EncodeName(member, nameof(member)), [], WriteCondition.IfAbsent, options, cancellationToken));

        static async ValueTask<bool> ReadAsync(ValueTask<PutResult> putting) => (await putting.ConfigureAwait(false)).Written;
    }

    /// <summary>Removes a member, and with the last one the key and its expiry.</summary>
    /// <returns>True if the set had the member.</returns>
    public ValueTask<bool> RemoveAsync(string member, RequestOptions options = default, CancellationToken cancellationToken = default) =>
        _access.RemoveAsync(EncodeName(member, nameof(member)), options, cancellationToken);

    /// <summary>Returns true if the set has the member.</summary>
    public ValueTask<bool> ContainsAsync(string member, ReadOptions options = default, CancellationToken cancellationToken = default)
    {
        return ReadAsync(_access.GetAsync(EncodeName(member, nameof(member)), options, cancellationToken));

        static async ValueTask<bool> ReadAsync(ValueTask<Entry?> reading) => await reading.ConfigureAwait(false) is not null;
    }

    /// <summary>Lists the members that begin with a prefix, in byte order.</summary>
    /// <remarks>Each page of at most 1,000 is one linearizable read. A member that exists during the whole scan is listed exactly once.</remarks>
    /// <exception cref="WrongValueException">During the enumeration: a Redis client has added a member that is no UTF-8.</exception>
    public IAsyncEnumerable<string> ScanAsync(string prefix = "", CancellationToken cancellationToken = default) =>
        new GuardedEnumerable<string>(ReadAllAsync(EncodeName(prefix, nameof(prefix)), cancellationToken));

    /// <summary>Returns the same set as part of a transaction: writes are kept until the delegate ends, and later reads see them.</summary>
    /// <remarks>
    /// After a call about one member, only a change of that member repeats the delegate. After a count or a scan, each change of the set does.
    /// Options and exceptions are as for <see cref="TenantHash{T}.In"/>.
    /// </remarks>
    public TenantSet In(TenantTransaction transaction) =>
        new(Client, Key, Open(transaction, ValueKind.Set, key => new BufferedHash(transaction, key, ValueKind.Set)));

    private async IAsyncEnumerable<string> ReadAllAsync(byte[] prefix, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        var access = _access.Pin();
        byte[]? cursor = null;
        do
        {
            var page = await access.ReadPageAsync(prefix, cursor, cancellationToken).ConfigureAwait(false);
            foreach (var (member, _) in page.Fields)
                yield return DecodeName(member, "member");
            cursor = page.Cursor;
        }
        while (cursor is not null);
    }
}
