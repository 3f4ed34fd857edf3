namespace RaftKv.Hosting.Export;

/// <summary>The mark of a complete key: see <see cref="ImportPart.FinalMark"/>.</summary>
internal readonly record struct FinalMark(byte[] Key, byte[] Value, long? ExpiresAt);

/// <summary>The marks of complete keys, which an import removes at its end. Not thread-safe.</summary>
/// <remarks>Invariant: the marks of collections do not make a file exceed a quota that its data keeps (<c>ImportTests</c>).</remarks>
internal sealed class FinalMarks : IDisposable
{
    private const int MarksPerWrite = 100, HeadSize = 1 + sizeof(long);

    // Under the key of each mark: the number of its database, its expiry or 0, and its value.
    private readonly ElementSpool _queues = new(), _collections = new();

    // End of the marks in the spool of collections that have made room; null until a quota is full.
    private long? _removedUntil;
    private bool _hasStoredMarks;

    /// <summary>True if a last part leaves a mark.</summary>
    public bool IsNeededFor(ImportPart part) => part.IsQueue || (_removedUntil is null && CanHoldJobs(part));

    /// <summary>Notes a part that is done.</summary>
    public void Add(ImportPart part)
    {
        var isStored = part.Outcome == PartOutcome.Stored;
        if (!part.IsLast || !part.CanBeEmptied || (isStored ? CanHoldJobs(part) ? part.FinalMark : null : part.StoredMark) is not { } mark)
            return;
        _hasStoredMarks |= !part.IsQueue && (!isStored || part.KeepsMark);
        var spool = part.IsQueue ? _queues : _collections;
        spool.Add(part.MarkKey, [(byte)part.Head.Database, .. BitConverter.GetBytes(part.Head.ExpiresAt ?? 0), .. mark]);
    }

    /// <summary>Removes the marks of collections, and writes no further ones. Returns false if that changes nothing.</summary>
    public async Task<bool> TryMakeRoomAsync(Func<int, ImportWrites> writesOf)
    {
        if (_removedUntil is not null && !_hasStoredMarks)
            return false;
        (var from, _removedUntil, _hasStoredMarks) = (_removedUntil ?? 0, _collections.Length, false);
        foreach (var marks in Read(_collections, from))
            await writesOf(marks.Key).RemoveAsync(marks).ConfigureAwait(false);
        return true;
    }

    /// <summary>After a stop, stores the marks that had no room, beyond the quota.</summary>
    public async Task PutBackAsync(Func<int, ImportWrites> writesOf)
    {
        foreach (var marks in _removedUntil is null ? [] : Read(_collections))
            await writesOf(marks.Key).PutBeyondQuotaAsync(marks).ConfigureAwait(false);
    }

    public async Task RemoveAsync(Func<int, ImportWrites> writesOf)
    {
        foreach (var marks in Read(_collections).Concat(Read(_queues)))
            await writesOf(marks.Key).RemoveAsync(marks).ConfigureAwait(false);
    }

    public void Dispose()
    {
        _queues.Dispose();
        _collections.Dispose();
    }

    /// <summary>Few short sets hold jobs, so they go without the cost of a mark.</summary>
    private static bool CanHoldJobs(ImportPart part) => part.CanBeEmptied && (part.Number > 0 || part.Head.Kind is LineKind.List or LineKind.Queue);

    private static IEnumerable<IGrouping<int, FinalMark>> Read(ElementSpool spool, long from = 0) => spool.Read(from, spool.Length)
        .Chunk(MarksPerWrite).SelectMany(chunk => chunk.GroupBy(mark => (int)mark.Value[0], mark => Decode(mark.Name, mark.Value)));

    private static FinalMark Decode(byte[] key, byte[] bytes) =>
        new(key, bytes[HeadSize..], BitConverter.ToInt64(bytes, 1) is not 0 and var date ? date : null);
}
