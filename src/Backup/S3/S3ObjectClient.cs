using Amazon.Runtime;
using Amazon.S3;
using Amazon.S3.Model;
using RaftKv.Hosting;

namespace RaftKv.Backup.S3;

/// <summary>The requests of S3. Bodies are signed as a whole, because some compatible stores lack signed chunks.</summary>
internal sealed class S3ObjectClient(IAmazonS3 client) : IObjectClient
{
    private const string AnyObject = "*";

    public async Task<(IReadOnlyList<ListedFile> Files, string? Next)> ListAsync(
        string bucket, string prefix, string? page, CancellationToken cancellationToken)
    {
        var response = await client.ListObjectsV2Async(
            new() { BucketName = bucket, Prefix = prefix, Delimiter = "/", ContinuationToken = page }, cancellationToken).ConfigureAwait(false);
        // The SDK takes the page of a proxy for an empty listing.
        if (response.IsTruncated is not { } hasMore || (hasMore && string.IsNullOrEmpty(response.NextContinuationToken)))
            throw new InvalidDataException("the response is no listing");
        return ([.. (response.S3Objects ?? []).Select(o => new ListedFile(o.Key, o.Size, o.ETag))], hasMore ? response.NextContinuationToken : null);
    }

    public async Task ReadAsync(string bucket, string key, long offset, Memory<byte> into, CancellationToken cancellationToken)
    {
        using var response = await client.GetObjectAsync(
            new() { BucketName = bucket, Key = key, ByteRange = new(offset, offset + into.Length - 1) }, cancellationToken).ConfigureAwait(false);
        if (response.ContentLength != into.Length)
            throw new InvalidDataException("the response is not the range");
        await response.ResponseStream.ReadExactlyAsync(into, cancellationToken).ConfigureAwait(false);
    }

    public async Task PutAsync(string bucket, string key, Stream content, CancellationToken cancellationToken)
    {
        var request = new PutObjectRequest
        {
            BucketName = bucket, Key = key, InputStream = content, AutoCloseStream = false, UseChunkEncoding = false, IfNoneMatch = AnyObject,
        };
        _ = RequireReceipt((await client.PutObjectAsync(request, cancellationToken).ConfigureAwait(false)).ETag);
    }

    public async Task<string> BeginUploadAsync(string bucket, string key, CancellationToken cancellationToken) =>
        RequireReceipt((await client.InitiateMultipartUploadAsync(bucket, key, cancellationToken).ConfigureAwait(false)).UploadId);

    public async Task<string> PutPartAsync(ObjectUpload upload, Stream content, CancellationToken cancellationToken)
    {
        var request = new UploadPartRequest
        {
            BucketName = upload.Bucket, Key = upload.Key, UploadId = upload.Id, PartNumber = upload.Parts.Count + 1, InputStream = content,
            PartSize = content.Length, UseChunkEncoding = false,
        };
        return RequireReceipt((await client.UploadPartAsync(request, cancellationToken).ConfigureAwait(false)).ETag);
    }

    public async Task CompleteAsync(ObjectUpload upload, CancellationToken cancellationToken)
    {
        var request = new CompleteMultipartUploadRequest
        {
            BucketName = upload.Bucket, Key = upload.Key, UploadId = upload.Id, IfNoneMatch = AnyObject,
            PartETags = [.. upload.Parts.Select((tag, i) => new PartETag(i + 1, tag))],
        };
        _ = RequireReceipt((await client.CompleteMultipartUploadAsync(request, cancellationToken).ConfigureAwait(false)).ETag);
    }

    public Task AbortAsync(ObjectUpload upload, CancellationToken cancellationToken) =>
        client.AbortMultipartUploadAsync(upload.Bucket, upload.Key, upload.Id, cancellationToken);

    public Task DeleteAsync(string bucket, string key, CancellationToken cancellationToken) =>
        client.DeleteObjectAsync(bucket, key, cancellationToken);

    public (int Status, string? Code)? FindRefusal(Exception failure) =>
        failure is AmazonServiceException refusal && (int)refusal.StatusCode is >= 300 and var status ? (status, refusal.ErrorCode) : null;

    /// <summary>A wrong endpoint can answer 200 to any request, and store nothing.</summary>
    private static string RequireReceipt(string? receipt) =>
        string.IsNullOrEmpty(receipt) ? throw new InvalidDataException("the response has no receipt") : receipt;
}
