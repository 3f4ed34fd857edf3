using System.Collections.Concurrent;
using System.Globalization;
using RaftKv.Tests.Jepsenish.Histories;

namespace RaftKv.Tests.Jepsenish.Workloads;

/// <summary>
/// Transfers between accounts in several partitions, each in one transaction. Every read of all accounts must show the initial total of 0;
/// accounts may be overdrawn.
/// </summary>
internal sealed class BankWorkload(Recorder recorder, int seed)
{
    private static readonly string[] Accounts = [.. Enumerable.Range(0, 8).Select(i => $"account-{i}")];

    private readonly ConcurrentQueue<string> _problems = new();
    private readonly long[] _expected = new long[Accounts.Length];
    private long _looks;

    /// <summary>True if all transfers use <see cref="CallAsync"/>. Their outcomes are known, so each final balance is checked.</summary>
    public bool IsExact { get; init; }

    /// <summary>Number of completed reads of all accounts.</summary>
    public long Looks => Interlocked.Read(ref _looks);

    /// <summary>Returns the operation that a worker repeats.</summary>
    public Func<Worker, RespClient, Task> Operations(int worker)
    {
        var random = new Random((seed * 1009) + 700 + worker);
        return (_, client) => random.Next(3) == 0 ? LookAsync(client, $"client {worker}") : TransferAsync(client, random);
    }

    /// <summary>Transfers through the .NET API, by a batch or by a delegate. Sometimes reads all accounts afterwards.</summary>
    public async Task CallAsync(Caller caller)
    {
        var (from, amount) = (caller.Random.Next(Accounts.Length), caller.Random.Next(1, 100));
        var to = (from + caller.Random.Next(1, Accounts.Length)) % Accounts.Length;
        var outcome = await caller.WriteAsync(tenant => caller.Random.Next(2) == 0
            ? tenant.TransactAsync(tenant.CreateBatch().Increment(Accounts[from], -amount).Increment(Accounts[to], amount))
            : tenant.TransactAsync(async tx =>
            {
                foreach (var (account, change) in new[] { (Accounts[from], -amount), (Accounts[to], amount) })
                    tx.Put(account, (ParseBalance((await tx.GetAsync(account))?.Text) + change).ToString(CultureInfo.InvariantCulture));
            }));
        recorder.Count("transfer", outcome);
        if (outcome == EventType.Ok)
        {
            Interlocked.Add(ref _expected[from], -amount);
            Interlocked.Add(ref _expected[to], amount);
        }

        if (caller.Random.Next(3) != 0)
            return;
        await caller.TryReadAsync(async tenant =>
        {
            var result = await tenant.TransactAsync(Accounts.Aggregate(tenant.CreateBatch(), (batch, account) => batch.Get(account)));
            CheckTotal($"caller {caller.Process}", result.Items.Select(item => item.Entry?.Text));
        });
    }

    /// <summary>Reads the accounts once more through one node. Returns one sentence per problem of the whole run.</summary>
    /// <exception cref="ConnectionLostException">The node did not answer.</exception>
    public async Task<IReadOnlyList<string>> VerifyAsync(string node, RespClient client)
    {
        var balances = await LookAsync(client, node) ?? [];
        if (IsExact && !balances.SequenceEqual(_expected))
            _problems.Enqueue($"{node} has the balances [{string.Join(", ", balances)}], and the transfers give [{string.Join(", ", _expected)}]");
        return [.. _problems];
    }

    private async Task TransferAsync(RespClient client, Random random)
    {
        var (from, to) = (random.Next(Accounts.Length), random.Next(1, Accounts.Length));
        var amount = random.Next(1, 100).ToString(CultureInfo.InvariantCulture);
        RespReply? reply;
        try
        {
            reply = (await client.AskAsync(
                [["MULTI"], ["DECRBY", Accounts[from], amount], ["INCRBY", Accounts[(from + to) % Accounts.Length], amount], ["EXEC"]]))[^1];
        }
        catch (Exception e) when (e is IOException or OperationCanceledException)
        {
            reply = null;
        }

        recorder.Count("transfer", reply is null ? EventType.Info : reply.IsError ? recorder.Judge(reply) : EventType.Ok);
        if (reply is null)
            throw new ConnectionLostException();
    }

    private async Task<long[]?> LookAsync(RespClient client, string who)
    {
        var reply = await Worker.TryAsync(client, ["MGET", .. Accounts]) ?? throw new ConnectionLostException();
        return reply.IsError ? null : CheckTotal(who, reply.Items!.Select(item => item.Text));
    }

    private long[] CheckTotal(string who, IEnumerable<string?> values)
    {
        Interlocked.Increment(ref _looks);
        long[] balances = [.. values.Select(ParseBalance)];
        if (balances.Sum() != 0)
            _problems.Enqueue($"{who} sees {string.Join(" + ", balances)} = {balances.Sum()} in the bank, and money was only moved");
        return balances;
    }

    private static long ParseBalance(string? value) => long.Parse(value ?? "0", CultureInfo.InvariantCulture);
}
