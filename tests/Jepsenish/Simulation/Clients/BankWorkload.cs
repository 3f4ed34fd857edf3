using System.Globalization;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Histories;
using RaftKv.Tests.Jepsenish.Workloads;

namespace RaftKv.Tests.Jepsenish.Simulation.Clients;

/// <summary>Transfers between the accounts of a group in transactions. Every read of all accounts must show a total of 0.</summary>
internal sealed class BankWorkload(Cluster cluster) : IWorkload
{
    private const int Accounts = 3;

    /// <summary>In every second seed the accounts spread over the tenant's partitions.</summary>
    private readonly string _prefix = cluster.Options.Seed % 2 == 0 ? "{b}" : "b";

    /// <inheritdoc/>
    public async Task StepAsync(Client client)
    {
        if (client.Random.Chance(400))
        {
            await LookAsync(client);
            return;
        }

        var (from, to) = (client.Random.Below(Accounts), client.Random.Below(Accounts - 1));
        var amount = client.Random.Between(1, 9).ToString(CultureInfo.InvariantCulture);
        var replies = await client.AskAllAsync(
            [["MULTI"], ["DECRBY", Account(from), amount], ["INCRBY", Account(to >= from ? to + 1 : to), amount], ["EXEC"]]);
        var outcome = Client.Judge(replies?[^1]);
        cluster.History.Count("transfer", outcome);
        if (outcome == EventType.Info)
            client.BecomeAnother();
    }

    /// <inheritdoc/>
    public Task FinishAsync(Client client) => LookAsync(client);

    /// <inheritdoc/>
    public void Check()
    {
        // Each read was checked when it completed.
    }

    private string Account(int number) => $"{_prefix}{number}";

    private async Task LookAsync(Client client)
    {
        IReadOnlyList<RespReply>? balances;
        if (client.Random.Chance(500))
        {
            balances = (await client.AskAsync(["MGET", .. Enumerable.Range(0, Accounts).Select(Account)]))?.Items;
        }
        else
        {
            var replies = await client.AskAllAsync([["MULTI"], .. Enumerable.Range(0, Accounts).Select(i => new[] { "GET", Account(i) }), ["EXEC"]]);
            balances = replies?[^1].Items;
        }

        if (balances is null || balances.Any(b => b.IsError))
            return;
        cluster.History.Count("look", EventType.Ok);
        var total = balances.Sum(b => long.Parse(b.Text ?? "0", CultureInfo.InvariantCulture));
        if (total != 0)
            throw new SimulationViolationException(
                $"bank total: {client.Name} sees {string.Join(" + ", balances.Select(b => b.Text ?? "0"))} = {total} in group "
                + $"{client.Group}, expected 0");
    }
}
