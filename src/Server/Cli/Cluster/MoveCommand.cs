using System.CommandLine;
using System.Globalization;
using RaftKv.Consensus.Tenants;
using RaftKv.Hosting.Tenants;
using RaftKv.Server.Cli.Tables;

namespace RaftKv.Server.Cli;

/// <summary>raftkv group move and moves: partitions that move to other groups.</summary>
internal static class MoveCommand
{
    /// <summary>Minimum rate of a move in bytes per second.</summary>
    private const long ExpectedRate = 20_000_000;

    public static long ExpectedSeconds(long bytes) => (bytes / ExpectedRate) + 1;

    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(200);

    public static Command CreateMove()
    {
        var tenant = new Argument<string>("TENANT")
        {
            Description = "Name of the tenant, or of a Redis database as 'raftkv group moves' prints it",
            CompletionSources = { NameCompletion.Tenants },
        };
        var group = new Argument<uint?>("GROUP")
        {
            Description = "The target group; without it, the cluster chooses the group",
            CompletionSources = { NameCompletion.Groups },
            Arity = ArgumentArity.ZeroOrOne,
        };
        var partition = new Option<int>("--partition") { Description = "Index of the partition among those of the tenant, from 0", HelpName = "N" };
        var dryRun = new Option<bool>("--dry-run") { Description = "Shows what would move, without moving it" };
        var endpoint = NodeClient.EndpointOption();
        var command = new Command("move", """
            Moves a partition of a tenant to another group while clients use it, and keeps it there whatever the groups' weights are.
            Requests wait for some milliseconds at the end.
            Without a group, the cluster chooses the group again. The move continues if this command is interrupted.
            A partition that is already moving changes its target. With its present group as GROUP the move is cancelled,
            also a split that waits for a group without a leader.

            Examples:
              raftkv group move orders 3 --dry-run
              raftkv group move orders 3
              raftkv group move orders
            """)
        {
            tenant, group, partition, dryRun, endpoint,
        };
        command.SetAction((parsed, cancellation) => MoveAsync(
            parsed.GetValue(endpoint)!, UrlNames.TenantOrDatabase(parsed.GetValue(tenant)!), parsed.GetValue(partition),
                parsed.GetValue(group), parsed.GetValue(dryRun), cancellation));
        return command;
    }

    public static Command CreateList()
    {
        var (endpoint, json) = (NodeClient.EndpointOption(), NodeClient.JsonOption());
        var wait = new Option<bool>("--wait") { Description = "Waits until no partition moves, and shows the progress" };
        var command = new Command("moves", "Lists the partitions that are being moved or split.") { wait, endpoint, json };
        command.SetAction(async (parsed, cancellation) =>
        {
            if (parsed.GetValue(wait))
                await WaitAsync(parsed.GetValue(endpoint)!, cancellation);
            return await NodeClient.PrintAsync<List<PartitionMoveDescription>>(
                parsed, endpoint, json, HttpMethod.Get, "/v1/moves", null, Show, cancellation);
        });
        return command;
    }

    private static async Task WaitAsync(string endpoint, CancellationToken cancellation)
    {
        using var progress = new Progress();
        while (await ListMovesAsync(endpoint, cancellation) is { Count: > 0 } moves)
        {
            progress.Report($"{moves.Count} {(moves.Count == 1 ? "partition moves" : "partitions move")}, "
                + $"{Cell.ShortBytes(moves.Sum(m => Math.Min(m.Sent, m.Bytes)))} of {Cell.ShortBytes(moves.Sum(m => m.Bytes))} are sent");
            await Task.Delay(PollInterval, cancellation);
        }
    }

