using System.Globalization;
using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Hashes;
using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Engine.State.Encoding;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Jepsenish.Histories;
using RaftKv.Tests.Jepsenish.Simulation.Machines;
using RaftKv.Tests.Jepsenish.Workloads;
using static RaftKv.Tests.Jepsenish.Simulation.SimulatedTime;
using QueueKeys = RaftKv.Engine.State.Commands.Queues.QueueKeys;

namespace RaftKv.Tests.Jepsenish.Simulation.Clients;

/// <summary>
/// Producers and workers of one work queue in each tenant. A worker completes a message in a transaction that also counts it in a hash, which can
/// be in another partition. Some workers are slower than their lease. <see cref="MessageLedger"/> checks that no message is lost or done twice.
/// </summary>
/// <remarks>The clients send the commands of <c>TenantQueue</c> themselves, because its workers need the thread pool.</remarks>
internal sealed class WorkQueueWorkload(Cluster cluster) : IWorkload
{
    private const int LeaseMilliseconds = 100, MaxAttempts = 2;

    // CutCollections takes hashes with other names for those of HashWorkload.
    private static readonly byte[] Queue = Encoding.UTF8.GetBytes(CollectionWorkload.QueueName + " {work}");
    private static readonly byte[] Done = Encoding.UTF8.GetBytes(CollectionWorkload.QueueName + " of done work");
    private static readonly byte[] Dead = QueueKeys.DeadOf(Queue);

    private readonly Dictionary<uint, MessageLedger> _ledgers = [];

    // A process keeps its routes, so they become outdated when a partition moves.
    private readonly Dictionary<(Process, uint), IKeyRouter> _routers = [];

    /// <inheritdoc/>
    public Task StepAsync(Client client)
    {
        var process = client.Connection!.Process;
        if (!process.IsAlive || process.Node.Runtime.FeatureLevel < FeatureLevel.Of(CommandKind.QueueAdd))
            return client.Sleep(50 * Millisecond);
        if (!_ledgers.TryGetValue(client.Group, out var ledger))
            _ledgers[client.Group] = ledger = new MessageLedger();
        return client.Random.Below(20) switch
        {
            < 10 => AddAsync(client, process, ledger.Add()),
            < 19 => WorkAsync(client, process, ledger),
            _ => SendAsync(client, process, "revival",
                into => QueueTakeCommand.Encode(into, QueueKeys.Encode(Dead, Queue), count: 1, steps: 4, maxAttempts: 0, lease: 1)),
        };
    }

    /// <inheritdoc/>
    public Task FinishAsync(Client client) => _ledgers.TryGetValue(client.Group, out var ledger)
        ? client.InsistAsync("the read of the work queue", () => VerifyAsync(client, ledger)) : Task.CompletedTask;

    /// <inheritdoc/>
    public void Check()
    {
        // The final reads have checked the messages.
    }

    private async Task AddAsync(Client client, Process process, MessageLedger.Message message)
    {
        var value = Encoding.UTF8.GetBytes(message.Name + new string('.', client.Random.Pick([0, 0, 0, 300])));
        var delay = client.Random.Pick([0, 0, 0, 200]);
        (message.Addition, _) = await SendAsync(client, process, "add", into => QueueAddCommand.Encode(into, QueueKeys.Encode(Queue), value, delay));
    }

    private async Task WorkAsync(Client client, Process process, MessageLedger ledger)
    {
        var count = client.Random.Between(1, 3);
        var (outcome, result) = await SendAsync(client, process, "take",
            into => QueueTakeCommand.Encode(into, QueueKeys.Encode(Queue, Dead), count, steps: 8, MaxAttempts, LeaseMilliseconds));
        if (outcome != EventType.Ok)
            return;
        var deliveries = QueueTakeCommand.ReadResult(new CommandResult(result)).Messages.ConvertAll(taken => (taken, ledger.Find(Text(taken.Value))));
        foreach (var (taken, message) in deliveries)
        {
            if (!message.Tokens.Add(taken.State.Token))
                throw new SimulationViolationException($"work queue: {message.Name} was delivered twice with token {taken.State.Token}");
        }

        if (deliveries.Count > 0 && client.Random.Chance(200))
            await client.Sleep(client.Random.Time(1, 4 * LeaseMilliseconds * Millisecond));
        foreach (var (taken, message) in deliveries)
            await SettleAsync(client, process, taken, message);
    }

