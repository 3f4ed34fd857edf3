using RaftKv.Hosting.Settings;

namespace RaftKv.Hosting;

/// <summary>
/// An object store for backups, which makes its URLs work wherever a directory does. The packages RaftKv.Backup.S3 and RaftKv.Backup.Azure have
/// one each. See <see cref="RaftKvOptions.BackupStores"/>. Thread-safe.
/// </summary>
public abstract class BackupStore
{
    private readonly Lazy<IObjectClient> _client;

    private protected BackupStore(string scheme, Func<IObjectClient> connect) =>
        (Scheme, _client) = (scheme, new(connect, LazyThreadSafetyMode.PublicationOnly));

    /// <summary>Scheme of the store's URLs, such as "s3".</summary>
    public string Scheme { get; }

    /// <summary>The client. It is created at the first use, so that a start does not load an SDK.</summary>
    /// <exception cref="IOException">The settings of the store are missing or wrong.</exception>
    internal IObjectClient Client => _client.Value;

    /// <summary>True if a request has succeeded. A later failure without a status is then an outage, and no wrong endpoint.</summary>
    internal bool HasAnswered { get; set; }

    /// <summary>Checks that a location is no URL, or one of the stores.</summary>
    /// <exception cref="ArgumentException">No store has the URL's scheme.</exception>
    internal static void Require(IEnumerable<BackupStore> stores, string? location, string option)
    {
        if (location is not null && BackupUrl.IsUrl(location))
            _ = Find(stores, BackupUrl.Parse(location, option), option);
    }

    /// <summary>Returns the last store with the scheme of a URL.</summary>
    /// <exception cref="ArgumentException">No store has the scheme.</exception>
    internal static BackupStore Find(IEnumerable<BackupStore> stores, BackupUrl url, string option) =>
        stores.LastOrDefault(store => store.Scheme == url.Scheme) ?? throw new ArgumentException($"{option} begins with {url.Scheme}://; "
            + url.Scheme switch
            {
                "s3" => "add an S3BackupStore of the package RaftKv.Backup.S3 to BackupStores.",
                "azblob" => "add an AzureBackupStore of the package RaftKv.Backup.Azure to BackupStores.",
                _ => "allowed: a path, s3://BUCKET/PREFIX or azblob://CONTAINER/PREFIX.",
            });
}
