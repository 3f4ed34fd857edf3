using Microsoft.Extensions.Logging;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Consensus.Placement;
using RaftKv.Hosting.Node;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Cluster;

/// <summary>Takes a member out of the cluster. Thread-safe. The steps for a draining member:</summary>
/// <remarks>
/// 1. Its votes and spare copies move to other nodes.
/// 2. It is told of its removal, and is unready for its drain time. Load balancers send its clients elsewhere while it can still serve them.
/// 3. One entry checks that it holds no group, and removes it.
/// </remarks>
internal sealed partial class MemberRemoval(MemberRecords records, NodeLink link, RaftKvOptions options, ClientClock clock, ClientContext context)
{
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(100), AnnouncementInterval = TimeSpan.FromSeconds(1);

    /// <summary>Nanoseconds by which this node's replica of the meta group can be behind its leader and still counts as current.</summary>
    private const long MaxLag = 100_000_000;

    private NodeRuntime Runtime => link.Node.Runtime;

    private ulong Self => link.Node.Directory.Identity.Number;

    /// <inheritdoc cref="MemberDirectory.RemoveAsync(string, IProgress{string}, CancellationToken)"/>
    public async Task RemoveAsync(string name, IProgress<string>? progress, CancellationToken cancellationToken)
    {
        var number = (await records.ReadAsync(cancellationToken).ConfigureAwait(false)).Find(name)?.Number ?? throw new UnknownMemberException(name);
        var blockedSince = clock.GetTimestamp();
        var pause = PollInterval;
        string? reported = null;
        while ((await records.ChangeAsync(TryRemoveAsync, cancellationToken).ConfigureAwait(false)).Members.Any(m => m.Number == number))
            await clock.DelayAsync(pause, cancellationToken).ConfigureAwait(false);

        async Task<MembersRecord> TryRemoveAsync(MembersRecord record, GroupMap map)
        {
            if (record.Members.FirstOrDefault(m => m.Number == number) is not { } member)
                return record;
            if (!member.Drains)
                throw new MembershipException($"Node {name} was not removed: another request lets it vote again.");
            var obstacle = FindObstacle(member, record, map);
            if (obstacle is null)
                blockedSince = clock.GetTimestamp();
            else if (clock.GetElapsedTime(blockedSince) / 2 > options.RequestTimeout)
                throw new UnavailableException(UnavailableCause.Maintenance, $"Node {name} was not removed, and keeps draining: {obstacle}.");
            if (FindWait(number, record, map) is { } wait)
            {
                Report(obstacle ?? wait);
                return record;
            }

            if (await AnnounceAsync(number, cancellationToken).ConfigureAwait(false) > 0)
            {
                Report("it is unready, and serves its clients until its drain time ends");
                pause = AnnouncementInterval;
                return record;
            }

            // With 0 the member keeps its data: it has a replica of a group that is given up, or this node has never met it.
            var emptied = map.Groups.Any(g => g.HasCopyOn(number) && g.IsGivenUp(record.ToMembership())) ? 0
                : number == Self ? link.Node.Own.Current.Incarnation : link.Node.Peers?.IncarnationOf(number) ?? 0;
            return record.Without(member with { EmptiedIncarnation = emptied });
        }

        void Report(string reason)
        {
            if (reason == reported)
                return;
            reported = reason;
            RemovalWaits(context.Logger, name, reason);
            progress?.Report(reason);
        }
    }

    /// <summary>Removes a disconnected member without votes and replicas, even of given-up groups. Returns its name; otherwise null.</summary>
    public async Task<string?> TryRemoveAbsentAsync(Absence absence, CancellationToken cancellationToken)
    {
        MemberRecord? removed = null;
        await records.ChangeAsync(
            (record, map) =>
            {
                removed = record.Members.FirstOrDefault(m => m.Number == absence.Number && !Runtime.IsConnected(m.Number)
                    && !map.Groups.Any(g => g.HasCopyOn(m.Number)) && FindWait(m.Number, record, map) is null);
                return Task.FromResult(
                    removed is null ? record : record.Without(removed with { EmptiedIncarnation = absence.Incarnation, WasAbsent = true }));
            },
            cancellationToken).ConfigureAwait(false);
        if (removed is not null)
            AbsentRemoved(context.Logger, removed.Name, absence.Ms / 3_600_000);
        return removed?.Name;
    }

    /// <inheritdoc cref="MemberDirectory.GiveUpAsync"/>
    public Task GiveUpAsync(string name, CancellationToken cancellationToken)
    {
        Majorities? majorities = null;
        return records.ChangeWithGroupsAsync(
            async (record, map) =>
            {
                var member = record.Find(name) ?? throw new UnknownMemberException(name);
                if (Runtime.IsConnected(member.Number))
                    throw new MembershipException($"Node {name} is running, so its data is not lost. Nothing was changed.");
                majorities ??= new Majorities(Runtime, options);
                var groups = await majorities.FindDependentAsync(member.Number, map, record.ToMembership(), cancellationToken).ConfigureAwait(false);
                if (groups is [])
                    throw new MembershipException($"No group depends on node {name}: remove or replace it instead. Nothing was changed.");
                var remaining = record.Without(member);
                var lost = await majorities.FindLostAsync(groups, remaining.ToMembership(), cancellationToken).ConfigureAwait(false);
                var isRecorded = lost.Count > 0 && Runtime.FeatureLevel >= DataGroup.LossLevel;
                return (remaining, isRecorded ? map.With([.. lost.Select(g => g with { IsLost = true })]) : map);
            },
            cancellationToken);
    }

