using System.Globalization;
using RaftKv.Consensus.Groups;
using RaftKv.Hosting.Cluster;
using RaftKv.Hosting.Tenants;

namespace RaftKv.AspNetCore.Http;

/// <summary>State of the cluster in sentences, as one node sees it. The console begins with it.</summary>
/// <param name="Headline">Whether all groups serve, and while a node is missing or impaired, the effect of one more failure.</param>
/// <param name="Nodes">Number of connected nodes.</param>
/// <param name="Problems">Problems for an operator, in the order in which to solve them.</param>
/// <param name="IsServing">True if all keys can be read and written through this node, as far as its view of the groups shows.</param>
internal sealed record ClusterSummary(string Headline, string Nodes, IReadOnlyList<ClusterProblem> Problems, bool IsServing)
{
    /// <summary>Part of a quota, in percent, from which a tenant is reported.</summary>
    private const int NearlyFull = 90;

    /// <summary>Age from which a backup outside an archive no longer counts. A daily backup can be late.</summary>
    private const long OldBackupSeconds = 2 * 86_400;

    private const long WrongClockMs = GroupTime.LargestIgnoredLead;

    /// <summary>The age of the newest restore point, and the id for a restore; null if the node does not know the backups.</summary>
    public string? Backups { get; init; }

    public static ClusterSummary Of(ClusterDescription cluster, ReadinessDescription readiness, LiveDetails? details = null)
    {
        if (readiness.AwaitsFounders)
            return DescribeFounding(cluster, readiness);
        var quorums = new Quorums(cluster, readiness);
        var (groups, stopped) = (quorums.Groups, quorums.Stopped);
        List<ClusterProblem> problems = groups.Count == 0 ? [] : [.. quorums.Missing.Select(n => DescribeMissing(n, quorums))];
        problems.AddRange(DescribeStopped(quorums));
        problems.AddRange(cluster.Groups.Where(g => g.IsGivenUp).Select(g => new ClusterProblem(
            Text($"Group {g.Id} was given up, and its keys are lost. Restore its tenants from a backup."), "raftkv tenant list")));
        problems.AddRange(groups.Where(g => g.IsBeingRepaired).Select(g => new ClusterProblem(
            Text($"Group {g.Id} is being repaired on this node, which needs another node with sound data: {g.HaltReason}"))));
        if (cluster.Scrub is { DamagedParts: > 0 and var parts })
            problems.Add(new(Text($"{parts} {(parts == 1 ? "part" : "parts")} of this node's stored data are damaged: see its log.")));
        problems.AddRange(quorums.Halted.Select(DescribeHalt));
        problems.AddRange(cluster.Nodes.Where(n => n.Problem is not null).Select(n => new ClusterProblem($"Node {n.Name}: {n.Problem}")));
        if (!readiness.Ready && (stopped.Count == 0 || readiness.Reason is not null))
            problems.Add(new($"Node {readiness.Node} is not ready: {readiness.Reason
                ?? string.Join("; ", readiness.Groups.Select(g => Text($"group {g.Id}: {g.Reason}")))}"));
        if (ZoneSummary.DescribeMissingZones(cluster) is { } missingZones)
            problems.Add(new(missingZones));
        problems.AddRange((cluster.Backups?.ProblemsBeside(cluster.Nodes) ?? []).Select(problem => new ClusterProblem($"Backups: {problem}.")));
        if (cluster.Balancing is { NeedsAttention: true } balancing)
            problems.Add(new($"Balancing waits: {balancing.Wait}.", balancing.Command));
        if (details is not null)
            problems.AddRange(Of(details));
        problems.AddRange(FindWeaknesses(cluster));
        var isServing = groups.Count > 0 && stopped.Count == 0 && quorums.CanCommit && quorums.Halted.Count == 0
            && !cluster.Groups.Any(g => g.IsGivenUp);
        var nodes = cluster.Nodes.Count == 1 ? "The cluster has one node."
            : Text($"{quorums.Connected.Count} of {cluster.Nodes.Count} nodes {(quorums.Connected.Count == 1 ? "is" : "are")} connected.");
        // Two nodes, or groups with one replica, have no reserve even while all is well.
        if (isServing && quorums.IsComplete && cluster.Nodes.Count > 1 && DescribeRisk(quorums) is { } risk)
            nodes += $" One failure {risk}.";
        if (isServing && ZoneSummary.DescribeRisk(cluster) is { } zoneRisk)
            nodes += $" {zoneRisk}";
        var id = cluster.IdSummary is { } known ? $" The cluster's id is {known}." : "";
        return new ClusterSummary(HeadlineOf(quorums), nodes, problems, isServing)
        {
            Backups = cluster.Backups is { } backups ? $"Backups: {backups.Summarize()}.{id}" : null,
        };
    }

    /// <summary>The founding needs all first members, not a majority, and there is no data to recover yet.</summary>
    private static ClusterSummary DescribeFounding(ClusterDescription cluster, ReadinessDescription readiness) => new(
        "This node waits for the cluster to be created.",
        $"The first members are {string.Join(", ", cluster.Nodes.Select(n => $"{n.Name} ({n.Address})"))}.",
        [new ClusterProblem($"Start all first members, with the same --cluster. Node {readiness.Node} is not ready: {readiness.Reason}")],
        IsServing: false);

    private static string HeadlineOf(Quorums quorums)
    {
        var (all, stopped) = (quorums.Groups.Count, quorums.Stopped);
        if (all == 0)
            return "The node is starting.";
        // Other nodes may still serve, if the network cuts this one off.
        if (quorums.Groups.All(quorums.LacksMajority))
            return "No majority: this node cannot read or write.";
        if (stopped.Count > 0)
            return stopped is [var one] ? Text($"Group {one.Id} has no leader.") : Text($"{stopped.Count} of {all} groups have no leader.");
        if (quorums.Halted.Count > 0)
            return quorums.Halted is [var halted] ? Text($"Group {halted.Id} is halted on this node.")
                : Text($"{quorums.Halted.Count} of {all} groups are halted on this node.");
        if (!quorums.CanCommit)
            return "Writes can fail now: too few nodes can store them.";
        if (!quorums.IsComplete)
            return DescribeRisk(quorums) is { } risk ? $"One more failure {risk}." : "The cluster can bear one more failure.";
        return all == 1 ? "The group has a leader." : Text($"All {all} groups have leaders.");
    }

    /// <summary>Describes the effect of the worst failure of one connected node; null if no such failure stops a group.</summary>
    private static string? DescribeRisk(Quorums quorums)
    {
        var (all, counts) = (quorums.Groups.Count, quorums.Connected.Select(n => quorums.CountGroupsThatNeed(n.Name)).DefaultIfEmpty().ToList());
        return counts.Max() == 0 ? null
            : counts.Min() == all ? "stops all writes"
            : counts.Max() == all ? "can stop all writes"
            : Text($"can stop {counts.Max()} of {all} groups");
    }

    private static ClusterProblem DescribeMissing(NodeDescription node, Quorums quorums)
    {
        var since = node.DisconnectedAt is { } time ? Text($"{time.UtcDateTime:yyyy-MM-dd HH:mm:ss} UTC") : "this node started";
        var problem = new ClusterProblem($"Start node {node.Name} again, with its data directory. It has not been connected since {since}. "
            + $"If it runs, check the network to {node.Address}.");
        // A change of the members needs leaders.
        if (quorums.Stopped.Count > 0 || quorums.Connected is not [var member, ..])
            return problem;
        List<ClusterProblem> answers =
        [
            new("Then move aside what is left of its directory, and start it with its usual settings. The other nodes send it the data. "
                + "Add --join as below, or Join in an embedded node: without it, the node first waits some minutes for a late disk.",
                $"raftkv serve --id {node.Name} --data EMPTY_DIRECTORY --listen {node.Address} --join {member.Address}"),
        ];
        // The cluster refuses a removal that leaves a group with fewer replicas.
        if (quorums.Groups.All(g => g.Voters.Count <= quorums.Connected.Count))
            answers.Add(new("Or go on without this node. A removal cannot be taken back.", $"raftkv node remove {node.Name}"));
        return problem with { Question = $"Is the data of {node.Name} lost for good?", Answers = answers };
    }

    private static IEnumerable<ClusterProblem> DescribeStopped(Quorums quorums)
    {
        var byMajority = quorums.Stopped.ToLookup(quorums.LacksMajority);
        if (byMajority[true].Any())
        {
            var problem = new ClusterProblem($"{Name(byMajority[true])} cannot be read or written until a majority of the replicas is connected.");
            if (quorums.Missing.Count > quorums.Connected.Count)
                problem = new($"{problem.Text} If the missing nodes run, they may still serve: open the page of one of them.");
            yield return quorums.Connected.Count > quorums.Missing.Count ? problem : problem with
            {
                Question = "Is the data of the missing nodes lost for good?",
                Answers =
                [
                    new("Then one survivor can become the cluster, without the writes that have not reached it. Stop the survivor and copy its "
                        + "directory. This command shows the next step and changes nothing.", "raftkv recover --data DIRECTORY"),
                ],
            };
        }

        if (byMajority[false].Any())
            yield return new(
                $"{Name(byMajority[false])} cannot be read or written until a leader is elected. If this lasts, the node's log names the cause.",
                "raftkv status --watch");

        string Name(IEnumerable<GroupDescription> groups) => groups.Select(g => g.Id).ToList() switch
        {
            [var one] => Text($"Group {one}"),
            var ids when ids.Count == quorums.Groups.Count => "The groups",
            var ids => $"Groups {string.Join(", ", ids)}",
        };
    }

    private static ClusterProblem DescribeHalt(GroupDescription group) =>
        new(Text($"Group {group.Id} is halted at entry {group.HaltedAt} on this node: {group.HaltReason}"))
        {
            Question = Text($"Is group {group.Id} halted on all its nodes?"),
            Answers =
            [
                new("Only then skip the entry. This cannot be taken back.", Text($"raftkv group skip --group {group.Id} --index {group.HaltedAt}")),
            ],
        };

    /// <summary>Lists what harms no request now, and would on a bad day.</summary>
    private static IEnumerable<ClusterProblem> FindWeaknesses(ClusterDescription cluster)
    {
        foreach (var port in cluster.OpenPorts ?? [])
            yield return new($"This node has an open port: {port}.");
        if (cluster.Nodes is [{ Alive: true }, { Alive: true }])
            yield return new("Start a third node. With two, one failure can stop the cluster.");
        foreach (var node in cluster.Nodes.Where(n => n is { Alive: true, ClockAheadMs: <= -WrongClockMs or >= WrongClockMs }))
            yield return new(Text($"Set the clock of node {node.Name}. It is wrong by {Math.Abs(node.ClockAheadMs!.Value) / 1000} s."));
        if (cluster.RevisionWarning is { } lead)
            yield return new($"The revisions are {lead}.");
        // An archive has problems of its own.
        if (cluster.Backups is { ArchiveAgeSeconds: null, AgeSeconds: null or > OldBackupSeconds } backups)
            yield return new($"Set up an archive. The cluster has no backup{(backups.AgeSeconds is null ? "" : " of the last two days")}. "
                + "Give each node the setting --archive (ArchiveDirectory).");
        if (cluster.UndeclaredIndexes is [var index, ..] indexes)
            yield return new($"No running node declares the {index}{(indexes.Count > 1 ? ", nor some other indexes" : "")}. "
                + "If no program needs such an index, drop it with DropIndexAsync.", indexes.Count > 1 ? "raftkv status" : null);
    }

    private static IEnumerable<ClusterProblem> Of(LiveDetails details)
    {
        if (details.Problem is { } problem)
            yield return new($"Tenants, moves and transactions are not up to date: {problem}");
        if (details.InDoubtCount > 0)
            yield return new(
                Text($"{details.InDoubtCount} {(details.InDoubtCount == 1 ? "transaction is" : "transactions are")} in doubt and hold their keys."),
                "raftkv txn list --in-doubt");
        foreach (var tenant in details.Tenants)
        {
            var (name, settings, _, keys, bytes, _) = tenant;
            if (PercentOf(keys, settings.MaxKeys) is >= NearlyFull and var ofKeys)
                yield return new(Text($"Tenant {name} uses {ofKeys} % of its keys."),
                    Text($"raftkv tenant alter {name} --max-keys {2 * settings.MaxKeys}"));
            if (PercentOf(bytes, settings.MaxBytes) is >= NearlyFull and var ofBytes)
                yield return new(Text($"Tenant {name} uses {ofBytes} % of its bytes."),
                    Text($"raftkv tenant alter {name} --max-bytes {2 * settings.MaxBytes}"));
            if (PercentOf(tenant.Elements, settings.MaxElements) is >= NearlyFull and var ofElements)
                yield return new(Text($"Tenant {name} uses {ofElements} % of its elements."),
                    Text($"raftkv tenant alter {name} --max-elements {2 * settings.MaxElements}"));
        }
    }

    private static long PercentOf(long used, long limit) => limit == 0 ? 0 : (long)(100.0 * used / limit);

    private static string Text(FormattableString text) => text.ToString(CultureInfo.InvariantCulture);
}

/// <summary>A problem of the cluster.</summary>
/// <param name="Text">The problem in a sentence.</param>
/// <param name="Command">Command line that helps; null if there is none.</param>
internal sealed record ClusterProblem(string Text, string? Command = null)
{
    /// <summary>Question that an operator must answer with yes before the steps of <see cref="Answers"/>; null if there are none.</summary>
    public string? Question { get; init; }

    /// <summary>Steps that can lose data, or cannot be taken back. The console hides them behind <see cref="Question"/>.</summary>
    public IReadOnlyList<ClusterProblem>? Answers { get; init; }
}
