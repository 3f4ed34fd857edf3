using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Logging;
using RaftKv.Hosting.Requests;
using RaftKv.Tests.Harness.Backup;

namespace RaftKv.Tests.Unit.Hosting.Backup;

/// <summary>Serves objects as the read-only S3 bucket <c>bucket</c> on a free port of 127.0.0.1, and delays each answer.</summary>
internal sealed class DistantBucket(WebApplication app) : IAsyncDisposable
{
    public const string Url = "s3://bucket";

    private const int PageSize = 1_000;

    /// <summary>The variables with which a process reaches this store, and no other.</summary>
    public (string Name, string Value)[] Variables =>
    [
        ("AWS_ENDPOINT_URL", app.Urls.Single()), ("AWS_ENDPOINT_URL_S3", app.Urls.Single()), ("AWS_REGION", "us-east-1"),
        ("AWS_ACCESS_KEY_ID", ObjectServer.User), ("AWS_SECRET_ACCESS_KEY", ObjectServer.Secret), ("AWS_SESSION_TOKEN", ""),
        ("AWS_EC2_METADATA_DISABLED", "true"), ("AWS_CONFIG_FILE", "/missing"), ("AWS_SHARED_CREDENTIALS_FILE", "/missing"),
        ("no_proxy", "127.0.0.1"),
    ];

    public static async Task<DistantBucket> StartAsync(IReadOnlyDictionary<string, byte[]> objects, TimeSpan delay)
    {
        var builder = WebApplication.CreateSlimBuilder();
        builder.Logging.ClearProviders();
        var app = builder.Build();
        app.Urls.Add("http://127.0.0.1:0");
        app.Run(async context =>
        {
            await ClientClock.Default.DelayAsync(delay, context.RequestAborted);
            var answer = context.Request.Query.ContainsKey("list-type")
                ? Results.Text(List(objects, context.Request.Query["continuation-token"]), "application/xml")
                : Results.Bytes(objects[context.Request.Path.Value!.Split('/')[^1]], enableRangeProcessing: true);
            await answer.ExecuteAsync(context);
        });
        await app.StartAsync();
        return new(app);
    }

    public ValueTask DisposeAsync() => app.DisposeAsync();

    private static string List(IReadOnlyDictionary<string, byte[]> objects, string? after)
    {
        var names = objects.Keys.Where(name => string.CompareOrdinal(name, after) > 0).Order(StringComparer.Ordinal).Take(PageSize).ToList();
        var rows = names.Select(name => $"<Contents><Key>{name}</Key><Size>{objects[name].Length}</Size><ETag>1</ETag></Contents>");
        var end = names.Count < PageSize ? "<IsTruncated>false</IsTruncated>"
            : $"<IsTruncated>true</IsTruncated><NextContinuationToken>{names[^1]}</NextContinuationToken>";
        return $"<ListBucketResult>{string.Concat(rows)}{end}</ListBucketResult>";
    }
}
