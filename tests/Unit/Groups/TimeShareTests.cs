using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Peers;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Sets;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Tests.Unit.State;
using Xunit;
using static RaftKv.Tests.Unit.Groups.ShardFixture;

namespace RaftKv.Tests.Unit.Groups;

/// <summary>Tenants share time. Each read of the key "slow" moves the clock, so commands on it are long although they touch few bytes.</summary>
public sealed class TimeShareTests : IDisposable
{
    private const uint Noisy = 7, Quiet = 8;
    private const long Millisecond = 1_000_000;

    /// <summary>Milliseconds of a long command: more than a tenant stays active after a request.</summary>
    private const int Long = 120;

    private readonly ShardFixture _node = new(largeWriteBytes: 64 << 10);
    private int _longCommands;

    public TimeShareTests()
    {
        _node.Run(1_000);
        foreach (var partition in new[] { Noisy, Quiet })
            Await(Submit(partition, OperationKind.Write, command => SetPartitionCommand.Encode(command, default)));
        Await(Submit(Noisy, OperationKind.Write, command => PutCommand.Encode(command, "slow"u8, "no number"u8)));
        _node.Store.State!.OnAccess = (_, key, _) => _node.Store.State.BeforeRead = key.AsSpan().SequenceEqual("slow"u8) ? TakeLong : null;
        foreach (var kind in new[] { OperationKind.Read, OperationKind.Read, OperationKind.Write })
            Await(SubmitLong(kind));
        _node.Run(1_000);
        Assert.Equal(3, _longCommands);
        _longCommands = 0;
    }

    public void Dispose() => _node.Dispose();

    [Theory]
    [InlineData(OperationKind.Read, 100, 0.5)]
    [InlineData(OperationKind.Write, 100, 0.5)]
    [InlineData(OperationKind.Read, 25, 0.2)]
    [InlineData(OperationKind.Write, 300, 0.75)]
    public void A_backlog_of_long_commands_gets_its_share_and_delays_a_neighbour_by_one_at_a_time(OperationKind kind, int weight, double share)
    {
        _node.Weights = new TenantWeights([(weight, [Noisy])]);
        WriteQuietly();
        for (var i = 0; i < 40; i++)
            SubmitLong(kind);
        Assert.InRange(MeasureNoisyShare(WriteQuietly), share - 0.04, share + 0.04);
    }

    /// <summary>Each slice takes a turn of one millisecond.</summary>
    [Theory]
    [InlineData(OperationKind.Read)]
    [InlineData(OperationKind.Write)]
    public void Commands_in_slices_hold_their_group_for_their_share_of_the_time(OperationKind kind)
    {
        _node.FeatureLevel = FeatureLevel.Current;
        _node.Weights = new TenantWeights([(300, [Quiet])]);
        _node.Run(1_000);
        Await(Submit(Noisy, OperationKind.Write, SetDriver.Add("s", SetDriver.Range(0, 10_000))));
        var encode = kind == OperationKind.Read
            ? SetDriver.Count(SetOperator.Difference, long.MaxValue, "s", "s") : SetDriver.CombineInto(SetOperator.Difference, "t", "s", "s");
        var backlog = Enumerable.Range(0, 10).Select(_ => Submit(Noisy, kind, encode)).ToList();
        var isBusy = new List<bool>();
        while (backlog.Exists(o => o.Status == OperationStatus.Pending))
        {
            Put(Quiet);
            _node.Run(1);
            isBusy.Add(_node.Replica.IsBusy);
        }

        Assert.InRange(isBusy.Average(busy => busy ? 1.0 : 0), 0.2, 0.32);
    }

    /// <summary>Both tenants send their next command a moment after the reply. Their commands differ in length.</summary>
    [Theory]
    [InlineData(OperationKind.Read, 100, 0.5)]
    [InlineData(OperationKind.Read, 300, 0.75)]
    [InlineData(OperationKind.Write, 300, 0.75)]
    public void A_tenant_loses_no_time_by_waiting_for_a_longer_command_of_its_group(OperationKind kind, int weight, double share)
    {
        _node.FeatureLevel = FeatureLevel.Current;
        _node.Weights = new TenantWeights([(weight, [Quiet])]);
        _node.Run(1_000);
        uint[] tenants = [Quiet, Noisy];
        int[] sizes = [8_000, 20_000];
        var encode = kind == OperationKind.Read
            ? SetDriver.Count(SetOperator.Difference, long.MaxValue, "s", "s") : SetDriver.CombineInto(SetOperator.Difference, "t", "s", "s");
        foreach (var (tenant, size) in tenants.Zip(sizes))
            Await(Submit(tenant, OperationKind.Write, SetDriver.Add("s", SetDriver.Range(0, size))));
        var last = Array.ConvertAll(tenants, tenant => Submit(tenant, kind, encode));
        var work = new double[2];
        for (; work.Sum() < 600_000; _node.Run(1))
        {
            if (Array.FindIndex(last, o => o.Status == OperationStatus.Completed) is var i and >= 0)
            {
                work[i] += sizes[i];
                last[i] = Submit(tenants[i], kind, encode);
            }
        }

        _node.Shard.Stop("the test has ended");
        Assert.InRange(work[0] / work.Sum(), share - 0.03, share + 0.03);
    }

