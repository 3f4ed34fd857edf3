using System.CommandLine;
using System.Diagnostics;
using System.Text;
using RaftKv.AspNetCore.Http;
using RaftKv.Hosting.Cluster;
using RaftKv.Server.Cli.Tables;

namespace RaftKv.Server.Cli;

internal static class NodeCommand
{
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(250);

    /// <summary>Limit of each request of a drain. Moving replicas can keep a node busy, and a repeated removal could meet another node.</summary>
    private static readonly TimeSpan DrainTimeout = TimeSpan.FromSeconds(150);

    /// <summary>Time for which a drain can stand still before the command fails with the reason.</summary>
    private static readonly TimeSpan ObstacleTime = TimeSpan.FromSeconds(10);

    public static Command Create() => new("node", """
        Lists, drains and removes nodes of a running cluster. A new node joins with 'raftkv serve --join'.

        Examples:
          raftkv node list
          raftkv node drain n2
          raftkv node drain n2 --undo
          raftkv node remove n2
        """)
    {
        CreateList(), CreateDrain(), CreateRemove(), CreateGiveUp(),
    };

    private static Command CreateList()
    {
        var (endpoint, json) = (NodeClient.EndpointOption(), NodeClient.JsonOption());
        var command = new Command("list", "Lists the nodes with the number of groups in which each votes and leads.") { endpoint, json };
        command.SetAction((parsed, cancellation) => NodeClient.PrintAsync<List<MemberDescription>>(
            parsed, endpoint, json, HttpMethod.Get, "/v1/nodes", null, Show, cancellation));
        return command;
    }

    private static Command CreateDrain()
    {
        var (name, endpoint, json) = (Name(), NodeClient.EndpointOption(), NodeClient.JsonOption());
        var undo = new Option<bool>("--undo") { Description = "Allows the node to vote again" };
        var command = new Command("drain",
            "Moves the votes and leaderships of a node to other nodes, before maintenance. The node continues to serve clients.")
        {
            name, undo, endpoint, json,
        };
        command.SetAction(async (parsed, cancellation) =>
        {
            var drains = !parsed.GetValue(undo);
            var answer = await SendDuringDrainAsync(
                parsed.GetValue(endpoint)!, drains ? HttpMethod.Put : HttpMethod.Delete, PathOf(parsed, name) + "/drain", cancellation);
            if (drains)
                answer = await WaitUntilDrainedAsync(parsed.GetValue(endpoint)!, parsed.GetValue(name)!, cancellation);
            NodeClient.Print<List<MemberDescription>>(parsed.GetValue(endpoint)!, answer, parsed.GetValue(json), Show);
            return ExitCode.Ok;
        });
        return command;
    }

    private static Command CreateRemove()
    {
        var (name, endpoint, yes) = (Name(), NodeClient.EndpointOption(), Confirmation.Option());
        var command = new Command("remove",
            "Drains a node, which may have failed, and removes it from the cluster. Its data directory cannot be used again, but a new "
                + "node can join with its name. If the command is interrupted, the node stays draining; 'raftkv node drain NAME --undo' "
                + "reverts that.")
        {
            name, yes, endpoint,
        };
        command.SetAction(async (parsed, cancellation) =>
        {
            var (at, path) = (parsed.GetValue(endpoint)!, PathOf(parsed, name));
            Confirmation.Require(parsed, yes, $"This removes the node {parsed.GetValue(name)} for good: its data directory cannot be used again.",
                parsed.GetValue(name));
            await SendDuringDrainAsync(at, HttpMethod.Put, path + "/drain", cancellation);
            await WaitUntilDrainedAsync(at, parsed.GetValue(name)!, cancellation);
            await RemoveDrainedAsync(at, path, cancellation);
            Console.Out.WriteLine($"removed {parsed.GetValue(name)}");
            return ExitCode.Ok;
        });
        return command;
    }

