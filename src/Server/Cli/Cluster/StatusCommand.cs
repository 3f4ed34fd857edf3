using System.CommandLine;
using System.Globalization;
using System.Net;
using System.Text;
using RaftKv.AspNetCore.Http;
using RaftKv.Consensus.Groups;
using RaftKv.Engine;
using RaftKv.Hosting.Cluster;
using RaftKv.Server.Cli.Tables;
using Spectre.Console;

namespace RaftKv.Server.Cli;

internal static class StatusCommand
{
    public static Command Create()
    {
        var endpoint = NodeClient.EndpointOption();
        var json = NodeClient.JsonOption();
        var watch = new Option<bool>("--watch") { Description = "Prints the status every second until interrupted, also while the node restarts" };
        var command = new Command("status", """
            Shows nodes, groups and leaders as one node sees them. The exit code is 6 if a group has no leader.

            Examples:
              raftkv status --endpoint 127.0.0.1:8080
              raftkv status --json | jq '.groups[].leader'
            """)
        {
            endpoint, json, watch,
        };
        command.SetAction((parsed, cancellation) => RunAsync(parsed.GetValue(endpoint)!, parsed.GetValue(json), parsed.GetValue(watch),
            cancellation));
        return command;
    }

    private static async Task<int> RunAsync(string endpoint, bool json, bool watch, CancellationToken cancellation)
    {
        endpoint = ListenAddress.ParseEndpoint(endpoint);
        using var client = NodeClient.Connect(TimeSpan.FromSeconds(5));
        using var timer = new PeriodicTimer(TimeSpan.FromSeconds(1));
        var console = Terminal.Create();
        ClusterDescription? cluster = null;
        do
        {
            string answer;
            try
            {
                answer = await RequestAsync(client, endpoint, cancellation);
            }
            catch (CommandLineException e) when (watch && cluster is not null)
            {
                // The node may be restarting.
                await Console.Error.WriteLineAsync(e.Message, CancellationToken.None);
                continue;
            }

            // Also parsed for --json, so that a script never gets the output of another server.
            cluster = NodeClient.Read<ClusterDescription>(endpoint, answer);
            if (watch)
                Terminal.RequireReader();
            if (json)
                Console.Out.WriteLine(answer);
            else
            {
                if (watch)
                    console.Clear();
                Show(cluster, console);
            }
        }
        while (watch && await timer.WaitForNextTickAsync(cancellation));
        return HasLeaders(cluster!) ? ExitCode.Ok : ExitCode.NoLeader;
    }

    /// <summary>
    /// False if a group has no leader. For a group that the node does not hold, a missing leader may only be unknown to
    /// it.
    /// </summary>
    public static bool HasLeaders(ClusterDescription cluster) => GroupsOf(cluster).All(g => g.Leader is not null || g.IsElsewhere);