    [Fact]
    public void Long_writes_from_other_nodes_get_the_same_share()
    {
        WriteQuietly();
        using var command = new PooledBuffer();
        IncrementCommand.Encode(command, "slow"u8, 1);
        CommandEnvelope.SetPartition(command.WritableSpan, Noisy);
        for (var peer = 2UL; peer <= 3; peer++)
        {
            _node.Connect(peer);
            var frame = new PooledBuffer();
            frame.Write([(byte)FrameKind.Forward]);
            for (var i = 1UL; i <= 20; i++)
                ForwardCodec.WriteRequest(frame, 1, i, isFirst: i == 1, command.Span);
            _node.Shard.Inbox.Post(peer, frame);
        }

        Assert.InRange(MeasureNoisyShare(WriteQuietly), 0.46, 0.54);
    }

    [Fact]
    public void A_tenant_that_only_reads_on_its_own_thread_gets_its_share()
    {
        _node.Weights = new TenantWeights([(25, [Noisy])]);
        using var value = new PooledBuffer();
        for (var i = 0; i < 40; i++)
            SubmitLong(OperationKind.Read);
        Assert.InRange(MeasureNoisyShare(Read), 0.16, 0.24);

        // The lease ends during a long command.
        void Read()
        {
            if (!_node.Replica.View.TryRead(Quiet, "k"u8, _node.Now, value, out _, out _))
                Await(Submit(Quiet, OperationKind.Read, command => GetCommand.Encode(command, "k"u8)));
        }
    }

    [Theory]
    [InlineData(OperationKind.Read)]
    [InlineData(OperationKind.Write)]
    public void A_tenant_that_is_alone_has_no_pauses(OperationKind kind)
    {
        _node.Weights = new TenantWeights([(1, [Noisy])]);
        for (var i = 0; i < 40; i++)
            SubmitLong(kind);
        Assert.InRange(MeasureNoisyShare(static () => { }), 0.97, 1);
    }

    [Fact]
    public void Turns_do_not_pay_a_debt_and_the_shard_sleeps_meanwhile()
    {
        WriteQuietly();
        Await(SubmitLong(OperationKind.Read));
        SubmitLong(OperationKind.Read);
        SubmitLong(OperationKind.Write);
        for (var i = 0; i < 1_000; i++)
            _node.Shard.RunTurn();
        Assert.Equal(1, _longCommands);
        Assert.True(_node.Shard.Inbox.IsEmpty);
        Assert.InRange(_node.Shard.NextDeadline - _node.Now, 1, Long * Millisecond);
    }

    [Fact]
    public void Long_reads_and_writes_of_a_tenant_take_turns()
    {
        WriteQuietly();
        var writes = Enumerable.Range(0, 30).Select(_ => SubmitLong(OperationKind.Write)).ToList();
        var reads = Enumerable.Range(0, 30).Select(_ => SubmitLong(OperationKind.Read)).ToList();
        MeasureNoisyShare(WriteQuietly);
        Assert.InRange(writes.Count(o => o.CompletedAt >= 0) - reads.Count(o => o.CompletedAt >= 0), -2, 2);
    }

    [Fact]
    public void A_long_and_large_write_starves_neither_behind_its_tenants_reads_nor_behind_other_large_writes()
    {
        for (var i = 0; i < 40; i++)
            SubmitLong(OperationKind.Read);
        WriteQuietly();
        var write = Submit(Noisy, OperationKind.Write, command => IncrementCommand.Encode(command, new byte[2_000], 1));
        while (write.Status == OperationStatus.Pending && _longCommands < 8)
        {
            Submit(Quiet, OperationKind.Write, command => PutCommand.Encode(command, "k"u8, new byte[70_000]));
            _node.DiskHangs = true;
            _node.Run(37);
            _node.DiskAnswers();
        }

        Assert.Equal(OperationStatus.Completed, write.Status);
    }

