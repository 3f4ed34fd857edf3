using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Sessions;

namespace RaftKv.Consensus.Groups.Requests;

/// <summary>Tells the group which results this node no longer waits for, so that its sessions have room for further ones.</summary>
/// <remarks>Invariant: it never covers an outstanding write, so a late copy does no harm (UnconfirmedResultTests).</remarks>
internal sealed class ResultConfirmation(OutstandingWrites outstanding, NodeSession session, StoppedPartitions stopped) : Operation
{
    /// <summary>Usual nanoseconds after which the command counts as lost.</summary>
    private const long Timeout = 5_000_000_000;

    /// <summary>Bytes of received results after which they are confirmed, long before the session is full.</summary>
    private const int DueBytes = SessionLimits.MaxRetainedBytes / 8;

    /// <summary>The same while the results of all groups take much of the node's memory.</summary>
    private const int ScarceBytes = 16 << 10;

    /// <summary>Bytes that a vote counts as beside its result. This limits the list of votes.</summary>
    private const int VoteBytes = 512;

    // Votes have their own sessions, whose outstanding requests only the coordinators know.
    private readonly List<(ulong Session, ulong Sequence)> _answeredVotes = [];
    private readonly List<ulong> _awaited = [];
    private int _sentVotes;
    private long _receivedBytes;

    public bool IsDue(IGroupAccess group) =>
        _receivedBytes >= DueBytes || (_receivedBytes >= ScarceBytes && group.Configuration.Memory.AreResultsScarce);

    public void OnResult(Operation write, ReadOnlySpan<byte> result, IGroupAccess group)
    {
        // A session keeps a number in the outcome itself.
        var bodyBytes = result.Length - CommandResult.HeadSize;
        if (bodyBytes is <= 0 or sizeof(long) || write.HasOwnIdentity || group.FeatureLevel < NoRoomResult.Level)
            return;
        var command = write.Command.Span;
        // A client fetches this result if the node dies. The coordinator's later votes acknowledge it, after the transaction has ended.
        if (OwnedSession.IsOwned(CommandEnvelope.Session(command)) && result[0] == (byte)ResultStatus.Ok)
            return;
        _receivedBytes += NoRoomResult.Matches(result) ? DueBytes : bodyBytes;
        if (CommandEnvelope.Kind(command) != CommandKind.PrepareTransaction)
            return;
        _answeredVotes.Add((CommandEnvelope.Session(command), CommandEnvelope.Sequence(command)));
        _receivedBytes += VoteBytes;
    }

    /// <summary>Adds the command to the waiting writes, unless it is under way.</summary>
    public void Begin(IGroupAccess group)
    {
        if (WriteState != WriteState.None)
            return;
        Route = new PartitionRoute(group.Group, 0);
        Status = OperationStatus.Pending;
        Deadline = group.Now + group.Configuration.OverdueAfter(Timeout);
        // Votes take at most half of a frame, and further ones wait. The other ranges are the gaps between at most MaxGroupWrites writes.
        _sentVotes = Math.Min(_answeredVotes.Count, group.Outbox.LargestCommand / 2 / ConfirmResultsCommand.RangeBytes);
        _receivedBytes = _sentVotes < _answeredVotes.Count ? DueBytes : 0;
        ConfirmResultsCommand.Encode(Command);
        foreach (var (voter, sequence) in _answeredVotes.Take(_sentVotes))
            ConfirmResultsCommand.AddRange(Command, voter, sequence, sequence);
        AddEndedWrites();
        group.Writes.EnqueueWrite(this);
    }

    protected internal override void OnCompleted()
    {
        Command.ClearAndTrim();
        if (Status == OperationStatus.Completed)
            _answeredVotes.RemoveRange(0, _sentVotes);
        stopped.OnConfirmationEnded(Status == OperationStatus.Completed);
    }

    private void AddEndedWrites()
    {
        _awaited.Clear();
        foreach (var write in outstanding)
        {
            if (write.Sequence != 0 && session.Contains(write))
                _awaited.Add(write.Sequence);
        }

        stopped.OnConfirming(_awaited);
        _awaited.Add(session.LastSequence + 1);
        _awaited.Sort();
        var first = 1UL;
        foreach (var sequence in _awaited)
        {
            ConfirmResultsCommand.AddRange(Command, session.Number, first, sequence - 1);
            first = sequence + 1;
        }
    }
}
