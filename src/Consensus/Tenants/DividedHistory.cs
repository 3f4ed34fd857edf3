using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Consensus.Tenants;

/// <summary>Selects the latest changes of a partition for one of its halves.</summary>
internal static class DividedHistory
{
    /// <summary>Returns true if a key is in this half.</summary>
    public delegate bool IsOwn(ReadOnlySpan<byte> key);

    /// <summary>
    /// Appends the changes of one half. Input and output have the format of a <c>ReadHistory</c> result: a revision
    /// (8 bytes), then entries.
    /// </summary>
    public static void Write(ReadOnlySpan<byte> history, IsOwn isOwn, PooledBuffer into)
    {
        using var changes = new PooledBuffer();
        into.Write(history[..sizeof(ulong)]);
        for (var entries = new ChangedEntries(history[sizeof(ulong)..]); entries.MoveNext();)
        {
            changes.Clear();
            for (var keys = new ChangedKeys(entries.Changes); keys.MoveNext();)
            {
                if (keys.Kind == ChangeKind.Cleared || isOwn(keys.Key))
                    changes.Write(keys.Encoded);
            }

            // Entries without changes are the bounds of skipped revisions, which concern both halves.
            if (changes.Length > 0 || entries.Changes.IsEmpty)
                ChangedEntries.Write(into, entries.Revision, changes.Span);
        }
    }
}
