using RaftKv.Hosting;

namespace RaftKv.Bench.Restore;

/// <summary>Serves the subdirectories of a directory as read-only buckets. It delays each answer, and counts the reads.</summary>
internal sealed class DistantStore(string home, TimeSpan delay) : IObjectClient
{
    private const int PageSize = 1_000;

    private long _requests;
    private long _bytes;

    public BackupStore Store => new DistantBackupStore(this);

    /// <summary>Returns the reads since the last call.</summary>
    public (long Requests, long Bytes) ResetCounts() => (Interlocked.Exchange(ref _requests, 0), Interlocked.Exchange(ref _bytes, 0));

    public async Task<(IReadOnlyList<ListedFile> Files, string? Next)> ListAsync(
        string bucket, string prefix, string? page, CancellationToken cancellationToken)
    {
        await Task.Delay(delay, cancellationToken);
        var files = new DirectoryInfo(Path.Combine(home, bucket)).EnumerateFiles().Where(f => string.CompareOrdinal(f.Name, page) > 0)
            .OrderBy(f => f.Name, StringComparer.Ordinal).Take(PageSize).Select(f => new ListedFile(f.Name, f.Length, "1")).ToList();
        return (files, files.Count == PageSize ? files[^1].Name : null);
    }

    public async Task ReadAsync(string bucket, string key, long offset, Memory<byte> into, CancellationToken cancellationToken)
    {
        Interlocked.Increment(ref _requests);
        Interlocked.Add(ref _bytes, into.Length);
        await Task.Delay(delay, cancellationToken);
        await using var file = File.OpenRead(Path.Combine(home, bucket, key));
        file.Position = offset;
        await file.ReadExactlyAsync(into, cancellationToken);
    }

    public Task PutAsync(string bucket, string key, Stream content, CancellationToken cancellationToken) => throw ReadOnly();

    public Task<string> BeginUploadAsync(string bucket, string key, CancellationToken cancellationToken) => throw ReadOnly();

    public Task<string> PutPartAsync(ObjectUpload upload, Stream content, CancellationToken cancellationToken) => throw ReadOnly();

    public Task CompleteAsync(ObjectUpload upload, CancellationToken cancellationToken) => throw ReadOnly();

    public Task AbortAsync(ObjectUpload upload, CancellationToken cancellationToken) => throw ReadOnly();

    public Task DeleteAsync(string bucket, string key, CancellationToken cancellationToken) => throw ReadOnly();

    public (int Status, string? Code)? FindRefusal(Exception failure) => null;

    private static NotSupportedException ReadOnly() => new("the store is only read");

    private sealed class DistantBackupStore(DistantStore client) : BackupStore("s3", () => client);
}
