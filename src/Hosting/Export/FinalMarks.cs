namespace RaftKv.Hosting.Export;

/// <summary>The marks of complete keys, which an import removes at its end: see <see cref="ImportPart.FinalMark"/>. Not thread-safe.</summary>
/// <remarks>Invariant: the marks of collections do not make a file exceed a quota that its data keeps (<c>ImportTests</c>).</remarks>
/// <param name="writesOf">Returns the writer for a database.</param>
internal sealed class FinalMarks(Func<int, ImportWrites> writesOf) : IDisposable
{
    private const int MarksPerWrite = 100;

    // The marked keys, each under the number of its database.
    private readonly ElementSpool _queues = new(), _collections = new();

    // Marks that an earlier import has left, and that this one finds after it has read the other spool.
    private readonly ElementSpool _late = new();
    private bool _isFull;

    /// <summary>True if a last part leaves a mark. Few short sets hold jobs, so they go without its cost.</summary>
    public bool IsNeededFor(ImportPart part) =>
        part.IsQueue || (!_isFull && part.CanBeEmptied && (part.Number > 0 || part.Head.Kind == LineKind.List));

    /// <summary>Notes a part that is done.</summary>
    public void Add(ImportPart part)
    {
        if (part is { IsLast: true, CanBeEmptied: true } && (part.Outcome == PartOutcome.Stored ? part.KeepsMark : part.StoredMark is not null))
            (part.IsQueue ? _queues : _isFull ? _late : _collections).Add([(byte)part.Head.Database], part.Head.StoredKeys[0]);
    }

    /// <summary>Gives up the marks of collections, except of those that workers have emptied. Returns false if it has done so before.</summary>
    public async Task<bool> TryMakeRoomAsync()
    {
        if (_isFull)
            return false;
        _isFull = true;
        foreach (var (writes, keys) in Read(_collections))
            await writes.RemoveMarksAsync(await writes.FindPresentAsync(keys).ConfigureAwait(false)).ConfigureAwait(false);
        return true;
    }

    public async Task RemoveAsync()
    {
        foreach (var (writes, keys) in Read(_collections).Concat(Read(_late)).Concat(Read(_queues)))
            await writes.RemoveMarksAsync(keys).ConfigureAwait(false);
    }

    public void Dispose()
    {
        _queues.Dispose();
        _collections.Dispose();
        _late.Dispose();
    }

    private IEnumerable<(ImportWrites Writes, List<byte[]> Keys)> Read(ElementSpool spool) => spool.Read(0, spool.Length).Chunk(MarksPerWrite)
        .SelectMany(chunk => chunk.GroupBy(key => key.Name[0], key => key.Value, (database, keys) => (writesOf(database), keys.ToList())));
}
