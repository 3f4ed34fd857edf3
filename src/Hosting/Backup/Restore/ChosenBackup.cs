using RaftKv.Consensus.Tenants;
using RaftKv.Engine.Encryption;

namespace RaftKv.Hosting.Backup;

/// <summary>The open files of the moment that a <see cref="BackupChoice"/> has chosen. They can be read once.</summary>
/// <param name="chain">The files. This object closes them.</param>
/// <param name="addAdvice">Adds to the description of a damaged file how to do without the file.</param>
internal sealed class ChosenBackup(BackupChain chain, Func<string, string> addAdvice) : IDisposable
{
    /// <summary>Names of the tenants.</summary>
    public IReadOnlyList<string> Tenants { get; } = NamesOf(chain.Tenants);

    /// <inheritdoc cref="BackupChain.Preparation"/>
    public string? Preparation => chain.Preparation;

    public static IEnumerable<string> IncompleteOf(IReadOnlyList<BackupTenant> tenants) =>
        tenants.Where(t => t.Partitions.Any(p => p.IsLost)).Select(t => TenantDatabase.TenantOf(t.Name));

    /// <summary>True if an exception means that files of backups cannot be used. Its message is for operators then.</summary>
    public static bool IsUnreadable(Exception e) => e is IOException or InvalidDataException or UnauthorizedAccessException;

    public static List<string> NamesOf(IReadOnlyList<BackupTenant> tenants) =>
        [.. RestorePlan.WithoutDropped(tenants).Select(t => TenantDatabase.TenantOf(t.Name)).Distinct()];

    /// <exception cref="InvalidDataException">A file is damaged or cannot be read, or its key is missing or wrong.</exception>
    public static async Task<ChosenBackup> OpenAsync(
        BackupDirectory directory, BackupMoment moment, MasterKey? master, Func<string, string> addAdvice, CancellationToken cancellationToken)
    {
        try
        {
            return new(await directory.OpenAsync(moment, master, cancellationToken).ConfigureAwait(false), addAdvice);
        }
        catch (Exception e) when (IsUnreadable(e) && e is not BackupStoreException)
        {
            throw new InvalidDataException(addAdvice(e.Message.TrimEnd('.')), e);
        }
    }

    /// <summary>Returns the first tenant with lost partitions among some tenants, or among all for an empty list; null if there is none.</summary>
    public string? FindIncomplete(IReadOnlyList<string> tenants) =>
        IncompleteOf(chain.Tenants).FirstOrDefault(name => tenants.Count == 0 || tenants.Contains(name));

    /// <summary>Writes some tenants, or all for an empty list, as one full backup. It is plain, because the node may have another key.</summary>
    /// <exception cref="InvalidDataException">A file is damaged.</exception>
    /// <exception cref="IOException">A file cannot be read, or the destination has failed.</exception>
    public async Task CopyToAsync(Stream destination, IReadOnlyList<string> tenants, CancellationToken cancellationToken)
    {
        try
        {
            await chain.CopyToAsync(destination, tenants, null, cancellationToken).ConfigureAwait(false);
        }
        catch (InvalidDataException e)
        {
            throw new InvalidDataException(addAdvice(e.Message.TrimEnd('.')), e);
        }
    }

    /// <summary>Runs a restore or an export in this process with the result of <see cref="CopyToAsync"/>.</summary>
    /// <exception cref="IOException">A file is damaged or cannot be read. Nothing was restored.</exception>
    public Task<T> RestoreAsync<T>(IReadOnlyList<string> tenants, Func<Stream, Task<T>> restore)
    {
        chain.ShouldCompress = false;
        return BackupPipe.RunAsync((into, token) => CopyToAsync(into, tenants, token), restore);
    }

    /// <summary>Returns the namesakes that a restore would meet in a cluster.</summary>
    /// <exception cref="RestoreException">The options do not fit the backup.</exception>
    public Namesakes FindNamesakes(TenantOrigins present, RestoreOptions options) =>
        present.FindNamesakes(RestorePlan.Create(chain.Tenants, options).Select(static p => p.Target), chain.Header.Cluster, options);

    public void Dispose() => chain.Dispose();
}
