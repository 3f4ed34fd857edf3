using System.CommandLine;
using System.Globalization;
using RaftKv.AspNetCore.Http;
using RaftKv.Hosting.Cluster;
using RaftKv.Hosting.Tenants;
using RaftKv.Server.Cli.Tables;
using Spectre.Console;

namespace RaftKv.Server.Cli;

internal static class GroupCommand
{
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(250);

    public static Command Create(Command restore) => new("group", """
        Lists, adds and removes the Raft groups that hold the tenants' partitions, and transfers their leaderships.

        Examples:
          raftkv group list
          raftkv group add --dry-run
          raftkv group add --weight 2
          raftkv group weight 9 1
          raftkv group transfer 3 n2
          raftkv group remove 9
          raftkv group replicas 5
          raftkv group move orders 3
        """)
    {
        CreateList(), CreateAdd(), CreateWeight(), CreateRemove(), CreateTransfer(), CreateReplicas(), MoveCommand.CreateMove(),
        MoveCommand.CreateList(), CreateSkip(), restore,
    };

    private static Command CreateList()
    {
        var (endpoint, json) = (NodeClient.EndpointOption(), NodeClient.JsonOption());
        var command = new Command("list", "Lists the groups with their share of the partitions, leader and voters.") { endpoint, json };
        command.SetAction((parsed, cancellation) => NodeClient.PrintAsync<List<GroupSummary>>(
            parsed, endpoint, json, HttpMethod.Get, "/v1/groups", null, Show, cancellation));
        return command;
    }

    private static Command CreateAdd()
    {
        var (endpoint, json, dryRun) = (NodeClient.EndpointOption(), NodeClient.JsonOption(), DryRun());
        var weight = new Option<int>("--weight")
        {
            Description = "Share of the partitions relative to other groups, 0 to 100",
            HelpName = "W",
            DefaultValueFactory = _ => 1,
        };
        var command = new Command("add", "Adds a group, and waits until it has a leader. Its share of the partitions then moves to it.")
        {
            weight, dryRun, endpoint, json,
        };
        command.SetAction((parsed, cancellation) => ChangeAsync(parsed, endpoint, json, dryRun, HttpMethod.Post, "/v1/groups",
            new GroupRequest(parsed.GetValue(weight)), cancellation));
        return command;
    }

    private static Command CreateWeight()
    {
        var (group, endpoint, json, dryRun) = (Group(), NodeClient.EndpointOption(), NodeClient.JsonOption(), DryRun());
        var weight = new Argument<int>("WEIGHT")
        {
            Description = "Share of the partitions relative to other groups, 0 to 100; 0 moves all partitions to other groups",
        };
        var command = new Command("weight", "Changes a group's share of the partitions.") { group, weight, dryRun, endpoint, json };
        command.SetAction((parsed, cancellation) => ChangeAsync(parsed, endpoint, json, dryRun, HttpMethod.Patch, PathOf(parsed, group),
            new GroupRequest(parsed.GetValue(weight)), cancellation));
        return command;
    }

    private static Command CreateRemove()
    {
        var (group, endpoint, json, dryRun) = (Group(), NodeClient.EndpointOption(), NodeClient.JsonOption(), DryRun());
        var yes = Confirmation.Option();
        var command = new Command("remove",
            "Moves all partitions of a group to other groups, then deletes the group on all nodes. Its number is not reused.")
        {
            group, dryRun, yes, endpoint, json,
        };
        command.SetAction(async (parsed, cancellation) =>
        {
            var (at, path) = (parsed.GetValue(endpoint)!, PathOf(parsed, group));
            if (parsed.GetValue(dryRun))
                return await ChangeAsync(parsed, endpoint, json, dryRun, HttpMethod.Delete, path, null, cancellation);
            // Checks first whether the group can be removed. Otherwise it must keep its weight.
            await NodeClient.SendAsync(at, HttpMethod.Delete, path + "?dryRun=true", null, cancellation);
            if (await WaitUntilEmptyAsync(at, path, cancellation) is { IsGivenUp: true } lost)
                Confirmation.Require(parsed, yes, $"This deletes the last replicas of group {lost.Id}, with the default tenant's keys in it.");
            await NodeClient.SendAsync(at, HttpMethod.Delete, path, null, cancellation);
            Console.Out.WriteLine($"removed group {parsed.GetValue(group)}");
            return ExitCode.Ok;
        });
        return command;
    }