    public static void Show(ClusterDescription cluster, IAnsiConsole console)
    {
        var nodes = new TextTable("node", "address", "state", "leads", "clock", "version");
        foreach (var node in cluster.Nodes)
            nodes.Add(node.Name, node.Address, StateOf(node), Cell.Number(cluster.Groups.Count(g => g.Leader == node.Name)),
                DescribeClock(node), node.Version ?? "?");
        console.WriteTable(nodes);
        console.WriteLine();
        var groups = new TextTable("group", "leader", "term", "commit", "applied", "voters", "time");
        var all = GroupsOf(cluster);
        foreach (var group in all)
            groups.Add(
                Cell.State($"{group.Id}{(group == cluster.Meta ? " (meta)" : group.Id == cluster.DefaultGroup ? " (default)" : "")}"),
                group.IsGivenUp ? Cell.State("given up", Tone.Bad) : group.Leader is null ? Cell.State("none", Tone.Bad) : group.Leader,
                Cell.Number(group.Term),
                group.IsElsewhere ? new("-", Fit.Number) : Cell.Number(group.Commit),
                group.IsElsewhere ? new("-", Fit.Number) : Cell.Number(group.Applied),
                group is { Voters: [var voter], Learners.Count: > 0 } ? $"{voter} (learner: {string.Join(' ', group.Learners)})"
                    : string.Join(' ', group.Voters),
                DescribeClock(group.TimeAheadMs));
        console.WriteTable(groups);
        if (cluster.Zones is not null)
            ShowZones(cluster, console);
        if (cluster.IdSummary is { } id)
            console.MarkupLine($"cluster id: {Markup.Escape(PrintableText.Of(id))}");
        if (cluster.Memory is { } memory)
            Show(memory, console);
        // The check does not read a damaged store that was set aside.
        if (cluster.Scrub is { DamagedParts: 0 } && GroupsOf(cluster).Any(group => group.IsBeingRepaired))
            console.MarkupLine("[yellow]disk:[/] the node that answered is waiting for data from the other nodes");
        else if (cluster.Scrub is { } scrub)
            console.MarkupLine($"{(scrub.DamagedParts > 0 ? "[red]disk:[/]" : "disk:")} {Markup.Escape(Describe(scrub))}");
        if (cluster.Backups is { } backups)
            console.MarkupLine($"backups: {Markup.Escape(PrintableText.Of(backups.Summarize()))}");
        foreach (var problem in cluster.Backups?.ProblemsBeside(cluster.Nodes) ?? [])
            console.MarkupLine($"[yellow]backups:[/] {Markup.Escape(PrintableText.Of(problem))}");
        if (cluster.Balancing is { } balancing)
            Show(balancing, console);
        if (cluster.RevisionWarning is { } lead)
            console.MarkupLine($"[yellow]revisions:[/] {Markup.Escape(lead)}");
        foreach (var port in cluster.OpenPorts ?? [])
            console.MarkupLine($"[yellow]open port of the node that answered:[/] {Markup.Escape(PrintableText.Of(port))}");
        foreach (var index in cluster.UndeclaredIndexes ?? [])
            console.MarkupLine($"[yellow]declared by no running node:[/] {Markup.Escape(index.ToString())}");
        if (cluster.Nodes.Where(n => n.Replacements > 0).Select(DescribeReplacements).ToList() is [_, ..] replaced)
            console.MarkupLine($"replaced by an empty node: {Markup.Escape(PrintableText.Of(string.Join(", ", replaced)))}");
        foreach (var node in cluster.Nodes.Where(n => n.Problem is not null))
            console.MarkupLine($"[yellow]{Markup.Escape(node.Name)}:[/] {Markup.Escape(PrintableText.Of(node.Problem!))}");
        foreach (var group in all)
        {
            if (group.IsBeingRepaired)
                console.MarkupLine($"[yellow]group {group.Id} is being repaired on the node that answered:[/] "
                    + $"{Markup.Escape(group.HaltReason ?? "no reason was given")}");
            else if (group.HaltedAt != 0)
                console.MarkupLine($"[red]group {group.Id} is halted at entry {group.HaltedAt} on the node that answered:[/] "
                    + $"{Markup.Escape(group.HaltReason ?? "no reason was given")}");
        }
    }

    private static string DescribeReplacements(NodeDescription node) => $"{node.Name} ({Terminal.Count(node.Replacements, "time")})";

    private static void ShowZones(ClusterDescription cluster, IAnsiConsole console)
    {
        var table = new TextTable("zone", "nodes", "without it");
        foreach (var zone in cluster.Zones!)
            table.Add(
                zone.IsLeaderZone ? $"{zone.Name} (leaders)" : zone.Name,
                string.Join(' ', cluster.Nodes.Where(n => n.Zone == zone.Name).Select(n => n.Name)),
                zone.SurvivesLoss ? Cell.State("the cluster survives", Tone.Good) : $"no majority in {zone.DependentNames}");
        console.WriteLine();
        console.WriteTable(table);
        if (ZoneSummary.DescribeMissingZones(cluster) is { } missing)
            console.MarkupLine($"[yellow]zones:[/] {Markup.Escape(PrintableText.Of(missing))}");
    }

    private static void Show(BalancingDescription balancing, IAnsiConsole console)
    {
        foreach (var action in balancing.Actions.Take(3))
        {
            var time = action.Time.UtcDateTime.ToString("yyyy-MM-dd HH:mm", CultureInfo.InvariantCulture);
            console.MarkupLine($"balancing, {time} UTC: {Markup.Escape(PrintableText.Of(action.Text))}");
        }

        if (balancing.Wait is not { } wait)
            return;
        var text = PrintableText.Of(balancing.Command is { } command ? $"{wait}; '{command}' changes that" : wait);
        console.MarkupLine($"{(balancing.NeedsAttention ? "[yellow]balancing waits:[/]" : "balancing waits:")} {Markup.Escape(text)}");
    }

