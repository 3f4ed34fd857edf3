using Azure.Storage.Blobs;
using RaftKv.Hosting;

namespace RaftKv.Backup.Azure;

/// <summary>Keeps backups in Azure Blob Storage, at URLs of the form azblob://CONTAINER/PREFIX. Thread-safe.</summary>
public sealed class AzureBackupStore : BackupStore
{
    /// <summary>Creates a store for <see cref="RaftKvOptions.BackupStores"/>. It sends no request yet.</summary>
    /// <param name="client">The client with endpoint and credentials. It belongs to the application, and must outlive the node.</param>
    public AzureBackupStore(BlobServiceClient client)
        : base("azblob", () => new AzureObjectClient(client)) => ArgumentNullException.ThrowIfNull(client);
}