    private static async Task<int> MoveAsync(string endpoint, string tenant, int partition, uint? group, bool dryRun, CancellationToken cancellation)
    {
        if (await RequestMoveAsync(endpoint, tenant, partition, group, dryRun, cancellation) is not [var move])
        {
            Console.Out.WriteLine($"the partition of {tenant} is already there");
            return ExitCode.Ok;
        }

        if (dryRun)
        {
            Console.Out.WriteLine($"would move partition {partition} of {tenant}, {Terminal.Number(move.Bytes)} bytes, from group "
                + $"{move.From} to group {move.To}, in about {Terminal.Number(ExpectedSeconds(move.Bytes))} s");
            return ExitCode.Ok;
        }

        if (move.IsTakenBack)
            throw new CommandLineException(ExitCode.Failed,
                $"group {move.From} does not answer, so it is unknown whether partition {partition} of {tenant} has already left it; the "
                    + "cancellation continues when the group has a leader, and 'raftkv group moves' lists the partition until then");
        var sent = move.Bytes;
        using (var progress = new Progress())
        {
            for (; await FindMoveAsync(endpoint, move, cancellation) is { } now; await Task.Delay(PollInterval, cancellation))
            {
                progress.Report(ProgressOf(now));
                sent = Math.Max(sent, now.Sent);
            }
        }

        // Another command may have moved the partition meanwhile, or its group had already handed it over. A partition
        // that was split has arrived before the split.
        var partitions = NodeClient.Read<List<TenantPartition>>(endpoint,
            await NodeClient.SendAsync(endpoint, HttpMethod.Get, $"/v1/tenants/{tenant}/partitions", null, cancellation));
        if (partitions.Find(p => p.Number == move.Number) is { Number: not 0 } found && found.Group != move.To)
            throw new CommandLineException(ExitCode.Failed,
                $"partition {partition} of {tenant} is in group {found.Group}, not in group {move.To}; another command moved it, or it "
                    + "had already left for that group");
        Console.Out.WriteLine($"moved partition {partition} of {tenant} from group {move.From} to group {move.To}; about "
            + $"{Terminal.Number(sent)} bytes were sent, including changes during the move");
        return ExitCode.Ok;
    }

    /// <summary>
    /// Describes the progress of a move. Changes during the move are sent again, so the sent bytes may exceed the size;
    /// the text hides that.
    /// </summary>
    public static string ProgressOf(PartitionMoveDescription move) =>
        $"{Terminal.Number(Math.Min(move.Sent, move.Bytes))} of {Terminal.Number(move.Bytes)} bytes";

    private static async Task<List<PartitionMoveDescription>> RequestMoveAsync(string endpoint, string tenant, int partition, uint? group,
        bool dryRun, CancellationToken cancellation)
    {
        var query = string.Create(CultureInfo.InvariantCulture,
            $"/v1/tenants/{tenant}/partitions/{partition}/move?group={group}&dryRun={(dryRun ? "true" : "false")}");
        return NodeClient.Read<List<PartitionMoveDescription>>(endpoint,
            await NodeClient.SendAsync(endpoint, HttpMethod.Post, query, null, cancellation));
    }

    private static async Task<PartitionMoveDescription?> FindMoveAsync(string endpoint, PartitionMoveDescription move,
        CancellationToken cancellation) =>
            (await ListMovesAsync(endpoint, cancellation)).Find(m => (m.Tenant, m.Number) == (move.Tenant, move.Number));

    private static async Task<List<PartitionMoveDescription>> ListMovesAsync(string endpoint, CancellationToken cancellation) =>
        NodeClient.Read<List<PartitionMoveDescription>>(endpoint,
            await NodeClient.SendAsync(endpoint, HttpMethod.Get, "/v1/moves", null, cancellation));

    private static void Show(List<PartitionMoveDescription> moves)
    {
        var table = new TextTable("tenant", "partition", "from", "to", "bytes", "sent");
        foreach (var move in moves)
            table.Add(move.Tenant, Cell.Number(move.Partition), Cell.Number(move.From), To(move), Cell.Bytes(move.Bytes), Cell.Bytes(move.Sent));
        Terminal.Create().WriteTable(table);
    }

    private static Cell To(PartitionMoveDescription move)
    {
        var target = move.Halves.Count == 0 ? $"{move.To}" : $"halves to {string.Join(" and ", move.Halves)}";
        return move.IsTakenBack ? $"stays, unless given up to {target}" : target;
    }
}
