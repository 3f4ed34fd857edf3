using System.Runtime.CompilerServices;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Placement;
using RaftKv.Hosting.Audit;
using RaftKv.Hosting.Node;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Hosting.Cluster;

/// <summary>
/// Lists, drains and removes the members of the cluster. Works on any node. Thread-safe. A node joins with
/// <see cref="RaftKvOptions.Join"/>.
/// </summary>
/// <remarks>
/// The cluster assigns groups to its members in the background.
/// <para>Each method can throw an <see cref="UnavailableException"/> if the meta group has no leader in time, and an
/// <see cref="OutcomeUnknownException"/> if it does not answer. Repeated calls are safe.</para>
/// </remarks>
public sealed class MemberDirectory
{
    /// <summary>Maximum number of members.</summary>
    public const int MaxMembers = RaftKvOptions.MaxMembers;

    private readonly NodeLink _link;
    private readonly AuditTrail _audit;
    private readonly MemberRemoval _removal;

    internal MemberDirectory(Catalogue catalogue, NodeLink link, RaftKvOptions options, AuditTrail audit, ClientContext context)
    {
        _link = link;
        _audit = audit;
        Records = new MemberRecords(catalogue, link);
        _removal = new MemberRemoval(Records, link, options, catalogue.Clock, context);
        Admission = new MemberAdmission(Records, _removal, link, options);
        Upgrade = new ClusterUpgrade(Records, catalogue, link);
    }

    /// <summary>Raises the feature level of the cluster.</summary>
    internal ClusterUpgrade Upgrade { get; }

    /// <summary>Reads and changes the members in the catalogue.</summary>
    internal MemberRecords Records { get; }

    /// <summary>Answers nodes that join.</summary>
    internal MemberAdmission Admission { get; }

    private OpenNode Node => _link.Node;

    /// <summary>Lets the tokens of this node follow its election timeout, and exchange their removals with the other members.</summary>
    internal void Connect(TenantTokens tokens, RaftKvOptions options, ClientClock clock)
    {
        Admission.TokenRemovals = new TokenRemovals(tokens, _link, options, clock);
        (tokens.Announcer, tokens.Confirmations.ElectionTimeout) = (Admission.TokenRemovals.AnnounceAsync, options.ElectionTimeout);
    }

    /// <summary>Lists the members in the order of their numbers.</summary>
    public async Task<IReadOnlyList<MemberDescription>> ListAsync(CancellationToken cancellationToken = default)
    {
        var record = await Records.ReadAsync(cancellationToken).ConfigureAwait(false);
        // This node's copy of the groups can be behind, and must not report the end of a drain too early.
        var latest = record.Members.Any(static m => m.Drains) ? await Records.ReadGroupsAsync(cancellationToken).ConfigureAwait(false) : null;
        var (runtime, lag) = (Node.Runtime, _removal.FindLag());
        return [.. record.Members.Select(Describe)];

        MemberDescription Describe(MemberRecord m)
        {
            var leads = runtime.Views.Count(v => v.Leader == m.Number);
            var votes = VotesOf(m.Number, runtime.Groups);
            if (m.Drains && votes == 0)
                votes = Math.Max(VotesOf(m.Number, latest!), lag is null ? 0 : 1);
            return new(m.Name, m.Address, runtime.IsConnected(m.Number), m.Drains, votes, leads)
            {
                Version = runtime.ProgramOf(m.Number),
                DrainObstacle = m.Drains ? lag ?? _removal.FindObstacle(m, record, runtime.Groups) : null,
            };
        }
    }

    /// <summary>Moves a member's votes to other nodes, or lets it vote again. The member serves its clients during that time.</summary>
    /// <param name="name">Name of the member.</param>
    /// <param name="drain">False to let the member vote again.</param>
    /// <param name="cancellationToken">Ends the wait. The change can still be made.</param>
    /// <exception cref="UnknownMemberException">The member does not exist.</exception>
    /// <exception cref="MembershipException">Too few other members could vote.</exception>
    public Task DrainAsync(string name, bool drain = true, CancellationToken cancellationToken = default) =>
        AuditTrail.RecordAsync(_audit, drain ? "drainNode" : "undrainNode", name, () => DrainUnrecordedAsync(name, drain, cancellationToken));

    private Task<MembersRecord> DrainUnrecordedAsync(string name, bool drain, CancellationToken cancellationToken) => Records.ChangeAsync(
        record =>
        {
            var member = record.Find(name) ?? throw new UnknownMemberException(name);
            if (member.Drains == drain)
                return record;
            // A member that does not answer could not catch up, and the move would never end.
            var left = record.Members.Count(m => m != member && !m.Drains && Node.Runtime.IsConnected(m.Number));
            if (drain
                && RefusalOf(
                    name, left, Node.Runtime.Groups.Groups.Max(g => g.Replicas.Count), Node.Runtime.Meta.Configuration.Voters.Count) is { } refusal)
                throw new MembershipException(refusal);
            return record with { Members = [.. record.Members.Select(m => m == member ? m with { Drains = drain } : m)] };
        },
        cancellationToken);

    /// <summary>
    /// Raises the cluster to the highest feature level that the programs of all members know. Returns when all members
    /// have recorded it.
    /// </summary>
    /// <remarks>
    /// After that, earlier programs can neither join the cluster nor open its data directories. The call is needed only
    /// with <see cref="RaftKvOptions.ManualUpgrade"/>. It changes nothing if the cluster has the level already.
    /// </remarks>
    /// <param name="cancellationToken">Ends the wait. The level can still be raised.</param>
    /// <returns>Feature level of the cluster.</returns>
    /// <exception cref="MembershipException">A member cannot be reached, or runs an earlier program. The message names it.</exception>
    public Task<int> UpgradeAsync(CancellationToken cancellationToken = default) =>
        AuditTrail.RecordAsync(_audit, "upgradeCluster", "", () => UpgradeUnrecordedAsync(cancellationToken));

