using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Engine;
using RaftKv.Engine.Wal;

namespace RaftKv.Hosting.Node;

/// <summary>
/// Tells the stores, which open while the log is read, whether the log has all entries since an earlier checkpoint. Thread-safe.
/// </summary>
internal sealed class RecoveredLog
{
    private DataDirectory? _directory;
    private volatile TaskCompletionSource<IReadOnlyDictionary<uint, WalRecoveredGroup>?>? _opened;

    /// <summary>From this call on, <see cref="CanReplayFrom"/> waits for the log.</summary>
    public void BeginOpen(DataDirectory directory)
    {
        _directory = directory;
        _opened = new(TaskCreationOptions.RunContinuationsAsynchronously);
    }

    /// <summary>The log is open; null if it could not be opened.</summary>
    public void EndOpen(IReadOnlyDictionary<uint, WalRecoveredGroup>? groups) => _opened?.TrySetResult(groups);

    /// <summary>
    /// True if the log continues each group of a store from these entries. False while the log is not being opened: the damaged store then
    /// stays as it is.
    /// </summary>
    public bool CanReplayFrom(string store, IReadOnlyDictionary<uint, ulong> applied)
    {
        if (_opened is not { } opened || opened.Task.ForBlocking().GetAwaiter().GetResult() is not { } groups)
            return false;
        var count = _directory!.Stores;
        return groups.Values.All(g => _directory.StorePath(NodeConfiguration.ShardOf(g.Group, count)) != store
            || g.StartIndex <= applied.GetValueOrDefault(g.Group));
    }
}
