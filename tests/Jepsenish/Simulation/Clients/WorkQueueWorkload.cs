using System.Globalization;
using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Elements;
using RaftKv.Engine.State.Commands.Hashes;
using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Engine.State.Commands.SortedSets;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Histories;
using RaftKv.Tests.Jepsenish.Simulation.Machines;
using RaftKv.Tests.Jepsenish.Workloads;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;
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
            < 6 when HasLevel5(process) => PostAsync(client, process, ledger.Add()),
            6 when HasLevel5(process) && ledger.Last is { } last => CancelAsync(client, process, last),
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

    /// <summary>Adds a message under its name as the id, in a transaction that also notes it in the hash.</summary>
    private async Task PostAsync(Client client, Process process, MessageLedger.Message message)
    {
        var name = Encoding.UTF8.GetBytes(message.Name);
        var now = process.Node.Runtime.TimeOf(0);
        var delay = client.Random.Pick([0, 0, 200, QueuePostCommand.DelayUntil(now.ToWall(now.Now) + client.Random.Between(0, 400))]);
        message.IsPosted = true;
        (message.Addition, _) = await SendAsync(client, process, "post", usesDone: true, encode: into =>
        {
            var batch = new BatchBuilder(into, allOrNothing: true);
            batch.Add(Encoded(post => QueuePostCommand.Encode(post, PostMode.Shared, QueueKeys.Encode(Queue), name, delay, name)));
            batch.Add(Encoded(note => HashIncrementCommand.Encode(note, Done, Encoding.UTF8.GetBytes(message.Note), 1)));
        });
    }

    private async Task CancelAsync(Client client, Process process, MessageLedger.Message message)
    {
        var usesDone = client.Random.Chance(500);
        var (outcome, result) = await SendAsync(client, process, "cancel", usesDone: usesDone, encode: into =>
        {
            var batch = new BatchBuilder(into, allOrNothing: true);
            batch.Add(Encoded(cancel => QueueCancelCommand.Encode(cancel, QueueKeys.Encode(Queue), Encoding.UTF8.GetBytes(message.Name))));
            if (usesDone)
                batch.Add(Encoded(note => HashIncrementCommand.Encode(note, Done, "cancellations"u8, 1)));
        });
        message.MayBeCancelled |= outcome == EventType.Info && message.IsPosted;
        if (outcome == EventType.Ok && new CommandResult(result).Batch is var parts && parts.MoveNext())
            message.Cancellations += (int)parts.Current.Number;
    }

    private async Task WorkAsync(Client client, Process process, MessageLedger ledger)
    {
        var count = client.Random.Between(1, 3);
        var take = Encoded(into => QueueTakeCommand.Encode(into, QueueKeys.Encode(Queue, Dead), count, steps: 8, MaxAttempts, LeaseMilliseconds));
        var added = HasLevel4(process) && client.Random.Chance(300) ? ledger.Add() : null;
        var (outcome, result) = await SendAsync(client, process, "take", added is null ? into => into.Write(take) : into =>
        {
            var add = Encoded(command => QueueAddCommand.Encode(command, QueueKeys.Encode(Queue), Encoding.UTF8.GetBytes(added.Name)));
            QueueExchangeCommand.Encode(into, take, [], Encoded(messages => QueueExchangeCommand.AddMessage(messages, add)));
        });
        added?.Addition = outcome;
        if (outcome != EventType.Ok)
            return;
        var answer = new CommandResult(result);
        var deliveries = (added is null ? QueueTakeCommand.ReadResult(answer) : QueueExchangeCommand.ReadResult(answer, out _))
            .Messages.ConvertAll(taken => (taken, ledger.Find(Text(taken.Value))));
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
        var (outcome, result) = await SendAsync(client, process, $"{settlement}", completes ? EncodeWithWork : Encode, usesDone: completes);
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
            if (HasLevel4(process))
                QueueCompleteCommand.Encode(completion, QueueKeys.Encode(Queue), taken.Number, taken.State.Token);
            else
                Encode(completion);
            HashIncrementCommand.Encode(work, Done, Encoding.UTF8.GetBytes(message.Name), 1);
            var batch = new BatchBuilder(into, allOrNothing: true);
            batch.Add(completion.Span);
            batch.Add(work.Span);
        }
    }

    private async Task<(EventType Outcome, byte[] Result)> SendAsync(
        Client client, Process process, string kind, Action<PooledBuffer> encode, bool usesDone = false, OperationKind access = OperationKind.Write)
    {
        if (!process.IsAlive)
            return (EventType.Fail, []);
        if (!_routers.TryGetValue((process, client.Group), out var router))
            _routers[(process, client.Group)] = router = process.KeysOf(client.Group);
        var running = SimulatedOperation.RunAsync(cluster, process, Address, access, encode);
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
            if (keys.TryAdd(Queue) && (!usesDone || keys.TryAdd(Done)))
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
        // The question ends the connection to a process that has died.
        if (JobQueue.Judge(await client.AskCheckedAsync([["HLEN", Text(Done)]])) != EventType.Ok || client.Connection is not { } connection)
            return false;
        var (outcome, result) = await SendAsync(client, connection.Process, "check", EncodeReads, usesDone: true, OperationKind.Read);
        if (outcome != EventType.Ok)
            return false;
        var (stored, done) = (new List<string>(), new Dictionary<string, int>());
        var parts = new CommandResult(result).Batch;
        for (var queue = 0; queue < 2 && parts.MoveNext(); queue++)
        {
            var messages = QueueBrowseCommand.ReadResult(parts.Current).Messages;
            if (parts.MoveNext() && new CollectionResult(parts.Current).Count is var count && count != messages.Count)
                throw new SimulationViolationException($"work queue: it counts {count} messages, and lists {messages.Count}");
            stored.AddRange(messages.Select(message => Text(message.Value)));
        }

        for (var fields = new ElementList(parts.MoveNext() ? new CollectionResult(parts.Current).Items : []); fields.MoveNext();)
            done.Add(Encoding.UTF8.GetString(fields.Name), int.Parse(fields.Value, CultureInfo.InvariantCulture));
        ledger.Check([.. stored], done);
        return true;
    }

    private static void EncodeReads(PooledBuffer into)
    {
        var batch = new BatchBuilder(into, allOrNothing: true);
        foreach (var queue in new[] { Queue, Dead })
        {
            batch.Add(Encoded(read => QueueBrowseCommand.Encode(read, queue, QueueBrowseCommand.MaxCount, int.MaxValue, [])));
            batch.Add(Encoded(read => SortedSetGetCommand.Encode(read, QueueKeys.DueOf(queue))));
        }

        batch.Add(Encoded(read => ElementScanCommand.Encode(read, ValueKind.Hash, Done, ElementPage.All)));
    }

    private static bool HasLevel5(Process process) => process.Node.Runtime.FeatureLevel >= 5;

    private static bool HasLevel4(Process process) => process.IsAlive && process.Node.Runtime.FeatureLevel >= 4;

    private static byte[] Encoded(Action<PooledBuffer> encode)
    {
        using var command = new PooledBuffer();
        encode(command);
        return command.Span.ToArray();
    }

    private static string Text(byte[] bytes) => Encoding.UTF8.GetString(bytes);
}
