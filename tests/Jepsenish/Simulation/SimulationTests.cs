using System.Globalization;
using System.Reflection;
using RaftKv.Engine;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Mutants;
using RaftKv.Tests.Jepsenish.Scenarios;
using RaftKv.Tests.Jepsenish.Simulation.Clients;
using RaftKv.Tests.Jepsenish.Simulation.Faults;
using Xunit;
using Xunit.Abstractions;

namespace RaftKv.Tests.Jepsenish.Simulation;

/// <summary>
/// Runs the same seeds on every machine, so that a failure is caused by a change. RAFTKV_SEEDS and RAFTKV_SEED_FROM select others.
/// <c>.ci/soak</c> runs more of them, and fresh ones.
/// </summary>
[Collection(RealProcesses.Name)]
public sealed class SimulationTests(ITestOutputHelper output)
{
    public static TheoryData<string> Scenarios()
    {
        var folder = Path.Combine(Repository.Root, "tests", "Jepsenish", "Simulation", "Scenarios");
        return [.. Directory.EnumerateFiles(folder, "*.json").Select(f => Path.GetFileName(f)!).Order(StringComparer.Ordinal)];
    }

    /// <summary>Each workload checks its clients' history; that of the registers must be linearizable.</summary>
    [Theory]
    [InlineData(nameof(WorkloadKinds.All))]
    [InlineData("Registers, Watches, Tenants")]
    [InlineData("Hashes, Collections")]
    [InlineData(nameof(WorkloadKinds.Queues))]
    public void Every_promise_holds_when_leaders_are_killed(string workloads)
    {
        var kills = Enumerable.Range(1, 2)
            .Select(i => new PlannedFault(i * SimulatedTime.Second, FaultKind.Kill, Node: 0, Group: 1, 500 * SimulatedTime.Millisecond, (ulong)i));
        var result = Simulation.Run(new SimulationOptions
        {
            Seed = 1, UpgradedAt = 0, Workloads = Enum.Parse<WorkloadKinds>(workloads), Duration = 3 * SimulatedTime.Second, Faults = [.. kills],
        });
        Assert.Null(result.Failure);
        Assert.Equal(2, result.Faults[FaultKind.Kill]);
        Assert.InRange(result.Operations, 100, int.MaxValue);
    }

    [Fact]
    [Trait(Tier.Name, Tier.Gate)]
    public void Every_promise_holds_in_every_seed()
    {
        var from = (ulong)Number("RAFTKV_SEED_FROM", 1);
        RunAll([.. SeedRun.Range(from, (int)Number("RAFTKV_SEEDS", 20))]);
    }

    /// <summary>In few seeds a disk is small for long enough that its node stays behind and gets snapshots.</summary>
    [Fact]
    [Trait(Tier.Name, Tier.Gate)]
    public void Every_promise_holds_beside_a_small_disk()
    {
        var results = SeedRun.Range((ulong)Number("RAFTKV_SEED_FROM", 1), 10_000)
            .Select(seed => SimulationOptions.Draw(seed))
            .Where(options => options is { Nodes: 3, UpgradedAt: 0, HasLongStops: false })
            .Take((int)Number("RAFTKV_DISK_SEEDS", 4))
            .Select(options => Simulation.Run(options with
            {
                Faults = [new PlannedFault(SimulatedTime.Second, FaultKind.SmallDisk, 1, 1, options.Duration, options.Seed), .. options.Faults],
            }))
            .ToList();
        Assert.All(results, result => Assert.True(result.Failure is null, $"seed {result.Options.Seed}: {result.Failure}"));
        Assert.Contains(results, result => result.Markers.ContainsKey(Sometimes.StayedBehindForSpace));
    }

    /// <summary>Few seeds make cuts, so these are run in addition.</summary>
    [Fact]
    [Trait(Tier.Name, Tier.Gate)]
    public void Every_cut_is_the_state_of_all_groups_at_one_moment() =>
        RunAll([.. SeedRun.With(WorkloadKinds.Cuts, (ulong)Number("RAFTKV_SEED_FROM", 1), (int)Number("RAFTKV_CUT_SEEDS", 10))]);

    /// <summary>Only a tenth of the seeds has collections.</summary>
    [Fact]
    [Trait(Tier.Name, Tier.Gate)]
    public void Every_promise_holds_for_collections() =>
        RunAll([.. SeedRun.With(WorkloadKinds.Collections, (ulong)Number("RAFTKV_SEED_FROM", 1), 10)]);

    [Fact]
    [Trait(Tier.Name, Tier.Gate)]
    public void Every_promise_holds_for_work_queues() => RunAll([.. SeedRun.With(WorkloadKinds.Queues, (ulong)Number("RAFTKV_SEED_FROM", 1), 4)]);

    [Fact]
    [Trait(Tier.Name, Tier.Gate)]
    public void Every_promise_holds_for_rollbacks() => RunAll([.. SeedRun.With(WorkloadKinds.Rollbacks, (ulong)Number("RAFTKV_SEED_FROM", 1), 6)]);

    [Fact]
    [Trait(Tier.Name, Tier.Gate)]
    public void Writes_keep_their_order_in_the_general_simulation() =>
        RunAll([.. SeedRun.With(WorkloadKinds.Order, (ulong)Number("RAFTKV_SEED_FROM", 1), 5), 11662674975307, 11662674975562]);

    [Fact]
    [Trait(Tier.Name, Tier.Gate)]
    public void A_replica_that_gave_up_a_snapshot_catches_up_when_its_disk_has_room_again() => RunAll([60676423288980]);

