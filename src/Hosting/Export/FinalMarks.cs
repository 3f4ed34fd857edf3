using System.IO.Hashing;

namespace RaftKv.Hosting.Export;

/// <summary>The mark of a complete key, or of the file: see <see cref="ImportPart.FinalMark"/> and <see cref="ImportStart"/>.</summary>
internal readonly record struct FinalMark(byte[] Key, byte[] Value, long? ExpiresAt);

/// <summary>The marks of complete keys and of the file, which an import removes at its end. Not thread-safe.</summary>
/// <remarks>Invariant: the marks of collections do not make a file exceed a quota that its data keeps (<c>ImportTests</c>).</remarks>
internal sealed class FinalMarks : IDisposable
{
    private const int MarksPerWrite = 100, HeadSize = 1 + sizeof(long);

    // Under the key of each mark: the number of its database, its expiry or 0, and its value.
    private readonly ElementSpool _all = new();
    private readonly HashSet<int> _fullDatabases = [];

    // Hashes of the marks that have made room. Those of an earlier import can belong to later lines.
    private readonly HashSet<ulong> _removed = [];

    /// <summary>True if a last part leaves a mark.</summary>
    public bool IsNeededFor(ImportPart part) => part.IsQueue || (!_fullDatabases.Contains(part.Head.Database) && CanHoldJobs(part));

    /// <summary>Returns the mark of a part's key if it has made room; otherwise null.</summary>
    public byte[]? FindRemoved(ImportPart part) =>
        _removed.Count > 0 && part.CanBeEmptied && _removed.Contains(HashOf(part.Head.Database, part.MarkKey!, part.FinalMark))
            ? part.FinalMark : null;

    /// <summary>Notes a part that is done.</summary>
    public void Add(ImportPart part)
    {
        var mark = part.Outcome != PartOutcome.Stored ? part.StoredMark : CanHoldJobs(part) ? part.FinalMark : null;
        if (part is { IsLast: true, CanBeEmptied: true } && mark is not null)
            Add(part.Head.Database, new(part.MarkKey!, mark, part.Head.ExpiresAt));
    }

    public void Add(int database, FinalMark mark) =>
        _all.Add(mark.Key, [(byte)database, .. BitConverter.GetBytes(mark.ExpiresAt ?? 0), .. mark.Value]);

    public bool HasMadeRoom(int database) => _fullDatabases.Contains(database);

    /// <summary>Removes the marks of a database's collections and files, and writes no further ones. False if it has done so before.</summary>
    public async Task<bool> TryMakeRoomAsync(int database, ImportWrites writes)
    {
        if (!_fullDatabases.Add(database))
            return false;
        await foreach (var marks in writes.ListMarksOfCollectionsAsync().Chunk(MarksPerWrite).ConfigureAwait(false))
        {
            Array.ForEach(marks, mark => Add(database, mark));
            _removed.UnionWith(marks.Select(mark => HashOf(database, mark.Key, mark.Value)));
            await writes.RemoveAsync(marks).ConfigureAwait(false);
        }

        return true;
    }

    /// <summary>After a stop, stores the marks that had no room, beyond the quota.</summary>
    public async Task PutBackAsync(Func<int, ImportWrites> writesOf)
    {
        foreach (var marks in Read().Where(marks => _fullDatabases.Contains(marks.Key)))
            await writesOf(marks.Key).PutBeyondQuotaAsync(marks).ConfigureAwait(false);
    }

    public async Task RemoveAsync(Func<int, ImportWrites> writesOf)
    {
        foreach (var marks in Read())
            await writesOf(marks.Key).RemoveAsync(marks).ConfigureAwait(false);
    }

    public void Dispose() => _all.Dispose();

    private static ulong HashOf(int database, byte[] key, byte[] value) => XxHash3.HashToUInt64([(byte)database, .. value, .. key]);

    /// <summary>Few short sets hold jobs, so they go without the cost of a mark.</summary>
    private static bool CanHoldJobs(ImportPart part) => part.CanBeEmptied && (part.Number > 0 || part.Head.Kind is LineKind.List or LineKind.Queue);

    private IEnumerable<IGrouping<int, FinalMark>> Read() => _all.Read(0, _all.Length)
        .Chunk(MarksPerWrite).SelectMany(chunk => chunk.GroupBy(mark => (int)mark.Value[0], mark => Decode(mark.Name, mark.Value)));

    private static FinalMark Decode(byte[] key, byte[] bytes) =>
        new(key, bytes[HeadSize..], BitConverter.ToInt64(bytes, 1) is not 0 and var date ? date : null);
}