    [Fact]
    public void With_the_least_weight_short_commands_go_on_and_a_long_one_waits_for_two_seconds()
    {
        _node.Weights = new TenantWeights([(1, [Noisy])]);
        WriteQuietly();
        Await(SubmitLong(OperationKind.Read));
        var began = _node.Now;
        var next = SubmitLong(OperationKind.Read);
        Assert.InRange(Await(Put(Noisy)), 0, 10);
        while (next.Status == OperationStatus.Pending)
            WriteQuietly();
        Assert.InRange((next.CompletedAt - began) / Millisecond, 1_900, 2_200);
    }

    /// <summary>The charges stand for entries that a leader on another node has admitted, in another group of the tenant.</summary>
    [Theory]
    [InlineData(OperationKind.Read)]
    [InlineData(OperationKind.Write)]
    public void A_debt_that_is_always_renewed_starves_no_command(OperationKind kind)
    {
        WriteQuietly();
        Await(SubmitLong(kind));
        var next = SubmitLong(kind);
        var began = _node.Now;
        while (next.Status == OperationStatus.Pending && _node.Now - began < 5_000 * Millisecond)
        {
            Put(Quiet);
            _node.Shard.Context.Queue.ChargeAttempt(1, Noisy, _node.Now - (Millisecond * 3 / 4));
            _node.Run(1);
        }

        Assert.Equal(OperationStatus.Completed, next.Status);
        Assert.InRange((_node.Now - began) / Millisecond, 3_000, 3_200);
    }

    [Theory]
    [InlineData(300 << 10, 0, 20)]
    [InlineData(1 << 20, 70, 100)]
    public void A_large_write_pays_for_its_time_in_the_log(int bytes, int leastPause, int longestPause)
    {
        WriteQuietly();
        _node.DiskHangs = true;
        var first = PutLarge();
        _node.Run(80);
        _node.DiskAnswers();
        Await(first);
        WriteQuietly();
        Assert.InRange(Await(PutLarge()), leastPause, longestPause);

        TestOperation PutLarge() => Submit(Noisy, OperationKind.Write, command => PutCommand.Encode(command, "k"u8, new byte[bytes]));
    }

    [Fact]
    public void An_interruption_of_the_thread_leaves_no_debt()
    {
        for (var i = 0; i < 20; i++)
            Await(Put(Noisy));
        WriteQuietly();
        _node.Store.State!.AfterWrite = TakeLong;
        Assert.InRange(Await(Put(Noisy)), Long, Long + 10);
        Assert.InRange(Await(Put(Noisy)), 0, 10);
    }

    [Fact]
    public void An_expiry_is_charged_to_the_tenant_of_the_key()
    {
        Await(Submit(Noisy, OperationKind.Write, command => PutCommand.Encode(command, "k"u8, "v"u8, expiry: Expiry.After(50))));
        using var expiry = new PooledBuffer();
        ExpireDueCommand.Encode(expiry, 1);
        Assert.Equal(Noisy, _node.Replica.Machine.FindPayer(expiry.Span));
    }

    private void TakeLong()
    {
        _node.Pass(Long);
        _longCommands++;
    }

    /// <summary>Returns the part of the time that 20 long commands take while another tenant repeats a request.</summary>
    private double MeasureNoisyShare(Action request)
    {
        var began = _node.Now;
        var before = _longCommands;
        while (_longCommands < before + 20 && _node.Now - began < 30_000 * Millisecond)
        {
            request();
            _node.Run(1);
        }

        return (double)(_longCommands - before) * Long * Millisecond / (_node.Now - began);
    }

    private void WriteQuietly() => Assert.InRange(Await(Put(Quiet)), 0, Long + 10);

    /// <summary>Returns the milliseconds until an operation has completed.</summary>
    private long Await(TestOperation operation)
    {
        var began = _node.Now;
        while (operation.Status == OperationStatus.Pending)
            _node.Run(1);
        Assert.Equal(OperationStatus.Completed, operation.Status);
        return (_node.Now - began) / Millisecond;
    }

    private TestOperation Put(uint partition) => Submit(partition, OperationKind.Write, command => PutCommand.Encode(command, "k"u8, "v"u8));

    /// <summary>The write is refused, because the value is no number.</summary>
    private TestOperation SubmitLong(OperationKind kind) => kind == OperationKind.Read
        ? Submit(Noisy, kind, command => GetCommand.Encode(command, "slow"u8))
        : Submit(Noisy, kind, command => IncrementCommand.Encode(command, "slow"u8, 1));

    private TestOperation Submit(uint partition, OperationKind kind, Action<PooledBuffer> encode)
    {
        var operation = new TestOperation
        {
            Route = new PartitionRoute(1, partition), Kind = kind, Deadline = _node.Now + (60_000 * Millisecond), Shard = _node.Shard,
        };
        encode(operation.Command);
        CommandEnvelope.SetPartition(operation.Command.WritableSpan, partition);
        _node.Shard.Inbox.Post(operation);
        return operation;
    }
}
