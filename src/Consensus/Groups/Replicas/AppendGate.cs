using RaftKv.Consensus.Groups.Status;
using RaftKv.Consensus.Raft;
using RaftKv.Consensus.Raft.Messages;
using RaftKv.Engine;
using RaftKv.Engine.State.Machine;

namespace RaftKv.Consensus.Groups.Replicas;

/// <summary>
/// Keeps a follower from filling its disk with entries for which only the other nodes have space. The follower stays behind instead, and
/// asks for a snapshot, which fits when enough data is removed. Used by the shard's thread only.
/// </summary>
/// <remarks>
/// Invariant: a follower stays behind only for an entry that is committed without it. It appends any other entry after an election timeout,
/// because no removal could be committed behind that entry (SmallDiskTests).
/// </remarks>
internal sealed class AppendGate(Replica replica, ReplicaContext context)
{
    /// <summary>Nanoseconds for which a follower waits for space before it asks for a snapshot.</summary>
    private const long AskAfter = 2_000_000_000;

    /// <summary>Bytes of entries that may always wait to be applied.</summary>
    private const long SmallBacklog = 512 << 10;

    /// <summary>Room needed for each further byte: it is written to the log and to the store, and several groups catch up at once.</summary>
    private const int BacklogFactor = 16;

    // The need of the committed entry that the follower has ignored.
    private Need _unmet;
    private long _runBytes;
    private long _behindSince;

    // The entries up to this index have waited for other followers since that time.
    private ulong _waitingIndex;
    private long _waitingSince;
    private ulong _leaderIndex;

    private enum Need
    {
        None,
        Tombstones,
        Data,
        Runs,
    }

    /// <summary>True while the follower ignores all appends. Without answers, the leader sends hardly any entries.</summary>
    public bool IsBehind => _unmet != Need.None;

    public bool WantsSnapshot => IsBehind && HasSpaceLevel && context.Now - _behindSince >= AskAfter;

    private bool HasSpaceLevel => replica.FeatureLevel >= HeartbeatAcknowledged.SpaceLevel;

    /// <summary>Returns false if a message must be ignored. The leader sends its entries again.</summary>
    public bool Admits(Message message)
    {
        if (message is Heartbeat heartbeat)
            _leaderIndex = heartbeat.LastIndex;
        // Space that was freed for a snapshot is not for entries.
        if (IsBehind && HasSpaceFor(_unmet) && context.Configuration.Memory.SnapshotRecords.IsEmpty)
            Open();
        if (message is not AppendEntries append)
            return true;
        if (IsBehind || !AdmitsEntries(append) || IsTooFarAhead(append))
            return false;
        // A full log has space for votes, and for the entry that begins a leader's term.
        return !(context.Health.IsLogFull && append.Entries.Count > 0 && append.Entries.All(static e => e.Kind == EntryKind.Command));
    }

    public void Open() => _unmet = Need.None;

    private bool AdmitsEntries(AppendEntries append)
    {
        for (var i = 0; i < append.Entries.Count; i++)
        {
            var entry = append.Entries[i];
            var need = NeedOf(entry);
            if (HasSpaceFor(need))
                continue;
            if (entry.Index > append.CommitIndex)
                return HasWaitedForOthers(entry.Index);
            Sometimes.Reached(Sometimes.StayedBehindForSpace);
            _unmet = need;
            _behindSince = context.Now;
            return false;
        }

        return true;
    }

    /// <summary>
    /// True if a follower that catches up must apply its entries before it takes more. The store counts their space only then, and the leader
    /// can send more at once than a nearly full disk has left.
    /// </summary>
    private bool IsTooFarAhead(AppendEntries append)
    {
        var entries = append.Entries;
        if (entries.Count == 0 || entries[^1].Index >= append.CommitIndex || replica.Halt is not null)
            return false;
        var bytes = 0L;
        for (var i = 0; i < entries.Count; i++)
            bytes += entries[i].Payload.Length;
        var backlog = (long)(replica.Core.CommitIndex - replica.Core.AppliedIndex) * bytes / entries.Count;
        return backlog > SmallBacklog && backlog * BacklogFactor > context.Space.MeasureRoom().UntilCritical;
    }

    private bool HasWaitedForOthers(ulong index)
    {
        if (replica.Core.LastIndex >= _waitingIndex)
        {
            _waitingIndex = Math.Max(index, _leaderIndex);
            _waitingSince = context.Now;
        }

        if (context.Now - _waitingSince < context.Configuration.Raft.ElectionTimeout)
            return false;
        Sometimes.Reached(Sometimes.AppendedWithoutSpace);
        return true;
    }

    /// <summary>The catalogue is small, and the node needs it to route requests and to give up replicas.</summary>
    private Need NeedOf(in LogEntry entry) =>
        entry.Kind != EntryKind.Command || entry.Index <= replica.Core.LastIndex || replica.Group == NodeConfiguration.MetaGroup ? Need.None
        : (_runBytes = RunRoom.FindUnmetNeed(context, replica.Machine, entry.Payload.Span)) > 0 ? Need.Runs
        : !context.Health.IsSpaceCritical ? Need.None
        : !DiskHealth.NeedsNoSpace(replica.Group, entry.Payload.Span) ? Need.Data
        : CommandTable.WritesTombstones(entry.Payload.Span) ? Need.Tombstones
        : Need.None;

    /// <summary>At earlier feature levels no snapshot would end the wait, so data waits for compaction only.</summary>
    private bool HasSpaceFor(Need need) => need == Need.Runs ? context.Space.MeasureRoom().UntilFull >= _runBytes
        : need == Need.None || !(need == Need.Data && HasSpaceLevel ? context.Health.IsSpaceCritical : context.Health.IsCompactionBehind);
}