    /// <summary>Repeats the request while it is not finished: the node's drain time can be longer than one request may take.</summary>
    private static async Task RemoveDrainedAsync(string endpoint, string path, CancellationToken cancellation)
    {
        using var progress = new Progress();
        for (var isRepeated = false; ; isRepeated = true)
        {
            try
            {
                await SendDuringDrainAsync(endpoint, HttpMethod.Delete, path, cancellation);
                return;
            }
            catch (CommandLineException e) when (isRepeated && e.Status == StatusCodes.Status404NotFound)
            {
                return;
            }
            catch (CommandLineException e) when (e.Code == "not-finished")
            {
                progress.Report("the node serves its clients for its drain time");
            }
        }
    }

    private static async Task<string> SendDuringDrainAsync(string endpoint, HttpMethod method, string path, CancellationToken cancellation) =>
        Encoding.UTF8.GetString(await NodeClient.SendBytesAsync(endpoint, method, path, null, DrainTimeout, cancellation)).Trim();

    private static Command CreateGiveUp()
    {
        var (name, endpoint, yes) = (Name(), NodeClient.EndpointOption(), Confirmation.Option());
        var command = new Command("give-up",
            "Removes a node whose data is lost for good, although groups have no majority without it. A group never serves its keys again "
                + "once most of its voters are given up. The other groups go on, and a new node can join with the name. 'raftkv group restore' "
                + "gets the keys back from a backup. An unfinished transaction with such a group is "
                + "abandoned, unless another group has committed it; 'raftkv txn list' shows these.")
        {
            name, yes, endpoint,
        };
        command.SetAction(async (parsed, cancellation) =>
        {
            Confirmation.Require(parsed, yes,
                $"This gives up the data of node {parsed.GetValue(name)} for good: groups that need it never serve again.", parsed.GetValue(name));
            await NodeClient.SendAsync(parsed.GetValue(endpoint)!, HttpMethod.Post, PathOf(parsed, name) + "/give-up", null, cancellation);
            Console.Out.WriteLine($"gave up {parsed.GetValue(name)}");
            return ExitCode.Ok;
        });
        return command;
    }

    /// <summary>Waits until the node votes in no group, and shows the progress.</summary>
    private static async Task<string> WaitUntilDrainedAsync(string endpoint, string name, CancellationToken cancellation)
    {
        using var progress = new Progress();
        var (most, blocked) = (0, new Stopwatch());
        while (true)
        {
            var answer = await SendDuringDrainAsync(endpoint, HttpMethod.Get, "/v1/nodes", cancellation);
            if (NodeClient.Read<List<MemberDescription>>(endpoint, answer).Find(m => m.Name == name) is not { Votes: > 0 and var votes } node)
                return answer;
            if (!node.Draining)
                throw new CommandLineException(ExitCode.Failed, $"{name} was not drained: another request lets it vote again");
            if (node.DrainObstacle is null)
                blocked.Reset();
            else if (!blocked.IsRunning)
                blocked.Start();
            else if (blocked.Elapsed > ObstacleTime)
                throw new CommandLineException(ExitCode.Failed, $"{name} still votes, and keeps draining: {Terminal.Printable(node.DrainObstacle)}");
            most = Math.Max(most, votes);
            progress.Report($"{name} still votes in {votes} of {most} groups");
            await Task.Delay(PollInterval, cancellation);
        }
    }

    private static void Show(List<MemberDescription> nodes)
    {
        var table = new TextTable("node", "address", "state", "votes in", "leads", "version");
        foreach (var node in nodes)
            table.Add(node.Name, node.Address, StateOf(node), Cell.Number(node.Votes), Cell.Number(node.Leads), node.Version ?? "?");
        Terminal.Create().WriteTable(table);
    }

    private static Cell StateOf(MemberDescription node) => (node.Alive, node.Draining, node.Votes) switch
    {
        (false, _, _) => Cell.State("unreachable", Tone.Bad),
        (_, true, 0) => Cell.State("drained", Tone.Warning),
        (_, true, _) => Cell.State("draining", Tone.Warning),
        _ => Cell.State("up", Tone.Good),
    };

    private static string PathOf(ParseResult parsed, Argument<string> name) => $"/v1/nodes/{UrlNames.Node(parsed.GetValue(name)!)}";

    private static Argument<string> Name() => new("NAME") { Description = "Name of the node", CompletionSources = { NameCompletion.Nodes } };
}
