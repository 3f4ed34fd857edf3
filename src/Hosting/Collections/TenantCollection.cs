using System.Diagnostics.CodeAnalysis;
using RaftKv.Hosting.Requests;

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

    private protected TenantCollection(string key, ICollectionAccess access) => (Key, _access) = (key, access);

    /// <summary>Key of the collection in the tenant.</summary>
    public string Key { get; }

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
}