    private async Task<int> UpgradeUnrecordedAsync(CancellationToken cancellationToken)
    {
        await Upgrade.BeginAsync(cancellationToken).ConfigureAwait(false);
        return await PartialEffect.MarkFailureAsync(Upgrade.AwaitAsync(cancellationToken)).ConfigureAwait(false);
    }

    /// <summary>Removes a member, which can be dead. The member is drained first. Its number is not reused, its name can be.</summary>
    /// <remarks>A running member is then unready for its <see cref="RaftKvOptions.DrainTime"/>, and serves its clients until the removal.</remarks>
    /// <param name="name">Name of the member.</param>
    /// <param name="cancellationToken">Ends the wait. The member stays in the cluster and keeps draining.</param>
    /// <exception cref="UnknownMemberException">The member does not exist.</exception>
    /// <exception cref="MembershipException">Too few other members could vote.</exception>
    /// <exception cref="UnavailableException">
    /// Its votes could not move for twice the <see cref="RaftKvOptions.RequestTimeout"/>. The message says why. The member keeps draining.
    /// </exception>
    public Task RemoveAsync(string name, CancellationToken cancellationToken = default) => RemoveAsync(name, null, cancellationToken);

    /// <summary>Like <see cref="RemoveAsync(string, CancellationToken)"/>, and reports what the removal waits for.</summary>
    /// <param name="name">Name of the member.</param>
    /// <param name="progress">Gets each new reason for the wait, as a clause without a full stop. The node logs them too.</param>
    /// <param name="cancellationToken">Ends the wait. The member stays in the cluster and keeps draining.</param>
    [OverloadResolutionPriority(-1)]
    public Task RemoveAsync(string name, IProgress<string>? progress, CancellationToken cancellationToken = default) =>
        AuditTrail.RecordAsync(_audit, "removeNode", name, () => RemoveUnrecordedAsync(name, progress, cancellationToken));

    private async Task RemoveUnrecordedAsync(string name, IProgress<string>? progress, CancellationToken cancellationToken)
    {
        await DrainAsync(name, cancellationToken: cancellationToken).ConfigureAwait(false);
        await PartialEffect.MarkFailureAsync(_removal.RemoveAsync(name, progress, cancellationToken)).ConfigureAwait(false);
    }

    /// <summary>Removes a dead member although some of its groups have no majority without it. This cannot be undone.</summary>
    /// <remarks>
    /// A group never serves again once most of its voters are given up. It then keeps no node from being ready, removed or replaced.
    /// </remarks>
    /// <param name="name">Name of the member.</param>
    /// <param name="cancellationToken">Ends the wait. The change can still be made.</param>
    /// <exception cref="UnknownMemberException">The member does not exist.</exception>
    /// <exception cref="MembershipException">The member runs, or no group depends on it.</exception>
    public Task GiveUpAsync(string name, CancellationToken cancellationToken = default) =>
        AuditTrail.RecordAsync(_audit, "giveUpNode", name, () => _removal.GiveUpAsync(name, cancellationToken));

    /// <summary>
    /// Returns the reason why a member cannot be drained; null if it can. The meta group keeps three voters if it has
    /// them, also with fewer replicas of the data groups: it would wait for another node without end.
    /// </summary>
    /// <param name="name">Name of the member.</param>
    /// <param name="left">Number of other members that answer and can vote.</param>
    /// <param name="inEach">Number of voters in each data group.</param>
    /// <param name="inMeta">Number of voters in the meta group.</param>
    internal static string? RefusalOf(string name, int left, int inEach, int inMeta)
    {
        inMeta = Math.Min(inMeta, ReplicaPlacement.SmallestFactor);
        var voters = Math.Max(inEach, inMeta);
        if (left >= voters)
            return null;
        var where = inEach >= inMeta ? "Each group" : "The meta group";
        var others = left switch { 0 => "no other node", 1 => "only 1 other node", _ => $"only {left} other nodes" };
        return $"{where} needs {voters} {(voters == 1 ? "voter" : "voters")}, and without {name} {others} can vote: "
            + "let another node join first. Nothing was changed.";
    }

    /// <summary>Removes a member that has been absent for long, unless it holds something or has returned.</summary>
    internal async Task RemoveAbsentAsync(Absence absence, CancellationToken cancellationToken)
    {
        if (await _removal.TryRemoveAbsentAsync(absence, cancellationToken).ConfigureAwait(false) is { } name)
            _audit.Begin("cluster", "", "removeNode", $"{name}: unreachable for {absence.Ms / 3_600_000} h").End("done");
    }

    /// <summary>Returns the members as the planner of replicas needs them.</summary>
    internal async Task<IReadOnlyList<PlacementNode>> PlacementAsync(CancellationToken cancellationToken)
    {
        var record = await Records.ReadAsync(cancellationToken).ConfigureAwait(false);
        return [.. record.Members.Select(m => new PlacementNode(m.Number, m.Drains, Node.Runtime.IsConnected(m.Number)))];
    }

    private int VotesOf(ulong node, GroupMap groups) =>
        Majorities.GroupsOn(node, groups, Node.Runtime.Members).Count()
        + (Majorities.Votes(node, Node.Runtime.Meta.Configuration) ? 1 : 0);
}
