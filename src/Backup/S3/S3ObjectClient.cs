using System.Collections.Concurrent;
using System.Security.Cryptography;
using Amazon.Runtime;
using Amazon.S3;
using Amazon.S3.Model;
using RaftKv.Hosting;

namespace RaftKv.Backup.S3;

/// <summary>The requests of S3. Bodies are signed as a whole, because some compatible stores lack signed chunks.</summary>
internal sealed class S3ObjectClient(IAmazonS3 client) : IObjectClient
{
    private const string AnyObject = "*";

    /// <summary>Ending of the names of Amazon's directory buckets.</summary>
    private const string DirectoryBucket = "--x-s3";

    private readonly ConcurrentDictionary<string, bool> _hasVersions = [];
    private volatile bool _lacksConditions;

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
        var digest = await DigestAsync(bucket, content, cancellationToken).ConfigureAwait(false);
        await CreateAsync(async condition =>
        {
            content.Position = 0;
            var request = new PutObjectRequest
            {
                BucketName = bucket, Key = key, InputStream = content, AutoCloseStream = false, UseChunkEncoding = false, IfNoneMatch = condition,
                MD5Digest = digest, DisableDefaultChecksumValidation = digest is not null,
            };
            return (await client.PutObjectAsync(request, cancellationToken).ConfigureAwait(false)).ETag;
        }).ConfigureAwait(false);
    }

    public async Task<string> BeginUploadAsync(string bucket, string key, CancellationToken cancellationToken) =>
        RequireReceipt((await client.InitiateMultipartUploadAsync(bucket, key, cancellationToken).ConfigureAwait(false)).UploadId);

    public async Task<string> PutPartAsync(ObjectUpload upload, Stream content, CancellationToken cancellationToken)
    {
        var digest = await DigestAsync(upload.Bucket, content, cancellationToken).ConfigureAwait(false);
        var request = new UploadPartRequest
        {
            BucketName = upload.Bucket, Key = upload.Key, UploadId = upload.Id, PartNumber = upload.Parts.Count + 1, InputStream = content,
            PartSize = content.Length, UseChunkEncoding = false, MD5Digest = digest, DisableDefaultChecksumValidation = digest is not null,
        };
        return RequireReceipt((await client.UploadPartAsync(request, cancellationToken).ConfigureAwait(false)).ETag);
    }

    public Task CompleteAsync(ObjectUpload upload, CancellationToken cancellationToken) => CreateAsync(async condition =>
    {
        var request = new CompleteMultipartUploadRequest
        {
            BucketName = upload.Bucket, Key = upload.Key, UploadId = upload.Id, IfNoneMatch = condition,
            PartETags = [.. upload.Parts.Select((tag, i) => new PartETag(i + 1, tag))],
        };
        return (await client.CompleteMultipartUploadAsync(request, cancellationToken).ConfigureAwait(false)).ETag;
    });

    public Task AbortAsync(ObjectUpload upload, CancellationToken cancellationToken) =>
        client.AbortMultipartUploadAsync(upload.Bucket, upload.Key, upload.Id, cancellationToken);

    public async Task DeleteAsync(string bucket, string key, CancellationToken cancellationToken) =>
        _hasVersions[bucket] = (await client.DeleteObjectAsync(bucket, key, cancellationToken).ConfigureAwait(false)).DeleteMarker == "true";

    public bool HasVersions(string bucket) => _hasVersions.GetValueOrDefault(bucket);

    public (int Status, string? Code)? FindRefusal(Exception failure) =>
        failure is AmazonServiceException refusal && (int)refusal.StatusCode is >= 300 and var status ? (status, refusal.ErrorCode) : null;

    /// <summary>A wrong endpoint can answer 200 to any request, and store nothing.</summary>
    private static string RequireReceipt(string? receipt) =>
        string.IsNullOrEmpty(receipt) ? throw new InvalidDataException("the response has no receipt") : receipt;

    /// <summary>
    /// Returns the header Content-MD5; null for a directory bucket, which keeps the SDK's checksum. A bucket with Object Lock requires a checksum
    /// for each part, and some compatible stores refuse the newer ones.
    /// </summary>
    private static async Task<string?> DigestAsync(string bucket, Stream content, CancellationToken cancellationToken)
    {
        if (bucket.EndsWith(DirectoryBucket, StringComparison.Ordinal))
            return null;
#pragma warning disable CA5351 // the protocol's checksum; the signature protects the body
        var digest = await MD5.HashDataAsync(content, cancellationToken).ConfigureAwait(false);
#pragma warning restore CA5351
        content.Position = 0;
        return Convert.ToBase64String(digest);
    }

    /// <summary>Creates an object with If-None-Match, or without it if the store lacks it, as Backblaze B2 does. Names have a random part.</summary>
    private async Task CreateAsync(Func<string?, Task<string?>> send)
    {
        var condition = _lacksConditions ? null : AnyObject;
        try
        {
            _ = RequireReceipt(await send(condition).ConfigureAwait(false));
        }
        catch (AmazonServiceException e) when (condition is not null && FindRefusal(e) is (501, _) or (_, "NotImplemented"))
        {
            _ = RequireReceipt(await send(null).ConfigureAwait(false));
            _lacksConditions = true;
        }
    }
}
