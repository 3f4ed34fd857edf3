namespace RaftKv.Hosting.Backup;

/// <summary>Opens files one after the other. An object store is asked for the next ones meanwhile, within the memory of one stream.</summary>
/// <param name="place">The place of the files.</param>
/// <param name="files">The files in the order of their use.</param>
/// <param name="expected">Returns how many of its first bytes are read of a file with some length; null for all.</param>
internal sealed class FileSequence(IBackupPlace place, IEnumerable<ListedFile> files, Func<long, long>? expected = null) : IDisposable
{
    /// <summary>Maximum number of files that are requested at the same time.</summary>
    public const int ParallelFiles = 64;

    private readonly Queue<ListedFile> _waiting = new(files);
    private readonly Queue<(Stream Stream, long Bytes)> _requested = [];

    /// <summary>Opens the next file. The caller closes it before the next call.</summary>
    /// <exception cref="IOException">The file cannot be opened. The next call goes on behind it.</exception>
    public Stream OpenNext()
    {
        if (place is not BucketPlace)
            return place.OpenRead(_waiting.Dequeue());
        while (_requested.Count < ParallelFiles && _waiting.TryPeek(out var file))
        {
            var bytes = Math.Min(file.Length!.Value, expected?.Invoke(file.Length.Value) ?? long.MaxValue);
            if (_requested.Count > 0 && _requested.Sum(r => r.Bytes) + bytes > RangeStream.MaxBytes)
                break;
            var stream = place.OpenRead(_waiting.Dequeue());
            _requested.Enqueue((stream, bytes));
            ((IRangedStream)stream).Expect(0, bytes);
        }

        return _requested.Dequeue().Stream;
    }

    public void Dispose()
    {
        while (_requested.TryDequeue(out var file))
            file.Stream.Dispose();
    }
}
