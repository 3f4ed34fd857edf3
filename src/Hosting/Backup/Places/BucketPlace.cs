using RaftKv.Engine.Budgets;
using RaftKv.Engine.Io;
using RaftKv.Hosting.Settings;

namespace RaftKv.Hosting.Backup;

/// <summary>The objects directly below a prefix of a bucket.</summary>
internal sealed class BucketPlace(StoreRequests requests, BackupUrl url) : IBackupPlace
{
    /// <summary>An SDK does not repeat a request whose response breaks off, and a restore makes thousands of them.</summary>
    private const int MaxReadAttempts = 3;

    private const int MinRangeBytes = 4 << 10, MaxRangeBytes = 4 << 20;

    public string Location { get; } = url.ToString();

    /// <summary>True if the URL is a single object, which is only read.</summary>
    public bool IsFile { get; init; }

    /// <summary>Counts the buffers; null outside of a node.</summary>
    public MemoryBudget? Memory { get; init; }

    /// <summary>Directory for the parts of an upload that are too long for memory; null for the system's temporary one.</summary>
    public string? SpoolDirectory { get; init; }

    /// <summary>Lengths of the parts of uploads.</summary>
    public UploadParts Parts { get; init; } = UploadParts.Default;

    public bool IsFull { get; private set; }

    public string PathOf(string name) => UrlOf(name).ToString();

    public async Task<IReadOnlyList<ListedFile>> ListAsync(CancellationToken cancellationToken)
    {
        var (files, prefix, next) = (new List<ListedFile>(), UrlOf("").Key, default(string));
        do
        {
            await requests.SendAsync(Location, 0, async (client, token) =>
            {
                (var page, next) = await client.ListAsync(url.Bucket, prefix, next, token).ConfigureAwait(false);
                // The consoles of stores show a folder by an empty object with the name of the prefix.
                files.AddRange(page.Where(f => IsFile ? f.Name == prefix : f.Name != prefix)
                    .Select(f => f with { Name = f.Name[(prefix.LastIndexOf('/') + 1)..] }));
            }, cancellationToken).ConfigureAwait(false);
        }
        while (!string.IsNullOrEmpty(next));
        return [.. files.OrderBy(f => f.Name, StringComparer.Ordinal)];
    }

    public Stream OpenRead(ListedFile file, int sharers = 1) => new RangeStream(
        (offset, into, token) => ReadAsync(UrlOf(file.Name), offset, into, token),
        file.Length!.Value, Math.Max(MinRangeBytes, MaxRangeBytes / sharers), Memory);

    public async Task<long> CreateAsync(string name, Func<Stream, Task> write, CancellationToken cancellationToken)
    {
        var stream = new UploadStream(requests, UrlOf(name), Parts, SpoolDirectory, Memory, cancellationToken);
        try
        {
            await write(stream).ConfigureAwait(false);
            await stream.CompleteAsync().ConfigureAwait(false);
            IsFull = false;
            return stream.Length;
        }
        catch (DiskFullException)
        {
            IsFull = true;
            throw;
        }
        finally
        {
            await stream.DisposeAsync().ConfigureAwait(false);
        }
    }

    public async Task DeleteAsync(string name, CancellationToken cancellationToken)
    {
        try
        {
            await requests.SendAsync(PathOf(name), 0, (client, token) => client.DeleteAsync(url.Bucket, UrlOf(name).Key, token), cancellationToken)
                .ConfigureAwait(false);
        }
        catch (FileNotFoundException)
        {
            // An earlier attempt or another node has deleted the file.
        }
    }

    private BackupUrl UrlOf(string name) => IsFile ? url : url with { Key = url.Key.Length == 0 ? name : $"{url.Key}/{name}" };

    private async Task ReadAsync(BackupUrl file, long offset, Memory<byte> into, CancellationToken cancellationToken)
    {
        for (var attempt = 1; ; attempt++)
        {
            try
            {
                await requests.SendAsync(
                    file.ToString(), into.Length, (client, token) => client.ReadAsync(file.Bucket, file.Key, offset, into, token), cancellationToken)
                    .ConfigureAwait(false);
                return;
            }
            catch (BackupStoreException e) when (e.IsTransient && attempt < MaxReadAttempts)
            {
                // The SDK pauses between its own attempts.
            }
        }
    }
}
