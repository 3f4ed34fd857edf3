using System.Net;
using System.Security.Cryptography;
using Amazon.Runtime;
using Amazon.S3;
using RaftKv.Backup.S3;
using RaftKv.Hosting.Backup;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Backup;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting.Backup;

/// <summary>The SDK of S3 against the rules of Cloudflare R2, Backblaze B2 and Object Lock. No request leaves the process.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class CompatibleStoreTests
{
    [Theory]
    [InlineData(100, false)]
    [InlineData(100, true)]
    [InlineData(2_500, false)]
    [InlineData(2_500, true)]
    public async Task A_strict_store_takes_an_upload_and_shows_whether_it_keeps_versions(int length, bool isBackblaze)
    {
        using var store = new StrictStore(isBackblaze);
        using var client = new AmazonS3Client(new BasicAWSCredentials(ObjectServer.User, ObjectServer.Secret), new AmazonS3Config
        {
            ServiceURL = "http://127.0.0.1", ForcePathStyle = true, AuthenticationRegion = "auto", MaxErrorRetry = 0,
            HttpClientFactory = new Factory(store),
        });
        var place = new BucketPlace(new(new S3BackupStore(client), TimeProvider.System), new("s3", "bucket", "p")) { Parts = new(1_000, 3) };
        var content = new byte[length];
        new Random(length).NextBytes(content);
        foreach (var name in new[] { "a", "b" })
            await place.CreateAsync(name, stream => stream.WriteAsync(content).AsTask(), default);
        await place.DeleteAsync("a", default);
        Assert.Equal([.. content, .. content], store.Received);
        Assert.Equal((isBackblaze ? 1 : 2, isBackblaze), (store.Conditions, place.HasVersions));
    }

    private sealed class Factory(StrictStore store) : HttpClientFactory
    {
        public override HttpClient CreateHttpClient(IClientConfig clientConfig) => new(store, disposeHandler: false);
    }

    /// <summary>Requires Content-MD5, refuses newer checksums and signed chunks, and fails once after it has read a body.</summary>
    private sealed class StrictStore(bool isBackblaze) : HttpMessageHandler
    {
        private int _bodies;

        public List<byte> Received { get; } = [];

        /// <summary>Number of requests with If-None-Match.</summary>
        public int Conditions { get; private set; }

        protected override async Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken cancellationToken)
        {
            var body = request.Content is null ? [] : await request.Content.ReadAsByteArrayAsync(cancellationToken);
            if (request.Method == HttpMethod.Put && ++_bodies == 1)
                return Refuse(500, "InternalError");
            Conditions += request.Headers.IfNoneMatch.Count;
            if ((isBackblaze && request.Headers.IfNoneMatch.Count > 0) || $"{request.Headers}".Contains("STREAMING", StringComparison.Ordinal)
                || request.Headers.Any(header => header.Key.Contains("checksum", StringComparison.OrdinalIgnoreCase)))
                return Refuse(501, "NotImplemented");
            if (request.Method == HttpMethod.Delete)
                return new(HttpStatusCode.NoContent) { Headers = { { "x-amz-delete-marker", isBackblaze ? "true" : "false" } } };
            if (request.Method == HttpMethod.Post)
                return new() { Content = new StringContent("<Result><UploadId>1</UploadId><ETag>1</ETag></Result>") };
            if (request.Content?.Headers.ContentMD5?.SequenceEqual(CryptographicOperations.HashData(HashAlgorithmName.MD5, body)) is not true)
                return Refuse(400, "InvalidRequest");
            Received.AddRange(body);
            return new() { Headers = { ETag = new("\"1\"") } };
        }

        private static HttpResponseMessage Refuse(int status, string code) =>
            new((HttpStatusCode)status) { Content = new StringContent($"<Error><Code>{code}</Code></Error>") };
    }
}
