using Microsoft.AspNetCore.Identity;
using RaftKv.Hosting;
using RaftKv.Hosting.Indexes;

namespace RaftKv.Identity;

/// <summary>Writes users or roles with a check of their concurrency stamps. Each write is one transaction.</summary>
/// <remarks>Invariant: a failed result means that nothing was changed. An outage is an exception (<c>IdentityFailoverTests</c>).</remarks>
internal abstract class IdentityRecords<T>(Tenant tenant, IdentityErrorDescriber errors) : IDisposable
    where T : class
{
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

    protected abstract IdentityError DescribeDuplicateName(T item);

    /// <summary>Runs in the transaction, before the write. Returns the reason to refuse it, or null.</summary>
    protected abstract ValueTask<IdentityError?> PrepareAsync(TransactionRecords<T> records, T item, T? stored);

    private async Task<IdentityResult> WriteAsync(T item, bool isNew, CancellationToken cancellationToken)
    {
        var (id, expected) = (IdOf(item), GetStamp(item));
        ArgumentException.ThrowIfNullOrEmpty(id);
        IdentityResult? result = null;
        SetStamp(item, Guid.NewGuid().ToString());
        try
        {
            return result = await tenant.TransactAsync(tx => TryPutAsync(Records.In(tx)), cancellationToken: cancellationToken);
        }
        finally
        {
            // If a write with an unknown outcome has taken effect, the old stamp refuses its repetition.
            if (result is not { Succeeded: true })
                SetStamp(item, expected);
        }

        async Task<IdentityResult> TryPutAsync(TransactionRecords<T> records)
        {
            var stored = (await records.GetAsync(id))?.Value;
            if (isNew && stored is not null)
                return IdentityResult.Failed(new IdentityError { Code = "DuplicateId", Description = $"The id '{id}' is already taken." });
            if (!isNew && (stored is null || GetStamp(stored) != expected))
                return IdentityResult.Failed(errors.ConcurrencyFailure());
            if (await PrepareAsync(records, item, stored) is { } error)
                return IdentityResult.Failed(error);
            try
            {
                await records.PutAsync(id, item);
                return IdentityResult.Success;
            }
            catch (DuplicateValueException e) when (e.Index == IndexNames.Name)
            {
                return IdentityResult.Failed(DescribeDuplicateName(item));
            }
        }
    }
}

/// <summary>Names of the indexes of users and roles. They are stored, and never change.</summary>
internal static class IndexNames
{
    public const string Name = "name", Email = "email", Login = "login", Claim = "claim", Membership = "membership", Passkey = "passkey";
}
