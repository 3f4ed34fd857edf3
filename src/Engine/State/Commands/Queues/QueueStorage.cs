using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Commands.Queues;

/// <summary>The three <see cref="QueueKeys"/> from feature level 4 on. The hashes are opened only if a command needs them.</summary>
/// <remarks>
/// Invariant: no command removes or converts a collection of the application (<c>QueueCommandTests</c>).
/// Invariant: a queue without its first key is empty, and the next write removes its other keys (<c>QueueCommandTests</c>).
/// </remarks>
internal sealed class QueueStorage(CommandContext context, ReadOnlyMemory<byte> keys, int first) : IDisposable
{
    private QueueElements? _oldMessages;
    private QueueElements? _ids;
    private int _searchedKeys;

    public QueueElements Main { get; } = new(context, QueueKeys.At(keys, first), isMain: first == 0);

    /// <summary>Values and states of level 3 that are not converted yet. Null if the key holds no hash.</summary>
    public QueueElements? OldMessages => _oldMessages ??= FindHash(QueueKeys.Messages);

    /// <summary>Null if the key holds no hash.</summary>
    public QueueElements? Ids => _ids ??= FindHash(QueueKeys.Ids);

    /// <summary>Opens the keys for a write. Returns false if the command ends here; its result is written then.</summary>
    /// <param name="clears">True if <see cref="Save"/> is to remove all keys.</param>
    public bool TryOpen(bool clears = false)
    {
        for (var key = 0; key < QueueKeys.Target; key++)
        {
            if (context.Reply.RefusesSize(KeyAt(key).Length, 0) || !context.Keys.GuardsAllow(KeyAt(key).Span))
                return false;
        }

        var isSortedSet = context.Keys.TryGetHeader(Main.Key, out var header) && header.Kind == ValueKind.SortedSet;
        if (!Main.TryOpen(isSortedSet ? ValueKind.SortedSet : ValueKind.Queue))
            return false;
        if (Main.Exists ? !isSortedSet && !clears : !Exists(QueueKeys.Messages) && !Exists(QueueKeys.Ids))
            return true;
        _oldMessages = new QueueElements(context, KeyAt(QueueKeys.Messages));
        if (!_oldMessages.TryOpen(ValueKind.Hash) || OpenIds() is not { } ids)
            return false;
        if (isSortedSet && !QueueOwnership.OwnsSortedSet(Main, _oldMessages))
            return context.Reply.Refuse(ResultStatus.WrongKind);
        if (isSortedSet && _oldMessages.Exists && !clears)
            return true;
        if (!QueueOwnership.OwnsMessages(_oldMessages) || !QueueOwnership.OwnsIds(ids))
            return context.Reply.Refuse(ResultStatus.WrongKind);
        Main.Discard();
        _oldMessages.Discard();
        ids.Discard();
        return true;
    }

    /// <summary>Opens the ids in order to add one. Returns null if the command ends here.</summary>
    public QueueElements? OpenIds() =>
        _ids is not null || (_ids = new QueueElements(context, KeyAt(QueueKeys.Ids))).TryOpen(ValueKind.Hash) ? _ids : null;

    /// <summary>Returns the most that the changes so far add to the partition.</summary>
    public (int Keys, long Bytes, long Elements) GetGrowth()
    {
        var (main, old, ids) = (Main.Growth, _oldMessages?.Growth ?? default, _ids?.Growth ?? default);
        return (main.Keys + old.Keys + ids.Keys, main.Bytes + old.Bytes + ids.Bytes, main.Elements + ids.Elements);
    }

    /// <summary>Writes all keys. Returns false if the command ends here.</summary>
    public bool Save(KeyEvent cause, bool isEmpty) => Main.Save(ValueKind.Queue, cause, isEmpty) && SaveHash(_oldMessages) && SaveHash(_ids);

    public void Dispose()
    {
        Main.Dispose();
        _oldMessages?.Dispose();
        _ids?.Dispose();
    }

    private static bool SaveHash(QueueElements? hash) =>
        hash is null || hash.Save(ValueKind.Hash, hash.Growth.Elements > 0 ? KeyEvent.HSet : KeyEvent.HDel);

    private ReadOnlyMemory<byte> KeyAt(int key) => QueueKeys.At(keys, first + key);

    private bool Exists(int key) => context.Keys.TryGetHeader(KeyAt(key).Span, out _);

    private QueueElements? FindHash(int key)
    {
        var isSearched = (_searchedKeys & (1 << key)) != 0;
        _searchedKeys |= 1 << key;
        if (isSearched || KeyAt(key).Length is 0 or > CommandLimits.KeyCeiling || !context.Keys.TryGetHeader(KeyAt(key).Span, out var header)
            || header.Kind != ValueKind.Hash)
            return null;
        var hash = new QueueElements(context, KeyAt(key));
        // Only an exceeded ceiling can fail this, and the entry is undone then.
        hash.TryOpen(ValueKind.Hash);
        return hash;
    }
}
