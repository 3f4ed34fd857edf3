using RaftKv.Tests.Harness;
using RaftKv.Tests.Jepsenish.Checkers;
using RaftKv.Tests.Jepsenish.Histories;
using RaftKv.Tests.Jepsenish.Nemesis;
using Xunit;

namespace RaftKv.Tests.Jepsenish.Workloads;

/// <summary>Each workload detects the faults that it is made for, shown with a server that has them on purpose.</summary>
[Trait(Tier.Name, Tier.Gate)]
public class WorkloadTests
{
    private const int Workers = 6, OperationsPerWorker = 400;

    [Fact]
    public async Task A_server_that_keeps_its_word_passes()
    {
        Assert.Equal(Linearizability.Linearizable, await RunRegistersAsync(Betrayal.None));
        Assert.Empty(await RunLedgerAsync(Betrayal.None));
    }

    [Theory]
    [InlineData(nameof(Betrayal.LosesWrites))]
    [InlineData(nameof(Betrayal.ReadsStale))]
    [InlineData(nameof(Betrayal.IgnoresWatch))]
    [InlineData(nameof(Betrayal.DoesWhatItRefused))]
    public async Task Registers_notice(string betrayal) =>
    Assert.Equal(Linearizability.Violated, await RunRegistersAsync(Enum.Parse<Betrayal>(betrayal)));

    [Theory]
    [InlineData(nameof(Betrayal.LosesWrites))]
    [InlineData(nameof(Betrayal.IncrementsTwice))]
    [InlineData(nameof(Betrayal.DoesWhatItRefused))]
    public async Task The_ledger_notices(string betrayal) => Assert.NotEmpty(await RunLedgerAsync(Enum.Parse<Betrayal>(betrayal)));

    [Theory]
    [InlineData(nameof(Betrayal.None), false)]
    [InlineData(nameof(Betrayal.LosesWrites), true)]
    [InlineData(nameof(Betrayal.IncrementsTwice), true)]
    public async Task The_bank_notices(string betrayal, bool noticed)
    {
        using var server = new FakeServer(Enum.Parse<Betrayal>(betrayal));
        var workload = new BankWorkload(new Recorder(), seed: 1);
        await RunAsync(server, workload.Operations);
        using var client = (await RespClient.TryConnectAsync(server.Port, TimeSpan.FromSeconds(20)))!;
        Assert.Equal(noticed, (await workload.VerifyAsync("fake", client)).Count > 0);
        Assert.True(workload.Looks > OperationsPerWorker);
    }

    [Theory]
    [InlineData(nameof(Betrayal.None), false)]
    [InlineData(nameof(Betrayal.RefusesWrites), true)]
    [InlineData(nameof(Betrayal.LosesWrites), true)]
    public async Task The_final_writes_notice(string betrayal, bool noticed)
    {
        using var server = new FakeServer(Enum.Parse<Betrayal>(betrayal));
        // Only a server that refuses writes needs a short time limit. On a busy machine any write can take long.
        var patience = betrayal == nameof(Betrayal.RefusesWrites) ? TimeSpan.FromMilliseconds(500) : TimeSpan.FromSeconds(20);
        // Every 97th write is lost. The keys of four writers are enough to include one.
        var problems = new List<string>();
        foreach (var writer in new[] { "n1", "n2", "n3", "n4" })
        {
            problems.AddRange(await FinalWrites.WriteAsync(writer, server.Port, patience));
            using var client = (await RespClient.TryConnectAsync(server.Port, TimeSpan.FromSeconds(20)))!;
            problems.AddRange(await FinalWrites.VerifyAsync("fake", client, writer));
        }

        Assert.Equal(noticed, problems.Count > 0);
    }

    [Theory]
    [InlineData(nameof(Betrayal.None), false)]
    [InlineData(nameof(Betrayal.RunsStrayLines), true)]
    public async Task Stray_requests_that_are_run_are_noticed(string betrayal, bool noticed)
    {
        using var server = new FakeServer(Enum.Parse<Betrayal>(betrayal));
        await StrayRequests.SendAsync(server.Port, StrayRequests.Http);
        using var client = (await RespClient.TryConnectAsync(server.Port, TimeSpan.FromSeconds(20)))!;
        Assert.Equal(noticed, (await StrayRequests.FindAsync("fake", client)).Count > 0);
    }

    private static async Task<Linearizability> RunRegistersAsync(Betrayal betrayal)
    {
        using var server = new FakeServer(betrayal);
        var recorder = new Recorder();
        var workload = new RegisterWorkload(recorder, seed: 1, registers: 2);
        await RunAsync(server, workload.Operations);
        return History.From(recorder.Events).Check(SearchLimits.Deterministic()).Result;
    }

    private static async Task<IReadOnlyList<string>> RunLedgerAsync(Betrayal betrayal)
    {
        using var server = new FakeServer(betrayal);
        var workload = new LedgerWorkload(new Recorder(), seed: 1);
        await RunAsync(server, workload.Operations);
        using var client = (await RespClient.TryConnectAsync(server.Port, TimeSpan.FromSeconds(20)))!;
        return await workload.VerifyAsync("fake", client);
    }

    /// <summary>
    /// Runs workers against a server. Whether a lost write is noticed depends on the next operations, so the server determines their order,
    /// and no reply is late.
    /// </summary>
    private static Task RunAsync(FakeServer server, Func<int, Func<Worker, RespClient, Task>> operations) =>
        Task.WhenAll(Enumerable.Range(0, Workers).Select(async i =>
        {
            using var worker = new Worker(server.Port, i, Workers) { Patience = Timeout.InfiniteTimeSpan };
            using var end = new CancellationTokenSource();
            var operation = operations(i);
            var left = OperationsPerWorker;
            await worker.RunAsync(
                async (self, client) =>
                {
                    if (left == OperationsPerWorker)
                        await client.AskAsync("TURN", $"{i}", $"{Workers}");
                    if (--left == 0)
                        await end.CancelAsync();
                    await operation(self, client);
                },
                end.Token);
        }));
}