    private static Command CreateTransfer()
    {
        var (group, endpoint, json) = (Group(), NodeClient.EndpointOption(), NodeClient.JsonOption());
        var node = new Argument<string?>("NODE")
        {
            Description = "Preferred leader; without a node the cluster chooses",
            CompletionSources = { NameCompletion.Nodes },
            Arity = ArgumentArity.ZeroOrOne,
        };
        var command = new Command("transfer", "Transfers the leadership of a group to one of its voters, and waits until it leads. No request fails.")
        {
            group, node, endpoint, json,
        };
        command.SetAction(async (parsed, cancellation) =>
        {
            var (at, path, leader) = (parsed.GetValue(endpoint)!, PathOf(parsed, group), parsed.GetValue(node));
            var answer = await NodeClient.SendAsync(at, HttpMethod.Patch, path,
                ClusterJson.ToText(new GroupRequest(Leader: leader ?? "")), cancellation);
            for (var isReported = false; leader is not null && NodeClient.Read<GroupSummary>(at, answer) is var found
                && found.Leader != leader; isReported = true)
            {
                if (!isReported)
                    Console.Error.WriteLine($"waiting for {leader} to lead group {found.Id}; the leader is {found.Leader ?? "unknown"}");
                await Task.Delay(PollInterval, cancellation);
                answer = await NodeClient.SendAsync(at, HttpMethod.Get, path, null, cancellation);
            }

            NodeClient.Print<GroupSummary>(at, answer, parsed.GetValue(json), found => Show([found]));
            return ExitCode.Ok;
        });
        return command;
    }

    private static Command CreateReplicas()
    {
        var (endpoint, json, yes) = (NodeClient.EndpointOption(), NodeClient.JsonOption(), Confirmation.Option());
        var factor = new Argument<int>("N") { Description = "1, 3 or 5" };
        var command = new Command("replicas", "Changes the number of nodes that hold each group. Replicas are created and deleted in the background.")
        {
            factor, yes, endpoint, json,
        };
        command.SetAction(async (parsed, cancellation) =>
        {
            if (parsed.GetValue(factor) == 1)
                Confirmation.Require(parsed, yes, "Each group is then on one node only, and a lost node loses the keys of its groups.");
            var at = parsed.GetValue(endpoint)!;
            var answer = await NodeClient.SendAsync(at, HttpMethod.Patch, "/v1/groups",
                ClusterJson.ToText(new GroupsRequest(parsed.GetValue(factor))), cancellation);
            var groups = NodeClient.Print<List<GroupSummary>>(at, answer, parsed.GetValue(json), Show);
            var nodes = await NodeClient.SendAsync(at, HttpMethod.Get, "/v1/nodes", null, cancellation);
            if (DescribeMissingReplicas(parsed.GetValue(factor), groups, NodeClient.Read<List<MemberDescription>>(at, nodes)) is { } missing)
                Console.Error.WriteLine(missing);
            return ExitCode.Ok;
        });
        return command;
    }

    /// <summary>
    /// Explains why groups have fewer replicas than requested; null if they do not. Without the message, a user would
    /// wait in vain.
    /// </summary>
    internal static string? DescribeMissingReplicas(int factor, IReadOnlyList<GroupSummary> groups, IReadOnlyList<MemberDescription> nodes)
    {
        var fit = nodes.Count(n => n is { Alive: true, Draining: false });
        if (fit >= factor || groups.All(g => g.Voters.Count >= factor))
            return null;
        var others = nodes.Where(n => !n.Alive || n.Draining).Select(n => $"{n.Name} is {(n.Alive ? "draining" : "unreachable")}").ToList();
        return $"{factor} nodes should hold each group, but only {fit} can{(others.Count == 0 ? "" : $" ({string.Join(", ", others)})")}; "
            + "the missing replicas are created when there are enough nodes";
    }

    private static Command CreateSkip()
    {
        var group = new Option<uint>("--group") { Description = "Number of the group", HelpName = "G", Required = true };
        var index = new Option<ulong>("--index")
        {
            Description = "The entry at which the group is halted, from 'raftkv status'",
            HelpName = "I",
            Required = true,
        };
        var (endpoint, yes) = (NodeClient.EndpointOption(), Confirmation.Option());
        var command = new Command("skip", """
            Skips an entry that a defect prevents from being applied, if all replicas of the group are halted at it.
            The entry then has no effect on any replica. The command fails if a running replica is not halted: re-create or upgrade the others.

            Example:
              raftkv group skip --group 1 --index 48213 --endpoint 127.0.0.1:8080
            """)
        {
            group, index, yes, endpoint,
        };
        command.SetAction(async (parsed, cancellation) =>
        {
            Confirmation.Require(parsed, yes, $"The write in entry {parsed.GetValue(index)} of group {parsed.GetValue(group)} is lost for good.");
            var path = $"/v1/groups/{parsed.GetValue(group)}/skip?index={parsed.GetValue(index)}";
            Console.Out.WriteLine(await NodeClient.SendAsync(parsed.GetValue(endpoint)!, HttpMethod.Post, path, null, cancellation));
            return ExitCode.Ok;
        });
        return command;
    }

