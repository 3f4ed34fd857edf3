using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.Sockets;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Hosting.Requests;

/// <summary>Reads the pages of scans on their caller's thread, because waking two threads takes longer than reading a hundred keys.</summary>
internal static class LocalScans
{
    /// <summary>Bytes after which a thread turns to other work, and the fixed cost of a page in bytes.</summary>
    private const int TurnBytes = 4 << 20, PageCost = 8 << 10;

    [ThreadStatic]
    private static int s_bytes;

    /// <summary>Sets the result and the status of a read. False if it is no scan or count, or must be submitted.</summary>
    public static bool TryRun(IOperationExecutor executor, Operation read)
    {
        if (CommandEnvelope.Kind(read.Command.Span) is not (CommandKind.Scan or CommandKind.CountRange) || Reactor.Current is not null)
            return false;
        read.Begin();
        if (!executor.TryScanLocal(read.Route, read.Command.Span, read.Result)
            || (read.Router is PinnedRouter pinned && !pinned.TryPinTo(read.Route.Partition)))
        {
            read.Result.ClearAndTrim();
            return false;
        }

        read.Status = OperationStatus.Completed;
        read.HideSecrets();
        return true;
    }

    /// <summary>Counts a page. True if its caller should continue behind the pool's other work, so that no scan keeps a thread for long.</summary>
    public static bool ShouldYield(int pageBytes)
    {
        s_bytes += pageBytes + PageCost;
        if (s_bytes < TurnBytes)
            return false;
        s_bytes = 0;
        return true;
    }
}