    /// <summary>Makes this node unready for its removal. Returns the rest of its drain time, in milliseconds.</summary>
    public long OnAnnounced() =>
        Math.Max(0, (long)options.DrainTime.TotalMilliseconds - (Runtime.Readiness.AnnounceRemoval(Runtime.Now) / 1_000_000));

    /// <summary>Returns the reason why the votes of a draining member cannot move now, as a part of a sentence; null if none is known.</summary>
    public string? FindObstacle(MemberRecord member, MembersRecord record, GroupMap map)
    {
        var held = ListAwaited(member.Number, record, map).ToList();
        if (held.FindAll(g => !g.HasMajorityAmong(Runtime.IsConnected)) is [_, ..] leaderless)
            return Majorities.Explain(leaderless, Runtime);
        if (held.Exists(g => g.Learner == member.Number)
            && record.Members.Any(m => Runtime.IsConnected(m.Number) && PlacementKeeper.IsUpgrading(Runtime, m.Number)))
            return "its spare copies move only when all nodes run the same version";
        var targets = record.Members.Where(m => !m.Drains).ToList();
        var away = targets.FindAll(m => !Runtime.IsConnected(m.Number));
        if (held.Exists(g => g.Learner == member.Number && targets.Except(away).All(m => g.IsOn(m.Number))))
            return $"its spare copies wait for {string.Join(", ", away.Select(m => m.Name))}, which cannot be reached";
        bool IsNewIn(DataGroup group, MemberRecord m) => group.Replicas.Contains(m.Number) && !group.Former.Contains(m.Number);
        bool LacksTarget(DataGroup group) => group.Replicas.Contains(member.Number)
            ? targets.Except(away).All(m => group.Replicas.Contains(m.Number))
            : away.Exists(m => IsNewIn(group, m));
        var meta = Runtime.Meta.Configuration;
        var lacksMetaTarget = Majorities.Votes(member.Number, meta) && meta.Voters.Count <= ReplicaPlacement.SmallestFactor && !meta.IsJoint
            && targets.Except(away).All(m => Majorities.Votes(m.Number, meta));
        return !held.Exists(LacksTarget) && !lacksMetaTarget ? null
            : away.Count == 0 ? "no other node can take its votes: let another node join"
            : $"its votes wait for {string.Join(", ", away.Select(m => m.Name))}, which cannot be reached";
    }

    /// <summary>Returns a part of a sentence unless <see cref="IsMetaCurrent"/>.</summary>
    public string? FindLag() => IsMetaCurrent() ? null : "this node's replica of the meta group is catching up";

    [LoggerMessage(566, LogLevel.Information, "the removal of node {node} waits: {reason}")]
    private static partial void RemovalWaits(ILogger logger, string node, string reason);

    [LoggerMessage(900, LogLevel.Warning,
        "node {node} was removed, because it has been unreachable for {hours} h and holds no replica; if it returns, it joins again")]
    private static partial void AbsentRemoved(ILogger logger, string node, long hours);

    /// <summary>Returns the groups that a member must hand over. Its spare copy counts if another member can take it, now or later.</summary>
    private static IEnumerable<DataGroup> ListAwaited(ulong member, MembersRecord record, GroupMap map)
    {
        var members = record.ToMembership();
        var successors = record.Members.Where(m => m.Number != member && !m.Drains).ToList();
        return map.Groups.Where(g => g.HasCopyOn(member) && !g.IsGivenUp(members) && (g.IsOn(member) || successors.Exists(m => !g.IsOn(m.Number))));
    }

    /// <summary>Returns null if the member can leave. The catalogue names the holders of a group until they have dropped it.</summary>
    private string? FindWait(ulong member, MembersRecord record, GroupMap map) =>
        ListAwaited(member, record, map).Select(g => g.Number).ToList() is [_, ..] held
            ? $"other nodes are taking over {GroupNames.Of(held)}"
            : Majorities.Votes(member, Runtime.Meta.Configuration) ? "it still votes in the meta group"
            : FindLag();

    /// <summary>True if this node's replica of the meta group is current. Call it right after its leader has confirmed a read.</summary>
    private bool IsMetaCurrent() => Runtime.Meta.Configuration.MemberOn(Self) != 0 && Runtime.Meta.BehindSince >= Runtime.Now - MaxLag;

    /// <summary>Tells a member of its removal. Returns the rest of its drain time in milliseconds; 0 if it does not answer.</summary>
    private async Task<long> AnnounceAsync(ulong number, CancellationToken cancellationToken)
    {
        if (number == Self)
            return OnAnnounced();
        if (!link.Node.CanAskAddresses || !Runtime.IsConnected(number) || Runtime.Members.Find(number) is not { } member)
            return 0;
        var request = new JoinRequest("", "", MemberOf: link.Node.Own.Current.Cluster, Removes: number);
        var answer = await JoinRequests.TrySendAsync(member.Address, request, options.ElectionTimeout, link.Node.Security, cancellationToken)
            .ConfigureAwait(false);
        return answer?.DrainMs ?? 0;
    }
}
