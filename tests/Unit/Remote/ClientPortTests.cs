using System.Collections.Concurrent;
using System.Diagnostics.Metrics;
using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine;
using RaftKv.Engine.Budgets;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Elements;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Lists;
using RaftKv.Engine.State.Commands.Locks;
using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Commands.Watches;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;
using RaftKv.Engine.State.Transactions;
using RaftKv.Engine.Store;
using RaftKv.Hosting;
using RaftKv.Hosting.Remote;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Tenants;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.State;
using RaftKv.Tests.Unit.Server.Access;
using Xunit;
using static RaftKv.Tests.Harness.RawClient;

namespace RaftKv.Tests.Unit.Remote;

[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class ClientPortTests : IAsyncLifetime
{
    private const int MaxKey = 100, MaxValue = 1 << 20;

    private TestCluster _cluster = null!;
    private string _token = "";

    private RaftKvNode Node => _cluster.Nodes[0].Node;

    private ClientPort Port => Node.Running.Clients;

    public async Task InitializeAsync() => _cluster = await TestCluster.StartAsync(1, options =>
    {
        options.RequestTimeout = Wait.Patience;
        options.MaxKeyBytes = MaxKey;
        options.MaxValueBytes = MaxValue;
    });

    public async Task DisposeAsync() => await _cluster.DisposeAsync();

    [Fact]
    public async Task Only_the_commands_of_the_API_pass_and_only_queries_pass_with_a_read_only_token()
    {
        using var writer = await CreateTenantAsync("a");
        using var reader = await ConnectAsync(Node, "a", await Port.Tenants.Tokens.CreateTokenAsync("r", TokenRole.ReadOnly, "a", null, default));
        var (queries, writes) = (ListKinds(Right.Reader), ListKinds(Right.Writer));
        var inBatch = queries.Concat(writes).Where(k => Enum.Parse<CommandKind>(k).CanBeLinked()).Order(StringComparer.Ordinal).ToList();
        Assert.Equal(writes, await ListAllowedAsync(writer.WriteAsync));
        Assert.Equal(queries, await ListAllowedAsync(c => writer.ReadAsync(c)));
        Assert.Equal(inBatch, await ListAllowedAsync(c => writer.WriteAsync(Batch(c))));
        Assert.Equal(inBatch, await ListAllowedAsync(c => writer.TransactAsync(Encode(into => new BatchBuilder(into).Add(c, isRequired: true)))));
        Assert.Empty(await ListAllowedAsync(writer.TransactAsync));
        Assert.Equal(queries, await ListAllowedAsync(c => reader.ReadAsync(c)));
        var keys = KeyCover.Of([(KeyCover.NoEnd, KeyCover.NoEnd)]);
        Assert.True(IsDenied(await reader.ReadAsync(Encode(into => new ReserveKeysCommand { Reads = keys, Writes = keys }.Encode(into)))));
        Assert.Equal(inBatch.Intersect(queries), await ListAllowedAsync(c => reader.TransactAsync(Batch(c))));
        Assert.Empty(await ListAllowedAsync(reader.SendWriteAsync));
        writer.Route = PartitionRoute.Catalogue;
        Assert.Empty(await ListAllowedAsync(c => writer.ReadAsync(c)));
    }

    [Fact]
    public async Task A_token_reaches_no_partition_record_or_session_of_another_tenant()
    {
        using RawClient a = await CreateTenantAsync("a"), b = await CreateTenantAsync("b");
        await Node.Tenants.MoveAsync("b", 0, a.Route.Group);
        b.Route = (await ListRoutesAsync(Node, "b"))[0];
        var session = await b.OpenSessionAsync();
        var put = Put("k", 1);
        CommandEnvelope.SetIdentity(put, session, 1, 1);
        Assert.Equal(ResultStatus.UnknownSession, (await a.SendWriteAsync(put)).Result);
        Assert.Equal(ResultStatus.Ok, (await b.SendWriteAsync(put)).Result);
        var probe = Encode(into => ResolveOutcomeCommand.EncodeProbe(into, session, 1));
        Assert.Equal(ResultStatus.Ok, (await b.SendWriteAsync(probe)).Result);
        Assert.True(IsDenied(await a.SendWriteAsync(probe)));
        Assert.True(IsDenied(await a.SendWriteAsync(Encode(into => ResolveOutcomeCommand.Encode(into, session, 2)))));
        Assert.Equal(ResultStatus.Moved, (await a.WriteAsync(GroupBatch(a.Route.Partition, b.Route.Partition))).Result);
        a.Route = b.Route;
        Assert.Equal(ResultStatus.Moved, (await a.ReadAsync(Get("k"))).Result);
        a.Tenant = "b";
        Assert.True(IsDenied(await a.ReadAsync(Get("k"))));
        a.Route = PartitionRoute.Catalogue;
        Assert.True(IsDenied(await a.ReadAsync(Get("tenant/b"))));
        Assert.Equal(ResultStatus.Ok, (await a.ReadAsync(Get("tenant/a"))).Result);
    }

    [Fact]
    public async Task Operands_that_no_encoder_writes_are_refused()
    {
        using var raw = await CreateTenantAsync("a");
        var deadLetter = Encode(into =>
        {
            QueueSettleCommand.Encode(into, QueueKeys.Encode("q"u8, "q:dead"u8), Settlement.DeadLetter);
            QueueSettleCommand.AddDelivery(into, "1"u8, 1);
        });
        Assert.Equal(ResultStatus.MessageLost, (await raw.WriteAsync(deadLetter)).Result);
        byte[][] writes =
        [
            WithKind(CommandKind.QueueSettle, deadLetter),
            WithKind(CommandKind.QueueRemove, Encode(into => QueueRemoveCommand.Encode(into, "q:dead"u8, "q"u8, "1"u8, 0))),
            Encode(into => QueueTakeCommand.Encode(into, QueueKeys.Encode("q"u8, "other"u8), 1, 1, 0, 1)),
            Encode(into => QueueTakeCommand.Encode(into, QueueKeys.Encode("q:dead"u8, "q:dead:dead"u8), 1, 1, 0, 1)),
            Exchange(QueueKeys.Encode("q"u8, "other"u8)),
            Exchange(QueueKeys.Encode("q:dead"u8, "q"u8)),
            WithKind(CommandKind.QueueWork, Exchange(QueueKeys.Encode("q"u8))),
            Encode(into => QueueCompleteCommand.Encode(into, [1, 1, 1, 2, 1, 3], "000000000000000100000"u8, 1)),
            Encode(into => QueueAddCommand.Encode(into, [1, 1, 1, 2, 1, 3], [])),
            Encode(into => ElementPutCommand.Encode(into, ValueKind.Set, "s"u8, "member"u8, "value"u8)),
            Encode(into => SetGuardCommand.Encode(into, "{a}"u8, "{b}"u8, isTagged: true)),
            Encode(into => RenewLockCommand.Encode(into, "l"u8, new byte[MaxValue], 1)),
            Encode(into => PutCommand.Encode(into, [], [], expiry: Expiry.At(1)))[..^4],
            Encode(into => TestCommands.Encode(into, "unregistered", "", "k")),
            GroupBatch(raw.Route.Partition, raw.Route.Partition),
        ];
        foreach (var write in writes)
            Assert.StartsWith(PortRefusal.Invalid, (await raw.WriteAsync(write)).Reason, StringComparison.Ordinal);
        var sample = await raw.ReadAsync([.. Encode(into => SampleKeysCommand.Encode(into, 0, 1, [])), .. new byte[1_000]]);
        Assert.Equal(PortRefusal.Invalid + CommandReview.Malformed, sample.Reason);
        var push = Encode(into => ListPushCommand.Encode(into, "l"u8, ListEnd.Last, [], maxCount: 1));
        Assert.Equal(ResultStatus.LimitExceeded, (await raw.WriteAsync([.. push, .. new byte[OperandCheck.MaxOperands]])).Result);
        Assert.True(IsDenied(await raw.WriteAsync(Batch(Encode(into => QueueRemoveCommand.Encode(into, "q:dead"u8, [], "1"u8, 0))))));
    }

    [Fact]
    public async Task The_limits_of_the_node_hold_for_all_names_and_values()
    {
        var tenant = _cluster.CreateClient().Tenant;
        (int Limit, Func<string, Task> Write)[] writes =
        [
            (MaxKey, async text => await tenant.PutAsync(text, "")),
            (MaxKey, async text => await tenant.Hash("h").PutAsync(text, "1")),
            (MaxKey, async text => await tenant.Hash("h").IncrementAsync(text)),
            (MaxKey, async text => await tenant.Set("s").AddAsync(text)),
            (MaxKey, async text => await tenant.SortedSet("z").PutAsync(text, 1)),
            (MaxKey, async text => await tenant.Queue("q").EnqueueAsync("", new() { Id = text })),
            (MaxValue, async text => await tenant.PutAsync("k", text)),
            (MaxValue, async text => await tenant.Hash("h").PutAsync("f", text)),
            (MaxValue, async text => await tenant.List("l").AddLastAsync(text)),
            (MaxValue, async text => await tenant.Stream("t").AppendAsync(text)),
            (MaxValue, async text => await tenant.Queue("q").EnqueueAsync(text)),
        ];
        foreach (var (limit, write) in writes)
        {
            await write(new string('x', limit));
            await Assert.ThrowsAsync<TooLongException>(() => write(new string('x', limit + 1)));
        }
    }

    [Fact]
    public async Task A_tenant_stays_within_its_allowance_and_connections()
    {
        using var raw = await CreateTenantAsync("a", new() { MaxKeys = 1, MaxConnections = 1 });
        Assert.Equal(ResultStatus.Ok, (await raw.WriteAsync(Put("1", 1))).Result);
        Assert.Equal(ResultStatus.QuotaExceeded, (await raw.WriteAsync(WithKind(CommandKind.PutRecord, Put("2", 1)))).Result);
        Assert.Equal(ResultStatus.Ok, (await raw.WriteAsync(WithKind(CommandKind.PutBeyondQuota, Put("2", 1)))).Result);
        var beyond = WithKind(CommandKind.PutBeyondQuota, Put("3", 1));
        Assert.Equal(ResultStatus.QuotaExceeded, (await raw.WriteAsync(beyond)).Result);
        Assert.Equal(ResultStatus.QuotaExceeded, (await raw.WriteAsync(Batch(beyond))).Result);
        using var second = await ConnectAsync(Node, "a", _token);
        Assert.Contains("quota of 1 connections", second.Goodbye, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Requests_outside_of_the_quota_are_deferred_beyond_their_pace()
    {
        const int Hour = 3_600 * Pace.TokensPerSecond;
        using RawClient raw = await CreateTenantAsync("a", new() { MaxOperationsPerSecond = 1 }), other = await CreateTenantAsync("b");
        var owner = Port.OwnerOf(raw.Route.Partition);
        var session = await raw.OpenSessionAsync();
        Assert.Equal(ResultStatus.Ok, (await raw.ReadAsync(Batch(Enumerable.Repeat(Get("k"), 3_600)))).Result);
        Assert.StartsWith(PortRefusal.Quota, (await raw.ReadAsync(Get("k"))).Reason, StringComparison.Ordinal);
        foreach (var expected in new[] { OperationStatus.Completed, OperationStatus.Deferred })
        {
            Assert.Equal(expected, (await raw.ReadAsync(Encode(into => WatchCommand.Encode(into, 0, 1, false, [])))).Status);
            Assert.Equal(expected, (await raw.WriteAsync(Encode(into => RenewLockCommand.Encode(into, "l"u8, "me"u8, 1)))).Status);
            Assert.Equal(expected, (await raw.SendWriteAsync(Encode(into => ResolveOutcomeCommand.EncodeProbe(into, session, 1)))).Status);
            owner.FollowUps.Take(Hour, Port.Runtime.Now);
        }

        owner.SharedWork.Take(Hour, Port.Runtime.Now);
        Assert.Equal(OperationStatus.Deferred, (await raw.SendWriteAsync(Encode(OpenSessionCommand.Encode))).Status);
        raw.Route = PartitionRoute.Catalogue;
        Assert.Equal(OperationStatus.Deferred, (await raw.ReadAsync(Get("tenant/a"))).Status);
        Port.OwnerOf(other.Route.Partition).AddOpenRequests(PortOwner.MaxOpenRequests);
        Assert.Equal(OperationStatus.Deferred, (await other.ReadAsync(Get("k"))).Status);
        Assert.Equal(ResultStatus.Ok, (await other.WriteAsync(Put("k", 1))).Result);
    }

    [Fact]
    public async Task A_revoked_token_loses_its_connection_and_gets_no_other()
    {
        using var raw = await CreateTenantAsync("a");
        await Node.Tenants.RevokeTokensAsync("a");
        await Wait.UntilAsync(() =>
        {
            raw.Skip(1, isHeard: true);
            return raw.Goodbye is not null;
        });
        Assert.Equal(0, Port.Clients);
        foreach (var token in new[] { _token, await Port.Tenants.Tokens.CreateTokenAsync("m", TokenRole.Metrics, null, null, default) })
        {
            using var again = await ConnectAsync(Node, "a", token);
            Assert.StartsWith(PortRefusal.Denied, again.Goodbye, StringComparison.Ordinal);
        }
    }

    [Fact]
    public async Task Clients_that_vanish_within_long_frames_leave_room_for_others_and_then_nothing()
    {
        List<RawClient> clients = [await CreateTenantAsync("a")];
        FixBudget(Node.Runtime.Memory.Limit);
        while (clients[^1].Announce(CommandLimits.CommandCeiling))
            clients.Add(await ConnectAsync(Node, "a", _token));
        Assert.InRange(Port.Memory.Used, 1, (Port.Memory.Input.Limit / 2) + (3L * CommandLimits.CommandCeiling));
        clients.Add(new RawClient(Node));
        clients.ForEach(client => client.Skip(31, isHeard: false));
        await Task.WhenAll(clients.Select(client => client.Closed));
        await Wait.UntilAsync(() => Port is { Clients: 0, Memory.Used: 0 });
    }

    [Fact]
    public async Task A_frame_may_trickle_only_while_no_other_tenant_waits_for_its_memory()
    {
        using var raw = await CreateTenantAsync("a");
        FixBudget(100 * MaxValue);
        var account = Port.Memory.Input;
        using var own = account.Begin("a");
        using var other = account.Begin("b");
        Assert.True(raw.Announce(MaxValue) && own.TryGrow(2 * account.Limit));
        raw.Skip(61, isHeard: true);
        Assert.False(other.GrowOrWait(2 * account.Limit, static () => { }));
        Assert.False(raw.IsClosedByNode);
        raw.Skip(61, isHeard: true);
        Assert.True(raw.IsClosedByNode);
        await raw.Closed;
    }

    [Fact]
    public async Task A_read_that_waits_for_room_gives_up_its_exempt_input_and_leaves_no_memory_counted()
    {
        using var raw = await CreateTenantAsync("a");
        await Node.Tenants.Open("a").PutAsync("k", new string('v', MaxValue));
        FixBudget(10 * MaxValue);
        var memory = Port.Memory;
        using var unread = memory.Replies.Begin("a");
        Assert.True(unread.TryGrow(2 * memory.Replies.Limit) && raw.Announce(MaxValue));
        Assert.Equal("a", memory.Input.ExemptTenant);
        var answer = raw.ReadAsync(Get("k"));
        await Wait.UntilAsync(() => memory.Replies.IsContended);
        Assert.Equal(0, memory.Input.Used);
        unread.Shrink(0);
        Assert.Equal(ResultStatus.Ok, (await answer).Result);
        await Wait.UntilAsync(() => memory.Used == 0);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_read_waits_for_room_only_until_its_deadline_or_the_end_of_its_connection(bool isReset)
    {
        using var raw = await CreateTenantAsync("a");
        await Node.Tenants.Open("a").PutAsync("k", new string('v', MaxValue));
        FixBudget(10 * MaxValue);
        var memory = Port.Memory;
        using var unread = memory.Replies.Begin("a");
        Assert.True(unread.TryGrow(2 * memory.Replies.Limit));
        var answer = raw.ReadAsync(Get("k"), isReset ? 60_000u : 2_000u);
        await Wait.UntilAsync(() => memory.Replies.IsContended || answer.IsCompleted);
        if (isReset)
            raw.Dispose();
        else
            Assert.Equal(OperationStatus.Deferred, (await answer).Status);
        await Wait.UntilAsync(() => !memory.Replies.IsContended);
        unread.Shrink(0);
        await Wait.UntilAsync(() => memory.Used == 0);
    }

    [Fact]
    public async Task A_transaction_keeps_no_input_that_a_frame_before_its_confirmation_could_wait_for()
    {
        using var raw = await CreateTenantAsync("a", new() { Partitions = 2 });
        await Node.Tenants.MoveAsync("a", 0, 1);
        await Node.Tenants.MoveAsync("a", 1, 2);
        raw.Route = (await ListRoutesAsync(Node, "a"))[0];
        var batch = Batch(Enumerable.Range(0, 10).Select(i => Put($"k{i}", MaxValue / 4)));
        Assert.True(raw.Announce(batch.Length));
        var answer = raw.TransactAsync(batch);
        Assert.Equal(0, Port.Memory.Input.Used);
        Assert.Equal(ResultStatus.Ok, (await answer).Result);
    }

    [Fact]
    public async Task A_client_that_never_reads_gets_few_results_and_its_transactions_have_no_effect()
    {
        (await CreateTenantAsync("a", new() { Partitions = 2 })).Dispose();
        await Node.Tenants.MoveAsync("a", 0, 1);
        await Node.Tenants.MoveAsync("a", 1, 2);
        var tenant = Node.Tenants.Open("a");
        var keys = Enumerable.Range(0, 10).Select(i => $"k{i}").ToList();
        foreach (var key in keys)
            await tenant.PutAsync(key, new string('v', MaxValue));
        using var raw = await ConnectAsync(Node, "a", _token);
        var batch = Batch([.. keys.Select(Get), Encode(into => IncrementCommand.Encode(into, "n"u8, 1))]);
        raw.IsReading = false;
        Assert.InRange((await raw.TransactAsync(batch)).Body.Length, 10 * MaxValue, 11 * MaxValue);
        Assert.Equal(OperationStatus.Deferred, (await raw.TransactAsync(batch)).Status);
        Assert.Equal(OperationStatus.Deferred, (await raw.TransactAsync(Batch(keys.Select(Get)))).Status);
        Assert.Equal(OperationStatus.Deferred, (await raw.ReadAsync(Encode(into => ScanCommand.Encode(into, [], [], false, [], 1, 1)))).Status);
        Assert.False(raw.Announce(1));
        Assert.Equal("1", (await tenant.GetAsync("n"))?.Text);
        raw.Skip(31, isHeard: true);
        await raw.Closed;
        await Wait.UntilAsync(() => Port is { Clients: 0, Memory.Used: 0 });
    }

    [Fact]
    public async Task Retries_and_discards_of_dead_letters_are_audited_under_the_name_of_the_token()
    {
        await Node.Tenants.CreateAsync("a");
        var token = await Port.Tenants.Tokens.CreateTokenAsync("worker", TokenRole.ReadWrite, "a", null, default);
        var queue = _cluster.CreateClient(o => (o.Tenant, o.Token) = ("a", token)).Tenant.Queue("q", new() { MaxAttempts = 1 });
        Func<string, Task>[] actions =
        [
            id => queue.RetryDeadLetterAsync(id), _ => queue.RetryDeadLettersAsync(),
            id => queue.DeadLetters.RemoveAsync(id), _ => queue.DeadLetters.ClearAsync().AsTask(),
        ];
        foreach (var action in actions)
        {
            await queue.EnqueueAsync("m");
            await (await queue.DequeueAsync()).RetryAsync(TimeSpan.Zero);
            await action((await queue.DeadLetters.PeekAsync().SingleAsync()).Id);
        }

        using var patience = new TimeLimit(Wait.Patience);
        List<string> done = [];
        while (done.Count < actions.Length)
        {
            var entries = (await Node.Audit.ListAsync(null, null, 100, patience.Token)).Entries;
            done = [.. entries.Where(e => e is { Who: "worker", Outcome: "done" }).Select(e => e.Action).Order()];
        }

        Assert.Equal(["discardDeadLetter", "discardDeadLetter", "retryDeadLetters", "retryDeadLetters"], done);
    }

    [Fact]
    public async Task Requests_are_measured_under_their_tenant()
    {
        using var raw = await CreateTenantAsync("a", new() { MaxKeys = 1 });
        var seen = new ConcurrentQueue<string>();
        using var listener = new MeterListener();
        listener.InstrumentPublished = (instrument, own) =>
        {
            if (instrument.Meter == Node.Metrics.Meter && instrument.Name == "raftkv.request.duration")
                own.EnableMeasurementEvents(instrument);
        };
        listener.SetMeasurementEventCallback<double>((_, _, tags, _) => seen.Enqueue(string.Join(' ', tags.ToArray().Select(t => t.Value))));
        listener.Start();
        await raw.ReadAsync(Encode(into => WatchCommand.Encode(into, 0, 1, false, [])));
        await raw.WriteAsync(Put("1", 1));
        await raw.WriteAsync(Put("2", 1));
        await raw.WriteAsync(Put("1", MaxValue + 1));
        await Wait.UntilAsync(() => seen.Count >= 3);
        Assert.Equal(["a Put", "a Put QuotaExceeded", "a Put Refused"], seen.Order());
    }

    private static bool IsDenied(RawAnswer answer) => answer.Reason.StartsWith(PortRefusal.Denied, StringComparison.Ordinal);

    private static byte[] Get(string key) => Encode(into => GetCommand.Encode(into, Encoding.UTF8.GetBytes(key)));

    private static byte[] Put(string key, int bytes) => Encode(into => PutCommand.Encode(into, Encoding.UTF8.GetBytes(key), new byte[bytes]));

    private static byte[] WithKind(CommandKind kind, byte[] command) => [(byte)kind, .. command[1..]];

    private static byte[] GroupBatch(params uint[] partitions) =>
        Encode(into => GroupBatchCommand.Encode(into, [.. partitions.Select(p => (p, (ReadOnlyMemory<byte>)Batch()[CommandEnvelope.Size..]))]));

    private static byte[] Batch(params IEnumerable<byte[]> commands)
    {
        using var into = new PooledBuffer();
        var batch = new BatchBuilder(into, allOrNothing: true);
        foreach (var command in commands)
            batch.Add(command);
        return into.Span.ToArray();
    }

    /// <summary>Returns the kinds of a row, without those that contain batches.</summary>
    private static string[] ListKinds(Right right) =>
    [
        .. Enum.GetNames<CommandKind>().Where(kind => RightsTable.All[(Server.Access.Port.Client, kind)] == right)
            .Except(["Batch", "GroupBatch", "ReadTransaction"]).Order(StringComparer.Ordinal),
    ];

    /// <summary>Sends a command with each byte as its kind, and returns the kinds that are not denied.</summary>
    private static async Task<SortedSet<string>> ListAllowedAsync(Func<byte[], Task<RawAnswer>> send)
    {
        var allowed = new SortedSet<string>(StringComparer.Ordinal);
        for (var kind = 0; kind <= byte.MaxValue; kind++)
        {
            if (!IsDenied(await send(WithKind((CommandKind)kind, Get("")))))
                allowed.Add(((CommandKind)kind).ToString());
        }

        return allowed;
    }

    /// <summary>Gives the requests a budget that does not change with the other nodes of the process.</summary>
    private void FixBudget(long bytes) => Port.Memory.AttachTo(new MemoryBudget(() => bytes, shards: 1));

    private async Task<RawClient> CreateTenantAsync(string name, TenantSettings? settings = null)
    {
        await Wait.UntilAsync(() => Node.Runtime.FeatureLevel == FeatureLevel.Current);
        await Node.Tenants.CreateAsync(name, settings);
        _token = await Node.Tenants.CreateTokenAsync(name);
        return await ConnectAsync(Node, name, _token);
    }

    private static byte[] Exchange(byte[] keys) =>
        Encode(State.QueueDriver.Exchange(take => QueueTakeCommand.Encode(take, keys, 1, 1, 0, 1), [], [State.QueueDriver.Add("v")]));
}
