using System.Collections.Concurrent;
using System.Net;
using System.Runtime.CompilerServices;
using RaftKv.Hosting;

namespace RaftKv.Tests.Harness.Backup;

/// <summary>An object store in memory for s3:// URLs, with one bucket and three names on a page. Thread-safe.</summary>
internal sealed class MemoryObjects : IObjectClient
{
    private const int PageSize = 3;

    private long _bytesRead;

    public long BytesRead => Interlocked.Read(ref _bytesRead);

    public BackupStore Store => new MemoryBackupStore(this);

    public ConcurrentDictionary<string, byte[]> Objects { get; } = [];

    /// <summary>The parts of unfinished uploads.</summary>
    public ConcurrentDictionary<string, List<byte[]>> Uploads { get; } = [];

    /// <summary>Called with the name of the method before each request. It can wait, or throw a <see cref="Refusal"/>.</summary>
    public Func<string, CancellationToken, Task>? BeforeRequest { get; set; }

    /// <summary>Called after each request has taken effect. It can throw, so that the answer is lost.</summary>
    public Action? AfterRequest { get; set; }

    /// <summary>The lengths of the parts that were sent from memory.</summary>
    public ConcurrentQueue<long> PartsFromMemory { get; } = [];

    public static Exception Refusal(int status, string code) => new HttpRequestException(code, null, (HttpStatusCode)status);

    public async Task<(IReadOnlyList<ListedFile> Files, string? Next)> ListAsync(
        string bucket, string prefix, string? page, CancellationToken cancellationToken)
    {
        await AdmitAsync(cancellationToken);
        var files = Objects.Where(o => o.Key.StartsWith(prefix, StringComparison.Ordinal) && o.Key.LastIndexOf('/') < prefix.Length)
            .Where(o => string.CompareOrdinal(o.Key, page) > 0).OrderBy(o => o.Key, StringComparer.Ordinal).Take(PageSize)
            .Select(o => new ListedFile(o.Key, o.Value.Length, $"{RuntimeHelpers.GetHashCode(o.Value)}")).ToList();
        AfterRequest?.Invoke();
        return (files, files.Count == PageSize ? files[^1].Name : null);
    }

    public async Task ReadAsync(string bucket, string key, long offset, Memory<byte> into, CancellationToken cancellationToken)
    {
        await AdmitAsync(cancellationToken);
        (Objects.GetValueOrDefault(key) ?? throw Refusal(404, "NoSuchKey")).AsMemory((int)offset, into.Length).CopyTo(into);
        Interlocked.Add(ref _bytesRead, into.Length);
        AfterRequest?.Invoke();
    }

    public async Task PutAsync(string bucket, string key, Stream content, CancellationToken cancellationToken)
    {
        await AdmitAsync(cancellationToken);
        Add(key, BytesOf(content));
        AfterRequest?.Invoke();
    }

    public async Task<string> BeginUploadAsync(string bucket, string key, CancellationToken cancellationToken)
    {
        await AdmitAsync(cancellationToken);
        var id = Guid.NewGuid().ToString();
        Uploads[id] = [];
        AfterRequest?.Invoke();
        return id;
    }

    public async Task<string> PutPartAsync(ObjectUpload upload, Stream content, CancellationToken cancellationToken)
    {
        await AdmitAsync(cancellationToken);
        if (content is MemoryStream)
            PartsFromMemory.Enqueue(content.Length);
        Uploads[upload.Id] = [.. Uploads[upload.Id].Take(upload.Parts.Count), BytesOf(content)];
        AfterRequest?.Invoke();
        return "receipt";
    }

    public async Task CompleteAsync(ObjectUpload upload, CancellationToken cancellationToken)
    {
        await AdmitAsync(cancellationToken);
        var parts = Uploads.GetValueOrDefault(upload.Id) ?? throw Refusal(404, "NoSuchUpload");
        // The rule of Cloudflare R2.
        if (parts.SkipLast(1).Any(part => part.Length != parts[0].Length) || parts[^1].Length > parts[0].Length)
            throw Refusal(400, "InvalidPart");
        Add(upload.Key, [.. parts.SelectMany(part => part)]);
        Uploads.TryRemove(upload.Id, out _);
        AfterRequest?.Invoke();
    }

    public async Task AbortAsync(ObjectUpload upload, CancellationToken cancellationToken)
    {
        await AdmitAsync(cancellationToken);
        Uploads.TryRemove(upload.Id, out _);
        AfterRequest?.Invoke();
    }

    public async Task DeleteAsync(string bucket, string key, CancellationToken cancellationToken)
    {
        await AdmitAsync(cancellationToken);
        Objects.TryRemove(key, out _);
        AfterRequest?.Invoke();
    }

    public (int Status, string? Code)? FindRefusal(Exception failure) =>
        failure is HttpRequestException { StatusCode: { } status } ? ((int)status, failure.Message) : null;

    private static byte[] BytesOf(Stream content)
    {
        var bytes = new byte[content.Length];
        content.ReadExactly(bytes);
        return bytes;
    }

    private void Add(string key, byte[] content)
    {
        if (!Objects.TryAdd(key, content))
            throw Refusal(412, "PreconditionFailed");
    }

    private Task AdmitAsync(CancellationToken cancellationToken, [CallerMemberName] string request = "") =>
        BeforeRequest?.Invoke(request, cancellationToken) ?? Task.CompletedTask;

    private sealed class MemoryBackupStore(MemoryObjects objects) : BackupStore("s3", () => objects);
}
