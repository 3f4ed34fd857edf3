namespace RaftKv.Hosting.Backup;

/// <summary>Checks that files of an archive exist, without listing an object store. A store that does not answer throws.</summary>
internal static class ArchiveFiles
{
    /// <summary>True if a file exists and can be read.</summary>
    public static async Task<bool> HasAsync(this IBackupPlace place, string name, CancellationToken cancellationToken)
    {
        try
        {
            using var stream = place.OpenRead(new(name, Length: 1));
            return await stream.ReadAsync(new byte[1], cancellationToken).ConfigureAwait(false) == 1;
        }
        catch (Exception e) when (e is (IOException and not BackupStoreException) or UnauthorizedAccessException)
        {
            return false;
        }
    }

    /// <summary>
    /// True if a directory has all files of a chain, or a store has both ends. A bucket's expiry removes the first file first, and a node the last.
    /// </summary>
    public static async Task<bool> HasChainAsync(this IBackupPlace place, IReadOnlyList<string> names, CancellationToken cancellationToken) =>
        place is DirectoryPlace
            ? !names.Except((await place.ListAsync(cancellationToken).ConfigureAwait(false)).Select(file => file.Name)).Any()
            : await place.HasAsync(names[0], cancellationToken).ConfigureAwait(false)
                && await place.HasAsync(names[^1], cancellationToken).ConfigureAwait(false);
}
