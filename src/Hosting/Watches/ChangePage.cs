using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Watches;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Watches;

/// <summary>Converts a record to an <see cref="Entry"/>.</summary>
internal delegate Entry EntryReader(ReadOnlySpan<byte> value, RecordHeader header);

/// <summary>Changes that one read of a partition has returned.</summary>
/// <param name="Entries">Changes of each log entry, with its revision.</param>
/// <param name="Through">Revision up to which the changes are complete.</param>
internal sealed record ChangePage(IReadOnlyList<(ulong Revision, IReadOnlyList<Change> Changes)> Entries, ulong Through)
{
    /// <summary>Empty page of a divided partition. Its halves have the next changes.</summary>
    public static ChangePage Nothing { get; } = new([], 0);

    /// <summary>
    /// True if the change history no longer reaches back to the cursor. <see cref="Through"/> is then the first revision
    /// from which a watch can continue.
    /// </summary>
    public bool IsCompacted { get; init; }

    /// <summary>
    /// Not null if the page was left out, because it is long. Waits until the reader has memory for the page, and reads it again.
    /// </summary>
    public Func<Task<ChangePage>>? ReadWithMemory { get; init; }

    /// <summary>Reads the result of a <see cref="WatchCommand"/>.</summary>
    /// <exception cref="RaftKvException">The group refused the command.</exception>
    public static ChangePage Read(in CommandResult result, EntryReader read, bool hasEvents = false)
    {
        if (result.Status is not (ResultStatus.Ok or ResultStatus.NotYet or ResultStatus.Compacted))
            throw TenantChecks.ErrorOf(result, default);
        var found = WatchCommand.ReadResult(result, out var through);
        if (result.Status == ResultStatus.Compacted)
            return new ChangePage([], through) { IsCompacted = true };
        var entries = new List<(ulong, IReadOnlyList<Change>)>();
        while (found.MoveNext())
            entries.Add((found.Revision, ReadEntry(found.Changes, read, hasEvents)));
        return new ChangePage(entries, through);
    }

    /// <summary>Reads the changes of an entry. Of a transaction's changes to a key, only the last one was ever visible.</summary>
    private static List<Change> ReadEntry(ReadOnlySpan<byte> encoded, EntryReader read, bool hasEvents)
    {
        var (changes, ownCommands) = (new List<Change>(), (HashSet<int>?)null);
        for (var keys = new ChangedKeys(encoded); keys.MoveNext();)
        {
            if (keys.Events is [.., (byte)KeyEvent.NextCommand])
                (ownCommands ??= []).Add(changes.Count);
            changes.Add(new Change((ChangeType)keys.Kind, keys.Key.ToArray(), keys.Kind == ChangeKind.Put ? read(keys.Value, keys.Header) : null)
            {
                Events = hasEvents ? keys.Events.ToArray() : null,
            });
        }

        if (changes.Count == 1 || hasEvents)
            return changes;
        changes.RemoveRange(0, Math.Max(0, changes.FindLastIndex(c => c.Type == ChangeType.Cleared)));
        var (last, isReplaced) = (new Dictionary<ReadOnlyMemory<byte>, int>(changes.Count, BytesComparer.Instance), new bool[changes.Count]);
        for (var i = 0; i < changes.Count; i++)
        {
            if (last.TryGetValue(changes[i].Key, out var earlier))
                isReplaced[earlier] = ownCommands?.Contains(i) is not true;
            last[changes[i].Key] = i;
        }

        return [.. changes.Where((c, i) => c.Type == ChangeType.Cleared || !isReplaced[i])];
    }
}
