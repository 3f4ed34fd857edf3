namespace RaftKv.Hosting.Indexes;

/// <summary>The place of a pass over keys, and the size of its next batch. Batches shrink until a refused record fails alone.</summary>
internal sealed class BatchWalk(int maxSize)
{
    private readonly int _maxSize = maxSize;

    /// <summary>Null at the start of a pass.</summary>
    public string? Continuation { get; private set; }

    public int Size { get; private set; } = maxSize;

    /// <summary>Goes on behind a page, unless it has failed and can be halved.</summary>
    public void Advance(RangePage<KeyEntry> page, bool isAccepted)
    {
        Size = isAccepted ? Math.Min(2 * Size, _maxSize) : Math.Max(page.Items.Count / 2, 1);
        if (isAccepted || page.Items.Count <= 1)
            Continuation = page.Continuation;
    }
}
