using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Peers;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Elements;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Locks;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;
using Xunit;

namespace RaftKv.Tests.Unit.Groups;

/// <summary>Reads that take long, because of the disk or of their number. The shard does its other work meanwhile.</summary>
public sealed class ShardReadTests : IDisposable
{
    private const int Keys = 100;

    private readonly ShardFixture _node = new();

    public ShardReadTests()
    {
        _node.Run(700);
        for (var i = 0; i < Keys; i++)
            _node.Write(Key(i), $"value {i}");
        _node.Run(10);
    }

    public void Dispose() => _node.Dispose();

    [Theory]
    [InlineData("small", OperationStatus.Completed)]
    [InlineData("large", OperationStatus.Deferred)]
    public void An_element_far_above_the_average_waits_for_room(string prefix, OperationStatus expected)
    {
        _node.FeatureLevel = FeatureLevel.Current;
        _node.Shard.Inbox.Post(_node.Shard.Context.Replicas.ScheduleAll);
        _node.Answer(into =>
        {
            ElementPutCommand.Encode(into, ValueKind.Hash, "h"u8, "large"u8, new byte[100_000]);
            for (var i = 0; i < 1_000; i++)
                ElementPutCommand.AddElement(into, [.. "small"u8, .. BitConverter.GetBytes(i)], []);
        });
        var read = new ShardFixture.TestOperation
        {
            Shard = _node.Shard, Kind = OperationKind.Read, Route = new PartitionRoute(1, 0), Deadline = long.MaxValue, Room = 10_000,
        };
        var page = new ElementPage { Prefix = System.Text.Encoding.ASCII.GetBytes(prefix), MaxCount = 1, MaxBytes = 1_000 };
        ElementScanCommand.Encode(read.Command, ValueKind.Hash, "h"u8, page);
        _node.Shard.Inbox.Post(read);
        _node.Run(10);
        Assert.Equal(expected, read.Status);
    }

    [Fact]
    public void Stale_scans_share_the_turns_budget()
    {
        // Each access to a record takes a millisecond.
        _node.Store.State!.OnAccess = (_, _, _) => _node.Pass(1);
        var scans = Enumerable.Range(0, 20).Select(_ => Submit(OperationKind.StaleRead, Scan())).ToList();
        var before = _node.Now;
        _node.Shard.RunTurn();
        Assert.InRange((_node.Now - before) / 1_000_000, 1, 4 * Keys);
        Assert.Single(scans, scan => scan.Status == OperationStatus.Completed);
        _node.Run(20);
        Assert.All(scans, scan => Assert.Equal(OperationStatus.Completed, scan.Status));
    }

