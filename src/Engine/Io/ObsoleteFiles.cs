namespace RaftKv.Engine.Io;

/// <summary>
/// Deletes files at once, or later if another program has them open. Only for files whose names are never used again, and which are harmless
/// at the next start. Used by one thread at a time.
/// </summary>
internal sealed class ObsoleteFiles(IFileSystem files)
{
    private readonly SortedSet<string> _postponed = new(StringComparer.Ordinal);

    public void Delete(string path)
    {
        if (!TryDelete(path))
            _postponed.Add(path);
    }

    /// <summary>Repeats the postponed deletions. True if one succeeded.</summary>
    public bool DeletePostponed() => _postponed.Count > 0 && _postponed.RemoveWhere(TryDelete) > 0;

    private bool TryDelete(string path)
    {
        try
        {
            files.DeleteFile(path);
            return true;
        }
        catch (FileInUseException)
        {
            return false;
        }
    }
}
