using Microsoft.AspNetCore.Identity;
using RaftKv.Hosting;
using RaftKv.Hosting.Indexes;
using RaftKv.Hosting.Transactions;

namespace RaftKv.Identity;

/// <summary>Writes users or roles with a check of their concurrency stamps. Each write is one transaction.</summary>
/// <remarks>Invariant: a failed result means that nothing was changed. An outage is an exception (<c>IdentityFailoverTests</c>).</remarks>
internal abstract class IdentityRecords<T>(Tenant tenant, IdentityErrorDescriber errors) : IDisposable
    where T : class
{
    /// <summary>The limit of Identity's own schema for databases. Its validators check no length.</summary>
    private const int MaxTextLength = 256;

    protected RecordSet<T> Records { get; } = tenant.Records<T>();

    protected IdentityErrorDescriber Errors => errors;

    public Task<IdentityResult> CreateAsync(T item, CancellationToken cancellationToken) => WriteAsync(item, isNew: true, cancellationToken);

    public Task<IdentityResult> UpdateAsync(T item, CancellationToken cancellationToken) => WriteAsync(item, isNew: false, cancellationToken);

    public Task<IdentityResult> DeleteAsync(T item, CancellationToken cancellationToken) => tenant.TransactAsync(async tx =>
    {
        if (await Records.In(tx).GetAsync(IdOf(item)) is not { } stored || GetStamp(stored.Value) != GetStamp(item))
            return IdentityResult.Failed(errors.ConcurrencyFailure());
        await Records.In(tx).DeleteAsync(stored.Key);
        return IdentityResult.Success;
    }, cancellationToken: cancellationToken);

    public async Task<T?> FindByIdAsync(string? id, CancellationToken cancellationToken)
    {
        try
        {
            return id is null ? null : (await Records.GetAsync(id, cancellationToken: cancellationToken))?.Value;
        }
        catch (TooLongException)
        {
            return null;
        }
    }

    public async Task<T?> FindByNameAsync(string normalizedName, CancellationToken cancellationToken) =>
        (await Records.FindAsync(IndexNames.Name, normalizedName, cancellationToken: cancellationToken))?.Value;

    /// <summary>Identity's interfaces require this method. The tenant belongs to the host.</summary>
    public void Dispose() => GC.SuppressFinalize(this);

    protected abstract string IdOf(T item);

    protected abstract string? GetStamp(T item);

    protected abstract void SetStamp(T item, string? stamp);

    /// <summary>Returns the error for a value that another record has; null for an index of the application.</summary>
    protected abstract IdentityError? DescribeDuplicate(T item, string index);

    /// <summary>Returns the texts whose length is limited, with the names of their properties.</summary>
    protected abstract (string Name, string? Text)[] TextsOf(T item);

    /// <summary>True if a full tenant must admit an update. The call can change <paramref name="stored"/>.</summary>
    protected virtual bool MayExceedQuota(T item, T stored) => false;

    /// <summary>Sets the properties that belong to the store, before each attempt of a write.</summary>
    protected virtual void Complete(T item, T? stored)
    {
    }

    private async Task<IdentityResult> WriteAsync(T item, bool isNew, CancellationToken cancellationToken)
    {
        var (id, expected) = (IdOf(item), GetStamp(item));
        ArgumentException.ThrowIfNullOrEmpty(id);
        IdentityResult? result = null;
        SetStamp(item, Guid.NewGuid().ToString());
        try
        {
            return result = await tenant.TransactAsync(TryPutAsync, cancellationToken: cancellationToken);
        }
        finally
        {
            // If a write with an unknown outcome has taken effect, the old stamp refuses its repetition.
            if (result is not { Succeeded: true })
                SetStamp(item, expected);
        }

        async Task<IdentityResult> TryPutAsync(TenantTransaction transaction)
        {
            var records = Records.In(transaction);
            var stored = (await records.GetAsync(id))?.Value;
            if (isNew && stored is not null)
                return IdentityResult.Failed(new IdentityError { Code = "DuplicateId", Description = $"The id '{id}' is already taken." });
            if (!isNew && (stored is null || GetStamp(stored) != expected))
                return IdentityResult.Failed(errors.ConcurrencyFailure());
            // A stored text can be longer, and must not keep its user from a lockout.
            var changed = TextsOf(item).Except(stored is null ? [] : TextsOf(stored));
            if (changed.FirstOrDefault(static each => each.Text?.Length > MaxTextLength).Name is { } name)
                return IdentityResult.Failed([new() { Code = $"Invalid{name}", Description = $"{name} has over {MaxTextLength} characters." }]);
            Complete(item, stored);
            transaction.IsBeyondQuota = stored is not null && MayExceedQuota(item, stored);
            try
            {
                await records.PutAsync(id, item);
                return IdentityResult.Success;
            }
            catch (DuplicateValueException e) when (DescribeDuplicate(item, e.Index) is { } error)
            {
                return IdentityResult.Failed(error);
            }
        }
    }
}

/// <summary>Names of the indexes of users and roles. They are stored, and never change.</summary>
internal static class IndexNames
{
    public const string Name = "name", Email = "email", Login = "login", Claim = "claim", Membership = "membership", Passkey = "passkey";
}
