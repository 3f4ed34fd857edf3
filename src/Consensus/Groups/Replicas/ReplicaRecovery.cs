using RaftKv.Consensus.Raft;
using RaftKv.Engine;
using RaftKv.Engine.State.Machine;
using RaftKv.Engine.Store;
using RaftKv.Engine.Wal;
using RaftKv.Engine.Wal.Log;

namespace RaftKv.Consensus.Groups.Replicas;

/// <summary>Restores a group's replica from its log and its store, which become durable independently of each other.</summary>
/// <remarks>
/// Invariant: the store's position is the log's start or an entry of the log, with the same term (simulation).
/// 1. A store that is ahead of its log contains an installed snapshot whose log start was not written: it is written
/// now.
/// 2. A store behind the log's start has lost the state before it. The replica asks its leader for the state. If this
/// node is the only voter, the store is refused.
/// 3. A store whose group is missing in the log is refused: the log was lost.
/// </remarks>
internal static class ReplicaRecovery
{
    /// <summary>
    /// Creates the replica. Records that must be durable before its first vote or acknowledgement go into the shard's
    /// batch, ahead of all others.
    /// </summary>
    /// <param name="context">The parts of the shard that will own the replica.</param>
    /// <param name="known">The log's content of this group; null if there is none.</param>
    /// <param name="first">The group's configuration as long as its log contains none.</param>
    /// <exception cref="InvalidDataException">Log and store do not belong together.</exception>
    public static Replica Recover(ReplicaContext context, uint group, WalRecoveredGroup? known, Configuration first, IStateStore store,
        WriteAheadLog log)
    {
        var state = store.Open(group);
        var applied = state.Applied;
        if (known is null && applied.Index > 0)
            throw new InvalidDataException($"the store holds group {group} up to entry {applied.Index}, and the log has no entry of it: "
                + "the log was lost, so this node must not continue under its identity");
        var recovered = known ?? new WalRecoveredGroup { Group = group };
        if (recovered.IsStartTermLost)
            recovered = log.ResolveStart(group, applied.Index, applied.Term);
        var isOnlyVoter = context.Configuration.IsOnlyVoter;
        var isStateLost = applied.Index < recovered.StartIndex;
        var self = recovered.Replica != 0 ? recovered.Replica : context.Configuration.Self;
        // A learner drops its state to make room for a snapshot. The records may not tell it from the only voter, but it never votes for itself.
        // If the log is damaged, the caller refuses the start and names the damage.
        if (isStateLost && (isOnlyVoter || context.Members.Members.Count == 1
            || (recovered.Vote == self && log.Recovery.LeftOutDamage is null && LacksRepair(context, group))))
            throw new InvalidDataException($"the store holds group {group} up to entry {applied.Index}, "
                + $"but the log begins after {recovered.StartIndex}: the entries between are lost, and no other node has them. "
                + $"What to do: {Advice.Restore}");

        if (!isStateLost && (applied.Index > recovered.LastIndex || TermAt(recovered, applied.Index) != applied.Term))
        {
            Sometimes.Reached(Sometimes.StoreAheadOfLog);
            if (recovered.Term < applied.Term)
                throw new InvalidDataException($"the store holds group {group} in term {applied.Term}, "
                    + $"but the log has only term {recovered.Term}: log and store do not belong together");
            context.Batch.Wal.SetStart(group, applied.Index, applied.Term);
            recovered = recovered with
            {
                StartIndex = applied.Index,
                StartTerm = applied.Term,
                LastIndex = applied.Index,
                Terms = [],
                SpecialIndexes = [],
            };
        }

        var begin = Math.Max(applied.Index, recovered.StartIndex);
        var initial = new RaftInitialState
        {
            Log = recovered,
            AppliedIndex = begin,
            // Without a state the configuration is unknown unless the log contains it. A replica that knows no voters
            // votes, and does not campaign.
            Configuration = isOnlyVoter ? new Configuration { Voters = [self] }
                : isStateLost ? new Configuration() : GroupConfigurationRecord.Read(state, first),
            LaterConfigurations = isOnlyVoter ? [] : LaterConfigurations(log, recovered, begin),
            LastTimestamp = LastTimestamp(log, recovered, applied with { Index = begin }),
        };
        var storage = new GroupLogStorage(log, group);
        var seed = SeededRandom.SeedOf(context.Configuration.Seed, group);
        var core = new RaftCore(context.Configuration.Raft with { Self = self }, initial, storage, seed, context.Now);
        var machine = new StateMachine(state, context.Histories, context.Configuration.CustomCommands);
        var replica = new Replica(context, group, machine, core) { FirstConfiguration = first };
        storage.EnableReadAhead(replica, context);
        if (isStateLost)
            replica.OnStateLost();
        if (known is not null)
            context.WallClocks.Memory.OnRecovered(group, core.LastTimestamp);
        return replica;
    }

    /// <summary>False for a group that is given up, which must not keep the node from serving the others.</summary>
    private static bool LacksRepair(ReplicaContext context, uint group) => context.Groups.Find(group)?.IsGivenUp(context.Members) is not true
        && !context.Groups.CanOthersRepair(group, context.Configuration.Self, context.Members);

    private static ulong TermAt(WalRecoveredGroup group, ulong index)
    {
        if (index == group.StartIndex)
            return group.StartTerm;
        var term = group.StartTerm;
        foreach (var run in group.Terms)
        {
            if (run.FirstIndex > index)
                break;
            term = run.Term;
        }

        return term;
    }

    private static List<LogEntry> LaterConfigurations(WriteAheadLog log, WalRecoveredGroup group, ulong applied)
    {
        var found = new List<LogEntry>();
        var storage = new GroupLogStorage(log, group.Group);
        var read = new List<LogEntry>();
        foreach (var index in group.SpecialIndexes)
        {
            if (index <= applied)
                continue;
            read.Clear();
            storage.Read(index, index, long.MaxValue, read);
            if (read[0].Kind == EntryKind.Configuration)
                found.Add(read[0]);
        }

        return found;
    }

    public static long LastTimestamp(WriteAheadLog log, WalRecoveredGroup group, AppliedPosition applied)
    {
        if (group.LastIndex <= applied.Index)
            return applied.Time;
        var read = new List<LogEntry>();
        new GroupLogStorage(log, group.Group).Read(group.LastIndex, group.LastIndex, long.MaxValue, read);
        return Math.Max(applied.Time, read[0].Timestamp);
    }
}