    [Fact]
    [Trait(Tier.Name, Tier.Gate)]
    public void Every_promise_holds_for_clients_without_data()
    {
        var tally = RunAll([.. SeedRun.With(WorkloadKinds.Remote, (ulong)Number("RAFTKV_SEED_FROM", 1), 12)]);
        string[] outcomes = ["client call ok", "client outcome fail", "client late frames info", "client end info"];
        Assert.All(outcomes, outcome => Assert.True(tally.HasOutcome(outcome), outcome));
    }

    [Fact]
    [Trait(Tier.Name, Tier.Gate)]
    public void Every_promise_holds_in_seeds_that_failed_once() => RunAll([.. SeedList.Read(SeedList.File).Select(s => s.Seed)]);

    [Theory]
    [MemberData(nameof(Scenarios))]
    [Trait(Tier.Name, Tier.Gate)]
    public void What_failed_once_holds(string file)
    {
        var scenario = ScenarioFile.Read(Path.Combine(Repository.Root, "tests", "Jepsenish", "Simulation", "Scenarios", file));
        Assert.Null(Simulation.Run(scenario.Options).Failure);
    }

    [Fact]
    [Trait(Tier.Name, Tier.Gate)]
    public async Task A_seed_tells_the_same_story_in_another_process()
    {
        ulong[] seeds = [3, 5, 11, 14, .. SeedRun.With(WorkloadKinds.Remote, 1, 3)];
        string[] arguments = [Assembly.GetExecutingAssembly().Location, "sim", .. seeds.Select(seed => $"--seed={seed}")];
        var there = await ChildProcess.RunDotnetAsync(Repository.Root, arguments, TimeSpan.FromMinutes(20), CancellationToken.None);
        foreach (var here in seeds.Select(seed => Simulation.Run(SimulationOptions.Draw(seed))))
            Assert.Contains(there.Lines, l => l.StartsWith($"hash {here.Hash:x16} after {here.Events} events", StringComparison.Ordinal));
        // The child process also fails if a run uses the thread pool.
        Assert.Equal(0, there.ExitCode);
    }

    [Fact]
    [Trait(Tier.Name, Tier.Gate)]
    public void Clocks_that_drift_beyond_the_bound_are_seen_to_break_leases()
    {
        var failure = FirstFailure(BeyondTheBound);
        Assert.StartsWith("lease: ", failure.Failure, StringComparison.Ordinal);
    }

    [Fact]
    [Trait(Tier.Name, Tier.Gate)]
    public void A_failure_is_made_smaller_and_kept_in_a_file_that_fails_the_same_way()
    {
        var failure = FirstFailure(BeyondTheBound);
        var smallest = new Shrinker(output.WriteLine).Shrink(failure);
        Assert.True(smallest.Options.Faults.Count < failure.Options.Faults.Count);
        Assert.True(smallest.Options.Duration < failure.Options.Duration);
        var file = Path.Combine(Path.GetTempPath(), $"raftkv-scenario-{Guid.NewGuid():n}.json");
        try
        {
            new ScenarioFile { Story = "a lease that lasts longer than it should", Options = smallest.Options }.Write(file);
            var again = Simulation.Run(ScenarioFile.Read(file).Options);
            Assert.Equal((smallest.Failure, smallest.Hash, smallest.Events), (again.Failure, again.Hash, again.Events));
        }
        finally
        {
            File.Delete(file);
        }
    }

    private static long Number(string variable, long otherwise) =>
        long.TryParse(Environment.GetEnvironmentVariable(variable), NumberStyles.None, CultureInfo.InvariantCulture, out var number)
        ? number : otherwise;

    /// <summary>
    /// Returns options for a leader whose connections break on the other side, so that others campaign at once, with clocks that drift far
    /// beyond the bound of leases.
    /// </summary>
    private static SimulationOptions BeyondTheBound(ulong seed)
    {
        var random = Randomness.Fork(seed, "drift");
        var faults = Enumerable.Range(1, 8)
            .Select(i => new PlannedFault(i * 900 * SimulatedTime.Millisecond, FaultKind.ResetLinks, 0, 1, 600 * SimulatedTime.Millisecond,
                random.Next()));
        return new SimulationOptions
        {
            Seed = seed, Shards = 2, ThinkTime = 5 * SimulatedTime.Millisecond, DriftPerMillion = 600_000,
            Faults = [.. faults]
        };
    }

    private static SimulationResult FirstFailure(Func<ulong, SimulationOptions> options) =>
        Enumerable.Range(1, 40).Select(seed => Simulation.Run(options((ulong)seed)))
        .First(r => r.Failure?.StartsWith("lease", StringComparison.Ordinal) == true);

    private SimulationTally RunAll(IReadOnlyCollection<ulong> seeds)
    {
        var threads = Environment.ProcessorCount;
        var clock = System.Diagnostics.Stopwatch.StartNew();
        var tally = new SimulationTally();
        new SeedRun(tally, seeds, TimeSpan.MaxValue, threads, stopAtFirst: false, Tell).Run();
        Assert.Equal(seeds.Count, tally.Runs);
        output.WriteLine(tally.ToText(clock.Elapsed, threads));
        Assert.Empty(tally.Failures.Select(f => $"seed {f.Options.Seed}: {f.Failure}"));
        return tally;
    }

    private void Tell(SimulationResult result)
    {
        if (result.Failure is not null)
            output.WriteLine($"seed {result.Options.Seed}: {result.Failure}\n  replay: dotnet run -c Release --project tests/Jepsenish -- sim "
                + $"--seed {result.Options.Seed} --log");
    }
}