    /// <summary>Requests a change and shows the group. With --dry-run it shows what would move.</summary>
    private static Task<int> ChangeAsync(ParseResult parsed, Option<string> endpoint, Option<bool> json, Option<bool> dryRun, HttpMethod method,
        string path, GroupRequest? request, CancellationToken cancellation)
    {
        var body = request is null ? null : ClusterJson.ToText(request);
        return parsed.GetValue(dryRun)
            ? NodeClient.PrintAsync<List<PartitionMoveDescription>>(parsed, endpoint, json, method, path + "?dryRun=true", body, Show, cancellation)
            : NodeClient.PrintAsync<GroupSummary>(parsed, endpoint, json, method, path, body, found => Show([found]), cancellation);
    }

    /// <summary>Sets the weight of a group to 0, waits until it is empty, and shows the progress.</summary>
    private static async Task<GroupSummary> WaitUntilEmptyAsync(string endpoint, string path, CancellationToken cancellation)
    {
        var answer = await NodeClient.SendAsync(endpoint, HttpMethod.Patch, path, ClusterJson.ToText(new GroupRequest(0)),
            cancellation);
        using var progress = new Progress();
        var most = 0;
        while (true)
        {
            var group = NodeClient.Read<GroupSummary>(endpoint, answer);
            // No partition leaves a group that is given up.
            if (group.IsGivenUp || !(group.Partitions > 0 || group.Transactions > 0))
                return group;
            most = Math.Max(most, group.Partitions ?? 0);
            progress.Report(group.Partitions > 0 ? $"group {group.Id} still holds {group.Partitions} of {most} partitions"
                : $"group {group.Id} holds no partitions; it still has {group.Transactions} unfinished transactions");
            await Task.Delay(PollInterval, cancellation);
            answer = await NodeClient.SendAsync(endpoint, HttpMethod.Get, path, null, cancellation);
        }
    }

    private static void Show(List<GroupSummary> groups)
    {
        var table = new TextTable("group", "weight", "load", "leader", "on");
        foreach (var group in groups)
        {
            var next = group.PreferredLeader is { } preferred && preferred != group.Leader ? $" (to be {preferred})" : "";
            table.Add(Cell.Number(group.Id), Cell.Number(group.Weight), Cell.Number(group.Load),
                new($"{group.Leader ?? "none"}{next}") { Tone = group.Leader is null ? Tone.Bad : Tone.Usual },
                new($"{string.Join(' ', group.Voters)}{(group.IsMoving ? " (on their way)" : "")}")
                {
                    Tone = group.IsMoving ? Tone.Warning : Tone.Usual,
                });
        }

        Terminal.Create().WriteTable(table);
    }

    private static void Show(List<PartitionMoveDescription> moves)
    {
        var console = Terminal.Create();
        if (moves.Count > 0)
        {
            var table = new TextTable("from", "to", "partitions", "tenants", "bytes");
            foreach (var way in moves.GroupBy(m => (m.From, m.To)).OrderBy(w => w.Key))
                table.Add(Cell.Number(way.Key.From), Cell.Number(way.Key.To), Cell.Number(way.Count()),
                    Cell.Number(way.Select(m => m.Tenant).Distinct().Count()), Cell.Bytes(way.Sum(m => m.Bytes)));
            console.WriteTable(table);
        }

        console.WriteLine($"{Terminal.Number(moves.Count)} partitions would move with {Terminal.Number(moves.Sum(m => m.Bytes))} "
            + $"bytes{(moves.Count == 0 ? "" : $", in about {Terminal.Number(MoveCommand.ExpectedSeconds(moves.Sum(m => m.Bytes)))} s")}; "
            + "nothing was changed");
    }

    private static string PathOf(ParseResult parsed, Argument<uint> group) =>
        string.Create(CultureInfo.InvariantCulture, $"/v1/groups/{parsed.GetValue(group)}");

    private static Argument<uint> Group() => new("GROUP") { Description = "Number of the group", CompletionSources = { NameCompletion.Groups } };

    private static Option<bool> DryRun() => new("--dry-run") { Description = "Shows which partitions would move, and changes nothing" };
}
