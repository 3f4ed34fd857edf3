using System.Runtime.InteropServices;

namespace RaftKv.Engine.Store.HybridLog;

/// <summary>
/// Counts the live bytes of a store's log, in total and for each page. One instance counts a single space, another one
/// all spaces.
/// </summary>
/// <remarks>Invariant: only pages with live records are listed (LogUsageTests).</remarks>
internal sealed class LogUsage(long pageBytes)
{
    private readonly Dictionary<long, long> _pages = [];

    /// <summary>Bytes of all live records.</summary>
    public long LiveBytes { get; private set; }

    /// <summary>Memory that the indexes take for the keys of the live records.</summary>
    public long IndexBytes { get; set; }

    /// <summary>Estimate of the unused ends of pages behind long live records. No compaction frees them.</summary>
    public long PaddingBytes { get; private set; }

    /// <summary>Memory of all frozen nodes that the indexes of a space have ever replaced or dropped.</summary>
    public long CopiedIndexBytes { get; set; }

    public long PageBytes => pageBytes;

    /// <summary>Adds a live record, or removes it if <paramref name="size"/> is negative.</summary>
    public void Add(long address, long size)
    {
        AddToPage(address / pageBytes, size);
        if (Math.Abs(size) > pageBytes / 4)
            PaddingBytes += pageBytes % size / (pageBytes / size);
    }

    /// <summary>Adds all records of a space.</summary>
    public void Add(LogUsage space)
    {
        IndexBytes += space.IndexBytes;
        PaddingBytes += space.PaddingBytes;
        foreach (var (page, size) in space._pages)
            AddToPage(page, size);
    }

    /// <summary>Removes all records of a space.</summary>
    public void Remove(LogUsage space)
    {
        IndexBytes -= space.IndexBytes;
        PaddingBytes -= space.PaddingBytes;
        foreach (var (page, size) in space._pages)
            AddToPage(page, -size);
    }

    /// <summary>True if the page of an address has no live record.</summary>
    public bool IsGarbage(long address) => !_pages.ContainsKey(address / pageBytes);

    private void AddToPage(long page, long size)
    {
        LiveBytes += size;
        if ((CollectionsMarshal.GetValueRefOrAddDefault(_pages, page, out _) += size) == 0)
            _pages.Remove(page);
    }
}
