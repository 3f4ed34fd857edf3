using System.Collections.Concurrent;
using System.Net;
using RaftKv.Hosting;

namespace RaftKv.Tests.Unit.Hosting.Backup;

/// <summary>A bucket in memory for small backups. A listing has pages of three objects.</summary>
internal sealed class ArchiveBucket : IObjectClient
{
    public const string Url = "s3://bucket/archive";

    public ConcurrentDictionary<string, byte[]> Objects { get; } = new();

    /// <summary>Runs at each step: "list", "next page", "read", "put", "answer of put" and "delete". It can fail or delay the request.</summary>
    public Func<string, CancellationToken, Task> OnStep { get; set; } = (_, _) => Task.CompletedTask;

    /// <summary>Number of listings of all files.</summary>
    public int Listings { get; private set; }

    /// <summary>Number of listings of the files with some beginning.</summary>
    public int PartialListings { get; private set; }

    public bool IsVersioned { get; set; }

    public BackupStore Store => new BucketStore(this);

    /// <summary>Makes some steps fail, and all others succeed.</summary>
    public void Refuse(string[] steps, HttpStatusCode status = HttpStatusCode.ServiceUnavailable) =>
        OnStep = (step, _) => steps.Contains(step) ? throw new HttpRequestException("Refused", null, status) : Task.CompletedTask;

    public async Task<(IReadOnlyList<ListedFile> Files, string? Next)> ListAsync(
        string bucket, string prefix, string? page, CancellationToken cancellationToken)
    {
        Listings += page is null && prefix.EndsWith('/') ? 1 : 0;
        PartialListings += page is null && !prefix.EndsWith('/') ? 1 : 0;
        await OnStep(page is null ? "list" : "next page", cancellationToken);
        var keys = Objects.Keys.Where(key => key.StartsWith(prefix, StringComparison.Ordinal) && string.CompareOrdinal(key, page) > 0)
            .Order(StringComparer.Ordinal).Take(3).ToList();
        return (keys.ConvertAll(key => new ListedFile(key, Objects[key].Length, "1")), keys.LastOrDefault());
    }

    public async Task ReadAsync(string bucket, string key, long offset, Memory<byte> into, CancellationToken cancellationToken)
    {
        await OnStep("read", cancellationToken);
        var content = Objects.GetValueOrDefault(key) ?? throw new HttpRequestException("NoSuchKey", null, HttpStatusCode.NotFound);
        content.AsMemory((int)offset, into.Length).CopyTo(into);
    }

    public async Task PutAsync(string bucket, string key, Stream content, CancellationToken cancellationToken)
    {
        await OnStep("put", cancellationToken);
        using var copy = new MemoryStream();
        await content.CopyToAsync(copy, cancellationToken);
        Objects[key] = copy.ToArray();
        await OnStep("answer of put", cancellationToken);
    }

    public async Task DeleteAsync(string bucket, string key, CancellationToken cancellationToken)
    {
        await OnStep("delete", cancellationToken);
        Objects.TryRemove(key, out _);
    }

    public Task<string> BeginUploadAsync(string bucket, string key, CancellationToken cancellationToken) => throw new NotSupportedException();

    public Task<string> PutPartAsync(ObjectUpload upload, Stream content, CancellationToken cancellationToken) => throw new NotSupportedException();

    public Task CompleteAsync(ObjectUpload upload, CancellationToken cancellationToken) => throw new NotSupportedException();

    public Task AbortAsync(ObjectUpload upload, CancellationToken cancellationToken) => throw new NotSupportedException();

    public bool HasVersions(string bucket) => IsVersioned;

    public (int Status, string? Code)? FindRefusal(Exception failure) =>
        failure is HttpRequestException { StatusCode: { } status } ? ((int)status, failure.Message) : null;

    private sealed class BucketStore(IObjectClient client) : BackupStore("s3", () => client);
}
