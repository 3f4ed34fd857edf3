using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Locks;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;

namespace RaftKv.Consensus.Groups.Requests;

/// <summary>
/// Reads whose result is "not yet": they wait for a lock or for a change of keys. They are served again when that
/// happens, and return "not yet" after a short time, because the caller may have stopped waiting.
/// </summary>
internal sealed class ParkedReads(StateMachine machine)
{
    /// <summary>Nanoseconds after which a read for a lock returns.</summary>
    private const long MaxWait = 200_000_000;

    private readonly List<(Operation Operation, uint Claim, long Until)> _reads = [];

    /// <summary>True if any read waits for a lock.</summary>
    public bool HasLockWaits => _reads.Count > 0;

    /// <summary>Reads that wait for a change of keys.</summary>
    public ParkedWatches Watches { get; } = new(machine);

    /// <summary>Keeps a read whose result is "not yet".</summary>
    public void Add(Operation operation, long now)
    {
        if (CommandEnvelope.Kind(operation.Command.Span) is CommandKind.Watch or CommandKind.WatchGroup)
            Watches.Add(operation, now);
        else
            _reads.Add((operation, AwaitLockCommand.HashOfClaim(operation.Command.Span), Math.Min(now + MaxWait, operation.Deadline)));
    }

    /// <summary>Locks were granted: removes and returns the reads that wait for one of them.</summary>
    public List<Operation> TakeForLocks(List<uint> granted)
    {
        var taken = new List<Operation>();
        _reads.RemoveAll(read =>
        {
            if (!granted.Contains(read.Claim))
                return false;
            taken.Add(read.Operation);
            return true;
        });
        return taken;
    }

    /// <summary>Completes the reads that have waited long enough.</summary>
    public void Expire(long now)
    {
        Watches.Expire(now);
        for (var i = _reads.Count - 1; i >= 0; i--)
        {
            var (operation, _, until) = _reads[i];
            if (until > now)
                continue;
            _reads.RemoveAt(i);
            operation.Complete(OperationStatus.Completed, null);
        }
    }

    public IEnumerable<Operation> TakeAll()
    {
        var all = _reads.Select(r => r.Operation).Concat(Watches.TakeAll()).ToList();
        _reads.Clear();
        return all;
    }
}