    [Theory]
    [InlineData(OperationKind.Read)]
    [InlineData(OperationKind.StaleRead)]
    public void A_read_that_expires_behind_other_reads_is_refused_as_overloaded(OperationKind kind)
    {
        _node.Store.State!.OnAccess = (_, _, _) => _node.Pass(1);
        var scans = Enumerable.Range(0, 200).Select(_ => Submit(kind, Scan())).ToList();
        _node.Run(200);
        var refused = scans.FindAll(scan => scan.Status != OperationStatus.Completed);
        Assert.NotEmpty(refused);
        Assert.Equal(refused.Count, refused.Count(scan => scan.IsRefusedAs(RefusalKind.Overloaded)));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Records_on_disk_are_read_by_other_threads(bool isScan)
    {
        var command = isScan ? Scan() : GetAll();
        var expected = Submit(OperationKind.Read, command);
        _node.Run(5);
        _node.Store.State!.IsOnDisk = true;
        _node.Background = [];
        var read = Submit(OperationKind.Read, command);
        _node.Run(5);
        Assert.Equal(OperationStatus.Pending, read.Status);
        RunBackground();
        Assert.Equal(OperationStatus.Completed, read.Status);
        Assert.Equal(expected.Result.Span, read.Result.Span);
        Assert.Equal(0, _node.Store.State.DiskReadsByOwner);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_get_on_the_callers_thread_leaves_records_on_disk_to_the_shard(bool isOnDisk)
    {
        using var value = new PooledBuffer();
        for (var i = 0; i < 1_000 && _node.Replica.View.LeaseUntil <= _node.Now; i++)
            _node.Run(1);
        _node.Store.State!.IsOnDisk = isOnDisk;
        Assert.Equal(!isOnDisk, _node.Replica.View.TryRead(0, "key 003"u8, _node.Now, value, out _, out _));
        Assert.Equal(0, _node.Store.State.DiskReadsByOwner);
    }

    /// <summary>The disk returned the old version, and the read is served after the write.</summary>
    [Fact]
    public void A_key_that_changes_during_the_disk_read_is_returned_with_its_new_value()
    {
        _node.Store.State!.IsOnDisk = true;
        _node.Background = [];
        var read = Submit(OperationKind.Read, GetAll());
        _node.Run(5);
        _node.Write(Key(3), "new");
        _node.Run(5);
        RunBackground();
        var results = new CommandResult(read.Result.Span).Batch;
        var values = new List<string>();
        while (results.MoveNext())
            values.Add(System.Text.Encoding.UTF8.GetString(results.Current.Value));
        Assert.Equal([.. Enumerable.Range(0, Keys).Select(i => i == 3 ? "new" : $"value {i}")], values);
    }

    [Fact]
    public void A_read_ends_although_its_records_change_during_each_fetch()
    {
        _node.Store.State!.IsOnDisk = true;
        _node.Background = [];
        var read = Submit(OperationKind.Read, GetAll());
        for (var round = 0; round < 8; round++)
        {
            _node.Write(Key(round), "new");
            _node.Run(5);
            while (_node.Background.TryDequeue(out var thread))
                thread();
        }

        Assert.Equal(OperationStatus.Completed, read.Status);
    }

    [Fact]
    public void A_fetch_without_memory_costs_only_its_read()
    {
        _node.Store.State!.IsOnDisk = true;
        _node.Store.State.OnDiskRead = static () => throw new InsufficientMemoryException();
        var read = Submit(OperationKind.Read, GetAll());
        _node.Run(5);
        Assert.True(read.IsRefusedAs(RefusalKind.NoMemory));
        Assert.Null(_node.Failure);
    }

    [Theory]
    [InlineData(OperationStatus.Completed)]
    [InlineData(OperationStatus.Unavailable)]
    public void Records_are_fetched_only_when_they_have_memory(OperationStatus expected)
    {
        var account = _node.Shard.Context.Configuration.Memory.Budget.Requests.Reads;
        using var shared = account.Begin("a");
        using var exempt = account.Begin("b");
        Assert.True(shared.TryGrow(account.Limit) && exempt.TryGrow(account.Limit));
        var diskReads = 0;
        _node.Store.State!.IsOnDisk = true;
        _node.Store.State.OnDiskRead = () => diskReads++;
        var read = Submit(OperationKind.Read, GetAll());
        _node.Run(expected == OperationStatus.Completed ? 5 : 5_200);
        Assert.Equal(0, diskReads);
        shared.Shrink(0);
        exempt.Shrink(0);
        _node.Run(5);
        Assert.Equal((expected, 0L), (read.Status, account.Used));
    }

    [Fact]
    public void A_long_result_for_a_peer_returns_its_memory_with_the_answer()
    {
        _node.Connect(2);
        _node.Write("long", new string('v', 40_000));
        _node.Run(10);
        var get = Encode(static into => GetCommand.Encode(into, "long"u8));
        CommandEnvelope.SetIdentity(get, 0, 1, 0);
        _node.HearRequest(2, 2, isFirst: false, get);
        _node.Run(10);
        Assert.True(_node.ResultFor(2).Length > 40_000);
        Assert.Equal(0, _node.Shard.Context.Configuration.Memory.Budget.Requests.Reads.Used);
    }

    [Fact]
    public void A_page_ends_early_if_the_disk_is_slow()
    {
        _node.Store.State!.IsOnDisk = true;
        _node.Store.State.OnDiskRead = () => _node.Pass(2);
        var read = Submit(OperationKind.Read, Scan());
        _node.Run(10);
        var page = new CommandResult(read.Result.Span).Scan;
        Assert.True(page.HasMore);
        Assert.InRange(page.Count, 10u, 60u);
    }

    /// <summary>FLUSHALL, INFO and keyspace notifications read the list of a tenant's databases as one page.</summary>
    [Fact]
    public void A_page_for_the_databases_of_a_tenant_is_complete_on_a_slow_disk()
    {
        _node.Store.State!.IsOnDisk = true;
        _node.Store.State.OnDiskRead = () => _node.Pass(20);
        var read = _node.Query(static into => ScanCommand.Encode(into, [], [], false, [], TenantDatabase.Count, ScanCommand.PageCeiling));
        _node.Run(20);
        Assert.Equal((uint)TenantDatabase.Count, new CommandResult(read.Result.Span).Scan.Count);
    }

    /// <summary>Otherwise each page would read all further locks from disk, and return one.</summary>
    [Fact]
    public void A_page_of_locks_does_not_end_at_other_keys_on_disk()
    {
        for (var i = 0; i < Keys; i += 10)
            _node.Answer(into => AcquireLockCommand.Encode(into, System.Text.Encoding.UTF8.GetBytes($"{Key(i)} lock"), "me"u8, 60_000, wait: false));
        _node.Store.State!.IsOnDisk = true;
        var read = _node.Query(static into => ScanCommand.Encode(into, [], [], false, [], 1_000, 1 << 20, locks: true));
        _node.Run(10);
        Assert.Equal(10u, new CommandResult(read.Result.Span).Scan.Count);
    }

    [Fact]
    public void A_read_ends_at_its_deadline_and_is_not_begun_after_it()
    {
        _node.Store.State!.IsOnDisk = true;
        var begun = 0;
        _node.Store.State.OnDiskRead = () => begun++;
        _node.Background = [];
        var reads = Enumerable.Range(0, Keys).Select(i => _node.Read(Key(i))).ToList();
        _node.Run(5_100);
        Assert.All(reads, read => Assert.Equal(OperationStatus.Unavailable, read.Status));
        RunBackground();
        Assert.Equal(0, begun);
        Assert.Null(_node.Failure);
    }

    /// <summary>The sender repeats a read after 250 ms, so a slow disk would get several times the work.</summary>
    [Fact]
    public void A_copy_of_a_forwarded_read_is_not_read_again()
    {
        _node.Connect(2);
        _node.Store.State!.IsOnDisk = true;
        var begun = 0;
        _node.Store.State.OnDiskRead = () => begun++;
        _node.Background = [];
        var get = Encode(into => GetCommand.Encode(into, System.Text.Encoding.UTF8.GetBytes(Key(1))));
        CommandEnvelope.SetIdentity(get, 0, 1, 0);
        _node.HearRequest(2, 2, isFirst: false, get);
        _node.Run(250);
        _node.HearRequest(2, 3, isFirst: false, get);
        RunBackground();
        Assert.Equal(1, begun);
        Assert.Equal([(2UL, ForwardAnswer.Done)], Answers());
        // The answer may have been lost.
        _node.HearRequest(2, 4, isFirst: false, get);
        RunBackground();
        Assert.Equal([(2UL, ForwardAnswer.Done), (4UL, ForwardAnswer.Done)], Answers());

        IEnumerable<(ulong Request, ForwardAnswer Answer)> Answers() => _node.Answers().Where(answer => answer.Request != 0);
    }

    [Fact]
    public void Removing_and_overwriting_cold_keys_reads_nothing_from_disk()
    {
        _node.Ask(into => PutCommand.Encode(into, "expires"u8, "1"u8, expiry: Expiry.After(1_000)));
        _node.Ask(into => PutCommand.Encode(into, "also"u8, "1"u8, expiry: Expiry.After(1_000)));
        _node.Run(5);
        _node.Store.State!.IsOnDisk = true;
        Assert.Equal(1, new CommandResult(_node.Answer(into => DeleteCommand.Encode(into, "also"u8))).Number);
        _node.Write(Key(1), "2");
        _node.Run(1_100);
        Assert.Equal(Keys, _node.Store.State.Count(Engine.Store.Keyspace.User));
        Assert.Equal(0, _node.Store.State.DiskReadsByOwner);
    }

    /// <summary>Such a command needs the old value, so it waits for the disk. The entries behind it wait for another turn.</summary>
    [Fact]
    public void Heartbeats_leave_between_entries_that_read_from_disk()
    {
        _node.Store.State!.OnAccess = (_, _, isWrite) => _node.Pass(isWrite ? 0 : 3);
        var appends = Enumerable.Range(0, Keys).Select(i => _node.Ask(into =>
            AppendCommand.Encode(into, System.Text.Encoding.UTF8.GetBytes(Key(i)), "+"u8))).ToList();
        while (appends.Exists(append => append.Status == OperationStatus.Pending))
        {
            var before = _node.Now;
            _node.Shard.RunTurn();
            Assert.InRange((_node.Now - before) / 1_000_000, 0, 150);
        }
    }

    private static string Key(int i) => $"key {i:D3}";

    private static byte[] Encode(Action<PooledBuffer> encode)
    {
        using var command = new PooledBuffer();
        encode(command);
        return command.Span.ToArray();
    }

    private static byte[] Scan() => Encode(into => ScanCommand.Encode(into, [], [], false, [], 1_000, 1 << 20));

    private static byte[] GetAll() => Encode(into =>
    {
        var batch = new BatchBuilder(into);
        for (var i = 0; i < Keys; i++)
            batch.Add(Encode(get => GetCommand.Encode(get, System.Text.Encoding.UTF8.GetBytes(Key(i)))));
    });

    private ShardFixture.TestOperation Submit(OperationKind kind, byte[] command)
    {
        var operation = new ShardFixture.TestOperation
        {
            Shard = _node.Shard, Route = new PartitionRoute(1, 0), Kind = kind, Deadline = _node.Now + 5_000_000_000,
        };
        operation.Command.Write(command);
        _node.Shard.Inbox.Post(operation);
        return operation;
    }

    private void RunBackground()
    {
        for (var i = 0; i < 100; i++)
        {
            while (_node.Background!.TryDequeue(out var thread))
                thread();
            _node.Run(1);
        }
    }
}