    private static void Show(MemoryDescription memory, IAnsiConsole console)
    {
        console.MarkupLine($"{(memory.HeadroomBytes == 0 ? "[red]memory:[/]" : "memory:")} {Mebibytes(memory.Parts.Values.Sum())} of "
            + $"{Mebibytes(memory.BudgetBytes)} MiB in use, room for {Mebibytes(memory.HeadroomBytes)} MiB more of indexes");
        var parts = memory.Parts.Select(part => $"{PrintableText.Of(part.Key)} {Mebibytes(part.Value)}");
        console.MarkupLine($"memory in MiB: {Markup.Escape(string.Join(", ", parts))}");

        static long Mebibytes(long bytes) => (bytes + (1 << 19)) >> 20;
    }

    /// <summary>Describes the check of the answering node's data in one sentence.</summary>
    private static string Describe(ScrubDescription scrub) =>
        scrub.DamagedParts > 0 ? $"{Terminal.Count(scrub.DamagedParts, "damaged part")} of the stored data; see the log of the node that answered"
        : scrub.CompletedAt is { } end
            ? string.Create(CultureInfo.InvariantCulture, $"no damage to the stored data, last checked {end.UtcDateTime:yyyy-MM-dd HH:mm} UTC")
        : "the stored data is being checked for the first time since the start";

    /// <summary>Returns all groups, the meta group first.</summary>
    public static IReadOnlyList<GroupDescription> GroupsOf(ClusterDescription cluster) =>
        cluster.Meta is { } meta ? [meta, .. cluster.Groups] : cluster.Groups;

    /// <summary>Scripts count a node with a problem as alive; its problem is a line of its own.</summary>
    public static Cell StateOf(NodeDescription node) => (node.Alive, node.Problem) switch
    {
        (false, _) => Cell.State("unreachable", Tone.Bad),
        (true, null) => Cell.State("alive", Tone.Good),
        _ => Cell.State("alive", Tone.Warning) with { Shown = "impaired" },
    };

    /// <summary>Describes the clock of a node. Earlier versions answer with the last report of an unreachable node.</summary>
    public static Cell DescribeClock(NodeDescription node) => DescribeClock(node.Alive ? node.ClockAheadMs : null);

    /// <summary>Describes the offset of a clock from the wall clocks of a majority, if it is notable.</summary>
    public static Cell DescribeClock(long? milliseconds) => milliseconds switch
    {
        null => Cell.State("?"),
        > -GroupTime.LargestIgnoredLead and < GroupTime.LargestIgnoredLead => Cell.State("ok"),
        _ => Cell.State($"{(milliseconds.Value / 1000.0).ToString("+0.0;-0.0", CultureInfo.InvariantCulture)} s", Tone.Warning),
    };

    private static async Task<string> RequestAsync(HttpClient client, string endpoint, CancellationToken cancellation)
    {
        try
        {
            using var answer = await client.GetAsync(NodeClient.UriOf(endpoint, "/v1/cluster"), cancellation);
            EndpointError.RefuseForeignAnswer(endpoint, answer);
            var text = Encoding.UTF8.GetString(await answer.Content.ReadAsByteArrayAsync(cancellation));
            // A node can still look for its cluster. An application can also lack an access rule.
            var hasReason = answer.StatusCode == HttpStatusCode.ServiceUnavailable
                || (!answer.IsSuccessStatusCode && ListenAddress.HasPath(endpoint));
            if (hasReason && answer.Content.Headers.ContentType?.MediaType == "text/plain")
                throw new CommandLineException(ListenAddress.HasPath(endpoint) ? ExitCode.Failed : ExitCode.Unreachable, text.Trim());
            answer.EnsureSuccessStatusCode();
            return text;
        }
        catch (Exception e) when (e is HttpRequestException || (e is TaskCanceledException && !cancellation.IsCancellationRequested))
        {
            throw EndpointError.Describe(endpoint, e, client.Timeout);
        }
    }
}
