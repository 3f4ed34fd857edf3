using System.Reflection;

namespace RaftKv.Engine;

/// <summary>
/// Markers of rare events. A simulation reports which markers it has reached, and so which code its seeds do not test. Without a listener,
/// a marker costs one read of a thread-local field.
/// </summary>
public static class Sometimes
{
    public const string GroupsDividedAnew = "a node starts with another number of shards, and its groups get other stores";
    public const string LeaderDeposedWithUncommitted = "a leader with uncommitted entries is replaced";
    public const string LeaderWithoutQuorum = "a leader without a quorum steps down";
    public const string StaleLeaderAnswered = "a leader of an earlier term learns of a later one";
    public const string StaleAcknowledgement = "an acknowledgement of an earlier term arrives";
    public const string TailTruncated = "a follower removes conflicting entries";
    public const string TailTruncatedWhileWritten = "a follower removes conflicting entries while they are being written";
    public const string ConfigurationTruncated = "a configuration is removed with conflicting entries, and the previous one applies again";
    public const string AppendLost = "an append is lost, and a later heartbeat reveals the gap";
    public const string SpareFollowerStoodIn = "a follower is slow, and another one receives its entries at once instead";
    public const string StaleRejection = "a rejection arrives that is out of date";
    public const string ReadIndexBeforeOwnCommit = "a read index is refused before the first commit of the term";
    public const string ReadsRefusedByResignation = "leadership is lost while reads wait for a read round";
    public const string PreVoteRefusedForLiveLeader = "a pre-vote is refused because the leader is alive";
    public const string TenantPaysDebt = "a long command waits until its tenant has paid for the time of the last one";
    public const string TenantHadItsShare = "a tenant has used its share of a turn, and its next request waits";
    public const string PeerWriteWithoutReplica = "the replica leaves the node while a forwarded write waits for its tenant's share";
    public const string PreCandidateGaveWay = "of two simultaneous candidates, one gives way";
    public const string CommitWaitedForLease = "a new leader delays commits because the previous leader may still hold a lease";
    public const string VoteRefusedForOldLog = "a vote is refused because the candidate's log is older";
    public const string ElectionLost = "a candidate loses its election";
    public const string PromiseKeptOverRestart = "a restarted node keeps a promise that it may have given";
    public const string TransferCompleted = "a leader is replaced by the target of its transfer";
    public const string TransferGivenUp = "a transfer of leadership is abandoned";
    public const string TransferRefused = "a node that cannot lead refuses a transfer of leadership";
    public const string PreferredLeaderFailed = "a transfer to the preferred leader fails, and the next attempt is delayed";
    public const string ReadForwarded = "a read is forwarded to the leader";
    public const string ReadForwardedAgain = "a forwarded read times out and is sent again";
    public const string RequestRelayed = "a follower relays a request to the leader for a node that cannot reach it";
    public const string JointEntered = "a joint configuration is appended";
    public const string JointLeft = "a joint configuration ends";
    public const string RemovedLeaderWent = "a removed leader transfers its leadership and stops";
    public const string SharedRequestRan = "commands of a pipeline take effect with one entry";
    public const string SharedTransactionRan = "commands of a pipeline take effect as one transaction";
    public const string SharedRequestFailed = "a request with several commands of a pipeline fails";
    public const string ScriptStarved = "a script is mispredicted again and again";
    public const string LargeWriteWaits = "a large write waits for those of other partitions";
    public const string LongEntryWaits = "a long entry has waited in the log for those of other groups";
    public const string BacklogWaits = "an old entry waits for older ones of other groups";
    public const string ProposalOverloaded = "a proposal is refused because too many bytes are uncommitted";
    public const string GroupQuiesced = "an idle group becomes quiescent";
    public const string GroupWoke = "a quiescent group wakes up";
    public const string SnapshotOvertakenByLog = "the log reaches a snapshot's index before the snapshot is installed";
    public const string LeaseRefusedBehindCommit = "a lease read is refused because committed entries are not applied yet";
    public const string ReadRefusedAndAskedAgain = "a refused read index is requested again";
    public const string ReadAskedAgain = "a read index request times out and is sent again";
    public const string ForwardAskedAgain = "a leader returns a forwarded write, which is sent again";
    public const string BulkMessage = "a message is so large that later ones may overtake it";
    public const string FrameSplit = "a frame would be too long and is split";
    public const string ResultDropped = "the result of a forwarded write is dropped for lack of memory";
    public const string ForwardWindowFull = "writes wait because the limit of forwarded writes is reached";
    public const string InboxFull = "a frame is dropped because a shard's queue is full";
    public const string BatchSplit = "a log batch is submitted before its turn ends";
    public const string AppliedLater = "new entries are sent before many older ones are applied";
    public const string ProposalLost = "a proposed write is routed again after a loss of leadership";
    public const string WriteOutcomeUnknown = "a write ends with an unknown outcome";
    public const string WriteUnavailable = "a write ends without reaching a leader";
    public const string RetryWithNewSession = "a write gets a new identity because its session was evicted";
    public const string SessionLostAfterRetry = "a repeated write finds its session evicted";
    public const string ExpiryLost = "a proposal to remove expired keys is lost";
    public const string SnapshotInstalled = "a snapshot replaces a replica's state";
    public const string SnapshotRefused = "a receiver refuses a snapshot";
    public const string SnapshotChunkRejected = "a snapshot chunk is out of order, repeated or damaged";
    public const string SnapshotResumed = "a snapshot continues after a broken connection";
    public const string SnapshotBegunAgain = "a snapshot starts again because its receiver has lost it";
    public const string SnapshotNotNeeded = "a snapshot under way becomes unnecessary";
    public const string SnapshotGivenUp = "a snapshot is abandoned because its receiver does not answer";
    public const string LogsContradicted = "a leader's log contradicts the committed entries of a follower";
    public const string StoreAheadOfLog = "at recovery, the store is ahead of its log";
    public const string StoreSetAside = "a node starts without its damaged store";
    public const string StateDropped = "a replica drops its state to make room for a snapshot";
    public const string SnapshotTooLarge = "a snapshot is refused for its announced size";
    public const string StayedBehindForSpace = "a follower has no space for committed entries";
    public const string AppendedWithoutSpace = "a follower without space appends entries that its group cannot commit otherwise";
    public const string StateRequested = "a replica without a sound state asks its leader for one";
    public const string StateReplaced = "the leader's state replaces a wrong or lost one, and the log stays";
    public const string ApplyHalted = "a defect prevents an entry from being applied, and its group halts";
    public const string ApplyResumed = "a halted group continues after the skipped entry";
    public const string LimitExceeded = "an entry exceeds a ceiling and is refused when it is applied";
    public const string LogDiskFull = "the log's disk is full";
    public const string LogRetriedAfterFullDisk = "a batch that a full disk refused is submitted again";
    public const string LogHangs = "the log confirms no write for an election timeout";
    public const string StoreDiskFull = "the store's disk is full";
    public const string CheckpointRefusedByFullDisk = "a checkpoint fails because the disk is full";
    public const string TornTailDropped = "recovery removes a torn last batch";
    public const string SpareBehindUnfinishedSegment = "a spare log segment follows one that has lost its name";
    public const string DefaultTenantImported = "the default tenant receives its keys from a backup, and its requests are refused";
    public const string RestoreCancelled = "a restore ends before it is committed, and its partitions are removed";
    public const string PartitionReleased = "a partition is released, and no other group serves it yet";
    public const string PartitionDivided = "a partition under division is released, and neither half is served yet";
    public const string RequestMetDivision = "a request for several keys meets the division of their partition";
    public const string MoveBegunAnewForItsTime = "the move of a partition starts again because the groups' log times have diverged";
    public const string MoveCompletedByAnother = "a node completes the move of a partition that another node has started";
    public const string LogDamageFound = "a damaged log is refused";
    public const string LogDamageLeftOut = "a start goes on without damaged log entries";
    public const string SegmentDropped = "a log segment is released";
    public const string LogCompactionCopied = "log compaction copies live records";
    public const string ReserveSegmentTaken = "a batch without entries uses the last spare segment";
    public const string CheckpointDamaged = "recovery skips an incomplete checkpoint";
    public const string StoreCompactionCopied = "store compaction copies a live record";
    public const string StoreLogCut = "the beginning of the store's log is removed";
    public const string StoreShortOfSpace = "the store is nearly full and accepts removals only";
    public const string ReserveReleased = "the store releases its reserved space because the disk is full";
    public const string SessionEvicted = "a client session is evicted";
    public const string DuplicateAnswered = "a repeated request is answered from its session";
    public const string DuplicateForgotten = "a repeated request is older than its session remembers";
    public const string OutcomeCancelled = "a request is cancelled so that it can never be applied";
    public const string LeaseClockStood = "a new leader reports the time without a leader, and the lease clock continues";
    public const string TransactionCommitted = "a transaction over several groups commits";
    public const string TransactionSettled = "a leader ends an abandoned transaction";
    public const string TransactionConflict = "a transaction meets another one and prepares its groups in order";
    public const string ReadingsChanged = "a transaction that only reads finds a changed key";
    public const string TransactionBegunAnew = "a slow transaction is ended and starts again";
    public const string RequestHeld = "a request waits for a transaction";
    public const string CutMade = "all groups stand still for a consistent cut";
    public const string CutRepeated = "a cut is repeated because a group did not stand still";
    public const string LocalReadDisturbed = "a read on a caller's thread meets an entry that is being applied";
    public const string AttemptUndone = "an entry is too long for the shard's thread, and is undone";
    public const string CommandContinuesLater = "a long command continues in a later slice";
    public const string SeriesContinues = "the thread of a custom command applies the next entry too";
    public const string CheckpointAwaitsCommand = "a checkpoint waits for the end of a long command";
    public const string LogClockBegan = "a leader starts the log time of its group";
    public const string LogTimeFromVoter = "a restarted node learns the log time from a voter";
    public const string MessageForRemovedReplica = "a message for a removed replica reaches its successor on the same node";
    public const string ReplicaAddedAgain = "a node learns that it has received another replica of a group";
    public const string ChangeTooLargeToTell = "the changes of an entry are too large for watches";
    public const string WatchCompacted = "a watch asks for changes that are no longer known";
    public const string WatchForwarded = "a watch asks for changes that only the leader knows";
    public const string HistoryMoved = "a partition arrives with its change history";

    [ThreadStatic]
    private static Action<string>? _listener;

    public static IReadOnlyList<string> All { get; } =
        [.. typeof(Sometimes).GetFields(BindingFlags.Public | BindingFlags.Static).Where(f => f.IsLiteral)
            .Select(f => (string)f.GetRawConstantValue()!)];

    /// <summary>The listener of this thread, for a thread that works in its place; null if there is none.</summary>
    public static Action<string>? Listener => _listener;

    /// <summary>Reports an event.</summary>
    public static void Reached(string marker) => _listener?.Invoke(marker);

    /// <summary>
    /// Reports every marker that this thread reaches, until the result is disposed on the same thread. Only the innermost listener is
    /// called.
    /// </summary>
    public static IDisposable Listen(Action<string> listener)
    {
        ArgumentNullException.ThrowIfNull(listener);
        var listening = new Listening(_listener);
        _listener = listener;
        return listening;
    }

    private sealed class Listening(Action<string>? before) : IDisposable
    {
        public void Dispose() => _listener = before;
    }
}
