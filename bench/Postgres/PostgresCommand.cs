using System.CommandLine;
using System.ComponentModel;
using System.Diagnostics;
using RaftKv.Bench.Load;
using RaftKv.Bench.Peers;
using RaftKv.Bench.Processes;

namespace RaftKv.Bench.Postgres;

/// <summary>Command <c>postgres</c>: measures the records of a service with three instances, in RaftKv and in a replicated PostgreSQL.</summary>
public static class PostgresCommand
{
    private const int WarmUpRounds = 2, ManyCallers = 64;

    /// <summary>The puts come last, because they leave dead rows that would slow down PostgreSQL's reads.</summary>
    private static readonly string[] Steps = ["get", "lookup", "page", "put"];

    /// <summary>Creates the command.</summary>
    public static Command Create()
    {
        var program = new Argument<FileInfo>("instance") { Description = "the published program of bench/Postgres/Instance" }.AcceptExistingOnly();
        var records = new Option<int>("--records") { Description = "number of records", DefaultValueFactory = _ => 50_000 };
        var rounds = new Option<int>("--rounds") { Description = "measurements of each system in each row", DefaultValueFactory = _ => 5 };
        var seconds = new Option<double>("--seconds") { Description = "duration of a measurement", DefaultValueFactory = _ => 1 };
        var warmUp = new Option<int>("--warm-up") { Description = "seconds of warm-up for each system", DefaultValueFactory = _ => 30 };
        var only = new Option<string[]>("--rows") { Description = "measure only these rows", AllowMultipleArgumentsPerToken = true }
            .AcceptOnlyFromAmong(Steps);
        var against = new Option<FileInfo>("--against") { Description = "the instance of another build, in place of PostgreSQL" }
            .AcceptExistingOnly();
        var command = new Command("postgres", "measure the records of three instances beside PostgreSQL with two standbys, in turns")
        {
            program, records, rounds, seconds, warmUp, only, against,
        };
        command.SetAction(async (parsed, cancellation) =>
        {
            var plan = new Plan(parsed.GetValue(records), parsed.GetValue(rounds), parsed.GetValue(seconds), parsed.GetValue(warmUp),
                parsed.GetValue(only) is { Length: > 0 } steps ? [.. Steps.Intersect(steps)] : Steps);
            if (plan.Records is < 1000 or > 10_000_000)
                return Fail("--records must be from 1,000 to 10,000,000");
            if (plan.Rounds < 1 || plan.Seconds is not (> 0 and <= 60))
                return Fail("--rounds must be above 0, and --seconds above 0 and at most 60");
            try
            {
                var ports = LoopbackPorts.Free(6);
                using var ours = new Service("RaftKv", "RaftKv", parsed.GetValue(program)!, plan.Records, ports[..3]);
                await ours.LoadAsync().WaitAsync(cancellation);
                if (parsed.GetValue(against) is not { } other)
                    return await CompareWithPostgresAsync(ours, parsed.GetValue(program)!, plan, cancellation);
                using var theirs = new Service("other build", "RaftKv", other, plan.Records, ports[3..]);
                await theirs.LoadAsync().WaitAsync(cancellation);
                await WarmUpAsync([ours, theirs], plan).WaitAsync(cancellation);
                return await MeasureAsync([ours, theirs], plan).WaitAsync(cancellation);
            }
            catch (Exception e) when (e is InvalidOperationException or IOException or Win32Exception or NotInstalledException)
            {
                return Fail(e.Message);
            }
        });
        return command;
    }

    private static async Task<int> CompareWithPostgresAsync(Service ours, FileInfo program, Plan plan, CancellationToken cancellation)
    {
        await using var cluster = new PostgresCluster(PostgresCluster.FindPrograms());
        await cluster.StartAsync(cancellation);
        using var npgsql = new Service("Npgsql", "Npgsql", program, plan.Records, [cluster.PrimaryPort]);
        using var marten = new Service("Marten", "Marten", program, plan.Records, [cluster.PrimaryPort]);
        using var few = new Service("Npgsql, 4 connections", "Npgsql-few", program, plan.Records, [cluster.PrimaryPort]);
        await npgsql.LoadAsync().WaitAsync(cancellation);
        await few.StartAsync().WaitAsync(cancellation);
        await marten.LoadAsync().WaitAsync(cancellation);
        await cluster.AskAsync("analyze", cancellation);
        Service[] services = [ours, npgsql, few, marten];
        await WarmUpAsync(services, plan).WaitAsync(cancellation);
        await cluster.AskAsync("vacuum full analyze", cancellation);
        await cluster.AskAsync("vacuum", cancellation);
        await cluster.AskAsync("checkpoint", cancellation);
        if (await cluster.AskAsync("select count(*) from pg_stat_replication where sync_state = 'quorum'", cancellation) != "2")
            return Fail("PostgreSQL lacks a synchronous standby");
        Console.WriteLine($"PostgreSQL {await cluster.AskAsync("show server_version", cancellation)}\n");
        return await MeasureAsync(services, plan).WaitAsync(cancellation);
    }

    /// <summary>Each process needs seconds of processor time to optimize its code.</summary>
    private static async Task WarmUpAsync(Service[] services, Plan plan)
    {
        foreach (var service in services)
        {
            for (var time = Stopwatch.StartNew(); time.Elapsed.TotalSeconds < plan.WarmUpSeconds;)
            {
                foreach (var step in plan.Steps)
                    await service.MeasureAsync(step, calls: 3000, ManyCallers);
            }
        }
    }

    private static async Task<int> MeasureAsync(Service[] services, Plan plan)
    {
        Console.WriteLine($"| calls a second, {plan.Records:N0} records | callers | system | median | lowest | highest | RaftKv / system |");
        Console.WriteLine("|---|--:|---|--:|--:|--:|--:|");
        foreach (var step in plan.Steps)
        {
            foreach (var callers in (int[])[1, ManyCallers])
            {
                var rates = await TakeTurnsAsync(services, step, callers, plan);
                foreach (var (service, own) in services.Zip(rates))
                {
                    var ratio = own == rates[0] ? "" : $"{Median.Of(rates[0].Zip(own, (first, second) => first / second)):N2}";
                    Console.WriteLine($"| {step} | {callers} | {service.Name} | {Median.Of(own):N0} | {own.Min():N0} | {own.Max():N0} | {ratio} |");
                }
            }
        }

        return 0;
    }

    /// <summary>Returns the rates of each service. Its last rate tells how many calls fill the next measurement.</summary>
    private static async Task<double[][]> TakeTurnsAsync(Service[] services, string step, int callers, Plan plan)
    {
        var rates = Array.ConvertAll(services, _ => new List<double> { 0 });
        for (var round = 0; round <= WarmUpRounds + plan.Rounds; round++)
        {
            foreach (var (service, own) in round % 2 == 0 ? services.Zip(rates) : services.Zip(rates).Reverse())
                own.Add(await service.MeasureAsync(step, Math.Max(300, (int)(own[^1] * plan.Seconds)), callers));
        }

        return Array.ConvertAll(rates, own => own.TakeLast(plan.Rounds).ToArray());
    }

    private static int Fail(string reason)
    {
        Console.Error.WriteLine(reason);
        return 1;
    }

    private sealed record Plan(int Records, int Rounds, double Seconds, int WarmUpSeconds, string[] Steps);
}
