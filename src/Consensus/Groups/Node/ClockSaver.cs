using RaftKv.Consensus.Groups.Clock;
using RaftKv.Consensus.Groups.Status;
using RaftKv.Consensus.Groups.Turns;
using RaftKv.Engine.Io;

namespace RaftKv.Consensus.Groups.Node;

/// <summary>
/// Keeps the file <c>clocks</c> of the data directory up to date. A background thread writes it, so no request waits.
/// </summary>
internal sealed class ClockSaver(ClockFile file, ClockMemory memory)
{
    private volatile bool _isWriting;
    private long _logProgress;

    /// <summary>Writes the file if its record is out of date. Called by the first shard's thread once a second.</summary>
    public void SaveIfChanged(IShardHost host, IReadOnlyList<GroupView> views)
    {
        var isIdle = _logProgress == host.LogProgress;
        _logProgress = host.LogProgress;
        if (_isWriting || memory.CreateRecord([.. views.Where(v => v.HasReplica).Select(v => (v.Group, v.LogTimeOffset))], isIdle) is not { } record)
            return;
        _isWriting = true;
        host.RunInBackground(() => file.Save(record), failure =>
        {
            if (failure is null)
                memory.OnWritten(record);
            // A full disk or a file in use is no failure: the next call, a second later, tries again.
            else if (failure is not DiskFullException)
                host.OnFailure(failure);
            _isWriting = false;
        });
    }
}
