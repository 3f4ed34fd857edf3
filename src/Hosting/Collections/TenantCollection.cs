using System.Diagnostics.CodeAnalysis;
using System.Text;
using System.Text.Unicode;
using RaftKv.Engine;
using RaftKv.Engine.State;
using RaftKv.Engine.Store;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Transactions;

namespace RaftKv.Hosting.Collections;

/// <summary>A key that holds any number of elements. It exists while it has elements. Thread-safe, except in a transaction.</summary>
/// <remarks>
/// Options, exceptions and cancellation are those of <see cref="Tenant"/>. Each method ends with a <see cref="WrongValueException"/> if the key
/// is of another kind, and with an <see cref="UnavailableException"/> while the cluster lacks the feature level of the collection.
/// </remarks>
[SuppressMessage("Naming", "CA1711", Justification = "The elements are remote, so the type cannot implement ICollection.")]
public abstract class TenantCollection
{
    private readonly ICollectionAccess _access;

    private protected TenantCollection(TenantClient client, string key, ICollectionAccess access) => (Client, Key, _access) = (client, key, access);

    /// <summary>Key of the collection in the tenant.</summary>
    public string Key { get; }

    private protected TenantClient Client { get; }

    /// <summary>Returns the number of elements, 0 for a missing key.</summary>
    public ValueTask<long> CountAsync(ReadOptions options = default, CancellationToken cancellationToken = default) =>
        _access.CountAsync(options, cancellationToken);

    /// <summary>Removes all elements, and so the key and its expiry.</summary>
    public ValueTask ClearAsync(RequestOptions options = default, CancellationToken cancellationToken = default) =>
        _access.ClearAsync(options, cancellationToken);

    /// <summary>Sets the time after which the whole collection expires. Later changes of elements keep it.</summary>
    /// <remarks>A missing key stays missing and gets no expiry, so add elements first.</remarks>
    /// <param name="after">At least 1 ms; null for never.</param>
    /// <param name="options">Timeout and lock.</param>
    /// <param name="cancellationToken">Ends the wait.</param>
    public ValueTask ExpireAsync(TimeSpan? after, RequestOptions options = default, CancellationToken cancellationToken = default)
    {
        if (after is { } time)
            ArgumentOutOfRangeException.ThrowIfLessThan(time, TimeSpan.FromMilliseconds(1), nameof(after));
        return _access.ExpireAsync(TenantChecks.Expiry(new WriteOptions { ExpiresAfter = after }), options, cancellationToken);
    }

    /// <summary>Returns the buffer of this key in a transaction.</summary>
    private protected TBuffer Open<TBuffer>(TenantTransaction transaction, ValueKind kind, Func<byte[], TBuffer> create)
        where TBuffer : IBufferedCollection
    {
        ArgumentNullException.ThrowIfNull(transaction);
        return transaction.TryAdmit(Client)
            ? transaction.Open(_access.Key, kind, create)
            : throw new ArgumentException("The transaction belongs to another tenant than the collection.", nameof(transaction));
    }

    /// <summary>Checks and encodes a field, a member or a prefix of them. <paramref name="what"/> is the name of the parameter.</summary>
    private protected byte[] EncodeName(string name, string what, int ceiling = CommandLimits.NameCeiling)
    {
        var encoded = StrictText.Encode(name, what);
        return Client.Limits.CheckName(encoded.Length, what, ceiling) is { } sentence ? throw new TooLongException(sentence) : encoded;
    }

    /// <summary>Refuses bytes that are no UTF-8, because a text with replaced characters would name another element.</summary>
    private protected string DecodeName(byte[] name, string what) => Utf8.IsValid(name)
        ? Encoding.UTF8.GetString(name)
        : throw WrongValue($"The {what} '{PrintableText.OfKey(name)}' is no UTF-8 text, so only Redis clients can use it.");

    private protected ReadOnlyMemory<byte> EncodeValue<T>(T value, IValueSerializer<T> serializer)
    {
        var bytes = ValueBytes.Serialize(value, serializer);
        TenantChecks.Value(Client.Limits, bytes.Length);
        return bytes;
    }

    private protected WrongValueException WrongValue(string sentence) => TenantChecks.WrongValue(sentence, [.. _access.Key]);
}
