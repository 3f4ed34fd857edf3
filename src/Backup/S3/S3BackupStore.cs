using Amazon.S3;
using RaftKv.Hosting;

namespace RaftKv.Backup.S3;

/// <summary>Keeps backups in Amazon S3 and compatible stores, at URLs of the form s3://BUCKET/PREFIX. Thread-safe.</summary>
public sealed class S3BackupStore : BackupStore
{
    /// <summary>Creates a store for <see cref="RaftKvOptions.BackupStores"/>. It sends no request yet.</summary>
    /// <param name="client">The client with endpoint and credentials. It belongs to the application, and must outlive the node.</param>
    public S3BackupStore(IAmazonS3 client)
        : base("s3", () => new S3ObjectClient(client)) => ArgumentNullException.ThrowIfNull(client);
}
