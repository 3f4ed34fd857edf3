using RaftKv.Engine.Budgets;
using RaftKv.Engine.Io;
using RaftKv.Hosting.Settings;

namespace RaftKv.Hosting.Backup;

/// <summary>The objects directly below a prefix of a bucket.</summary>
internal sealed class BucketPlace(StoreRequests requests, BackupUrl url) : IBackupPlace
{
    public string Location { get; } = url.ToString();

    /// <summary>True if the URL is a single object, which is only read. A listing that finds no such object takes the URL for a prefix.</summary>
    public bool IsFile { get; set; }

    /// <summary>Counts the buffers; null outside of a node.</summary>
    public MemoryBudget? Memory { get; init; }

    /// <summary>Directory for the parts of an upload that are too long for memory; null for the system's temporary one.</summary>
    public string? SpoolDirectory { get; init; }

    /// <summary>Lengths of the parts of uploads.</summary>
    public UploadParts Parts { get; init; } = UploadParts.Default;

    public bool IsFull { get; private set; }

    /// <inheritdoc cref="StoreRequests.Outage"/>
    public string? Outage => requests.Outage;

    /// <inheritdoc cref="IObjectClient.HasVersions"/>
    public bool HasVersions => requests.HasVersions(url.Bucket);

    public string PathOf(string name) => UrlOf(name).ToString();

    public Task<IReadOnlyList<ListedFile>> ListAsync(CancellationToken cancellationToken) => ListAsync("", cancellationToken);

    /// <summary>Returns the files whose names continue a text, in ordinal order.</summary>
    public async Task<IReadOnlyList<ListedFile>> ListAsync(string start, CancellationToken cancellationToken)
    {
        var (files, prefix, next) = (new List<ListedFile>(), UrlOf(start).Key, default(string));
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
        if (!IsFile || files.Count > 0)
            return [.. files.OrderBy(f => f.Name, StringComparer.Ordinal)];
        IsFile = false;
        return await ListAsync(cancellationToken).ConfigureAwait(false);
    }

    public Stream OpenRead(ListedFile file) =>
        new RangeStream((offset, into, token) => ReadAsync(UrlOf(file.Name), offset, into, token), file.Length!.Value, Memory);

    public async Task<long> CreateAsync(string name, Func<Stream, Task> write, CancellationToken cancellationToken)
    {
        var stream = new UploadStream(requests, UrlOf(name), Parts, SpoolDirectory, Memory, cancellationToken);
        try
        {
            await write(stream).ConfigureAwait(false);
            await CompleteAsync(stream, name, cancellationToken).ConfigureAwait(false);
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

    private async Task CompleteAsync(UploadStream stream, string name, CancellationToken cancellationToken)
    {
        try
        {
            await stream.CompleteAsync().ConfigureAwait(false);
        }
        catch (IOException e) when (e is NameTakenException or FileNotFoundException or BackupStoreException { RetryTime.Ticks: 0 })
        {
            // A request whose answer was lost is repeated, also by an SDK. Stores then refuse it in many ways: the name is taken, the object is
            // locked, or the upload is unknown.
            if (!await IsStoredAsync(stream, name, cancellationToken).ConfigureAwait(false))
                throw;
        }
    }

    /// <summary>True if an object has the length and the end of an upload. False also if the store refuses to tell.</summary>
    private async Task<bool> IsStoredAsync(UploadStream stream, string name, CancellationToken cancellationToken)
    {
        try
        {
            var found = await new BucketPlace(requests, UrlOf(name)) { IsFile = true }.ListAsync(cancellationToken).ConfigureAwait(false);
            if (found is not [{ Length: > 0 } file] || file.Length != stream.Length)
                return false;
            var tail = new byte[stream.Tail.Length];
            await ReadAsync(UrlOf(name), stream.Length - tail.Length, tail, cancellationToken).ConfigureAwait(false);
            return stream.Tail.SequenceEqual(tail);
        }
        catch (BackupStoreException e) when (e.RetryTime == TimeSpan.Zero)
        {
            return false;
        }
    }

    /// <summary>Reads a range. Its deadline allows for the bytes that parallel requests get from the same link meanwhile.</summary>
    private Task ReadAsync(BackupUrl file, long offset, Memory<byte> into, CancellationToken cancellationToken) => requests.SendAsync(
        file.ToString(), Math.Min((long)into.Length * FileSequence.ParallelFiles, RangeStream.MaxBytes),
        (client, token) => client.ReadAsync(file.Bucket, file.Key, offset, into, token), cancellationToken);
}