    /// <summary>After a renewal the worker abandons its message.</summary>
    private async Task SettleAsync(Client client, Process process, TakenMessage taken, MessageLedger.Message message)
    {
        var settlement = client.Random.Chance(600) ? Settlement.Complete : client.Random.Pick(Enum.GetValues<Settlement>());
        var (completes, latest) = (settlement == Settlement.Complete, message.Tokens.Max);
        var (outcome, result) = await SendAsync(client, process, $"{settlement}", completes ? EncodeWithWork : Encode, changesDone: completes);
        if (outcome == EventType.Ok && latest > taken.State.Token && (settlement != Settlement.Renew || result[^1] != 0))
            throw new SimulationViolationException(
                $"work queue: {settlement} of {message.Name} succeeds with token {taken.State.Token}, after a delivery with token {latest}");
        if (completes && outcome != EventType.Fail && message.Completion != EventType.Ok)
            message.Completion = outcome;

        void Encode(PooledBuffer into)
        {
            QueueSettleCommand.Encode(into, QueueKeys.Encode(Queue, settlement == Settlement.DeadLetter ? Dead : []), settlement, LeaseMilliseconds);
            QueueSettleCommand.AddDelivery(into, taken.Number, taken.State.Token);
        }

        void EncodeWithWork(PooledBuffer into)
        {
            using PooledBuffer completion = new(), work = new();
            Encode(completion);
            HashIncrementCommand.Encode(work, Done, Encoding.UTF8.GetBytes(message.Name), 1);
            var batch = new BatchBuilder(into, allOrNothing: true);
            batch.Add(completion.Span);
            batch.Add(work.Span);
        }
    }

    private async Task<(EventType Outcome, byte[] Result)> SendAsync(
        Client client, Process process, string kind, Action<PooledBuffer> encode, bool changesDone = false)
    {
        if (!process.IsAlive)
            return (EventType.Fail, []);
        if (!_routers.TryGetValue((process, client.Group), out var router))
            _routers[(process, client.Group)] = router = process.KeysOf(client.Group);
        var running = SimulatedOperation.RunAsync(cluster, process, Address, OperationKind.Write, encode);
        // A suspended process does not end the request at its deadline.
        var operation = await Task.WhenAny(running, client.Sleep(3 * Second)) == running ? await running : null;
        // Leaves the turn of the shard.
        await client.Sleep(Microsecond);
        var outcome = Judge(kind, operation);
        cluster.History.Count($"message {kind}", outcome);
        cluster.Story.Tell(client, () => $"message {kind}: {outcome} {operation?.Reason}");
        return (outcome, outcome == EventType.Ok ? operation!.Result.Span.ToArray() : []);

        void Address(Operation request)
        {
            var keys = new RequestKeys(router);
            if (keys.TryAdd(Queue) && (!changesDone || keys.TryAdd(Done)))
                request.Address(keys);
            else
                request.AddressTransaction(router);
        }
    }

    private static EventType Judge(string kind, Operation? operation) => operation?.Status switch
    {
        OperationStatus.Unavailable => EventType.Fail,
        OperationStatus.Completed => new CommandResult(operation.Result.Span).Status switch
        {
            ResultStatus.Ok => EventType.Ok,
            ResultStatus.MessageLost or ResultStatus.Conflict => EventType.Fail,
            var status => throw new SimulationViolationException($"work queue: {kind} is answered {status}"),
        },
        _ => EventType.Info,
    };

    /// <summary>Reads all keys at one moment. Returns false if they could not be read.</summary>
    private async Task<bool> VerifyAsync(Client client, MessageLedger ledger)
    {
        var reply = await client.AskCheckedAsync([["MULTI"], .. Reads(Queue), .. Reads(Dead), ["HGETALL", Text(Done)], ["EXEC"]]);
        var outcome = JobQueue.Judge(reply);
        cluster.History.Count("message check", outcome);
        if (outcome != EventType.Ok || reply!.Items is not [var due, var messages, var deadDue, var deadMessages, var done])
            return false;
        ledger.Check([.. ValuesOf(due, messages), .. ValuesOf(deadDue, deadMessages)],
            FieldsOf(done).ToDictionary(field => field.Key, field => int.Parse(field.Value, CultureInfo.InvariantCulture)));
        return true;

        static string[][] Reads(byte[] queue) =>
            [["ZRANGE", Text(QueueKeys.DueOf(queue)), "0", "-1"], ["HGETALL", Text(QueueKeys.MessagesOf(queue))]];
    }

    /// <summary>Returns the values of a queue. Each needs a due time, or no worker would get it.</summary>
    private static List<string> ValuesOf(RespReply due, RespReply messages)
    {
        var (numbers, fields) = (due.Items!.Select(number => number.Text).ToList(), FieldsOf(messages));
        return fields.Count == 2 * numbers.Count && numbers.TrueForAll(n => fields.ContainsKey($"value:{n}") && fields.ContainsKey($"state:{n}"))
            ? numbers.ConvertAll(number => fields[$"value:{number}"])
            : throw new SimulationViolationException($"work queue: {numbers.Count} due times do not match the {fields.Count} values and states");
    }

    private static Dictionary<string, string> FieldsOf(RespReply hash) =>
        hash.Items!.Chunk(2).ToDictionary(pair => pair[0].Text!, pair => pair[1].Text!);

    private static string Text(byte[] bytes) => Encoding.UTF8.GetString(bytes);
}
