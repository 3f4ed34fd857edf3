using Azure;
using Azure.Storage;
using Azure.Storage.Blobs;
using Azure.Storage.Blobs.Models;
using Azure.Storage.Blobs.Specialized;
using RaftKv.Hosting;

namespace RaftKv.Backup.Azure;

/// <summary>The requests of Azure Blob Storage. A part is a block, which stays invisible until its list is committed.</summary>
internal sealed class AzureObjectClient(BlobServiceClient client) : IObjectClient
{
    /// <summary>The SDK parses a page as a whole, and its default of 5,000 names takes tens of megabytes.</summary>
    private const int PageSize = 1_000;

    private volatile bool _hasVersions;

    private static BlobRequestConditions IfFree => new() { IfNoneMatch = ETag.All };

    /// <summary>Makes the store refuse bytes that were damaged on the way. Azure's signature does not cover a request's body.</summary>
    private static UploadTransferValidationOptions Checksum => new() { ChecksumAlgorithm = StorageChecksumAlgorithm.MD5 };

    public async Task<(IReadOnlyList<ListedFile> Files, string? Next)> ListAsync(
        string bucket, string prefix, string? page, CancellationToken cancellationToken)
    {
        var found = await client.GetBlobContainerClient(bucket)
            .GetBlobsByHierarchyAsync(BlobTraits.None, BlobStates.None, "/", prefix, cancellationToken)
            .AsPages(page, PageSize).FirstAsync(cancellationToken).ConfigureAwait(false);
        var blobs = found.Values.Where(item => item.IsBlob).Select(item => item.Blob);
        return ([.. blobs.Select(b => new ListedFile(b.Name, b.Properties.ContentLength, b.Properties.ETag?.ToString()))], found.ContinuationToken);
    }

    public async Task ReadAsync(string bucket, string key, long offset, Memory<byte> into, CancellationToken cancellationToken)
    {
        var options = new BlobDownloadOptions { Range = new(offset, into.Length) };
        using var response = (await BlobOf(bucket, key).DownloadStreamingAsync(options, cancellationToken).ConfigureAwait(false)).Value;
        if (response.Details.ContentLength != into.Length)
            throw new InvalidDataException("the response is not the range");
        await response.Content.ReadExactlyAsync(into, cancellationToken).ConfigureAwait(false);
    }

    public async Task PutAsync(string bucket, string key, Stream content, CancellationToken cancellationToken)
    {
        var options = new BlobUploadOptions { Conditions = IfFree, TransferValidation = Checksum };
        _hasVersions = (await BlobOf(bucket, key).UploadAsync(content, options, cancellationToken).ConfigureAwait(false)).Value.VersionId is not null;
    }

    /// <summary>Azure has no id for an upload. Random ids of blocks keep two writers of one name apart.</summary>
    public Task<string> BeginUploadAsync(string bucket, string key, CancellationToken cancellationToken) => Task.FromResult("");

    public async Task<string> PutPartAsync(ObjectUpload upload, Stream content, CancellationToken cancellationToken)
    {
        // 32 hexadecimal digits are valid Base64.
        var block = Guid.NewGuid().ToString("N");
        var options = new BlockBlobStageBlockOptions { TransferValidation = Checksum };
        await BlobOf(upload.Bucket, upload.Key).StageBlockAsync(block, content, options, cancellationToken).ConfigureAwait(false);
        return block;
    }

    public Task CompleteAsync(ObjectUpload upload, CancellationToken cancellationToken) =>
        BlobOf(upload.Bucket, upload.Key).CommitBlockListAsync(upload.Parts, new CommitBlockListOptions { Conditions = IfFree }, cancellationToken);

    /// <summary>Azure discards uncommitted blocks after a week.</summary>
    public Task AbortAsync(ObjectUpload upload, CancellationToken cancellationToken) => Task.CompletedTask;

    public Task DeleteAsync(string bucket, string key, CancellationToken cancellationToken) =>
        BlobOf(bucket, key).DeleteAsync(cancellationToken: cancellationToken);

    /// <summary>Versioning is a setting of the whole account.</summary>
    public bool HasVersions(string bucket) => _hasVersions;

    public (int Status, string? Code)? FindRefusal(Exception failure) =>
        failure is RequestFailedException { Status: >= 300 } refusal ? (refusal.Status, refusal.ErrorCode) : null;

    private BlockBlobClient BlobOf(string container, string name) => client.GetBlobContainerClient(container).GetBlockBlobClient(name);
}
