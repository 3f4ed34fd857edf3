using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Elements;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Locks;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Machine;
using RaftKv.Engine.State.Transactions;
using RaftKv.Engine.Store;
using RaftKv.Engine.Store.HybridLog;
using RaftKv.Tests.Harness.Io;
using Xunit;
using static RaftKv.Tests.Unit.Store.StoreFixture;

namespace RaftKv.Tests.Unit.Store;

/// <summary>Scans that walk the leaves of the index and copy records by address, on any thread.</summary>
public sealed class DirectScanTests : IDisposable
{
    private const int Keys = 1_500;

    private readonly StoreFixture _fixture = new();
    private readonly StateMachine _machine;
    private readonly PooledBuffer _result = new();
    private long _time = 1_000;

    public DirectScanTests()
    {
        _machine = new StateMachine(_fixture.Group);
        Apply(into => SetFeatureLevelCommand.Encode(into, FeatureLevel.Current));
        for (var i = 0; i < Keys; i++)
            Put(i, Value(i, 100));
        _fixture.Disk.IsCached = () => true;
    }

    public void Dispose()
    {
        _machine.Dispose();
        _result.Dispose();
        _fixture.Dispose();
    }

    [Theory]
    [InlineData(1, false)]
    [InlineData(2, false)]
    [InlineData(3, true)]
    public void A_page_has_the_bytes_of_the_commands_own_result(ulong seed, bool isReverse)
    {
        var random = new SeededRandom(seed);
        using var expected = new PooledBuffer();
        for (var round = 0; round < 300; round++, _time++)
        {
            Put(random.Below(Keys), Value(round, random.Below(random.Chance(100) ? 9_000 : 200)));
            Apply(into => PutCommand.Encode(into, AnyKey(), [], expiry: Expiry.After(random.Between(1, 100))));
            Apply(into => DeleteCommand.Encode(into, AnyKey()));
            Apply(into => ElementPutCommand.Encode(into, ValueKind.Hash, AnyKey(), "field"u8, "value"u8));
            Apply(into => AcquireLockCommand.Encode(into, AnyKey(), "owner"u8, 1_000, wait: false));
            var query = Encode(into => ScanCommand.Encode(
                into, AnyKey().AsSpan(0, isReverse ? 0 : random.Below(12)), AnyKey(), random.Chance(500), random.Chance(700) ? [] : AnyKey(),
                (uint)random.Below(300), (uint)random.Below(30_000), keysOnly: random.Chance(200), namesOnly: random.Chance(200),
                reverse: isReverse));
            _machine.Query(query, expected);
            Assert.True(_machine.Reader.TryScan(0, query, _result));
            Assert.Equal(expected.Span, _result.Span);
            var touched = _machine.TouchedBytes;
            Assert.Equal(QueryProgress.Done, _machine.AttemptQuery(query, _result, new FetchedRecords(), maxWork: 100_000));
            Assert.Equal(touched, _machine.TouchedBytes);
            AssertSameCount(AnyKey(), random.Chance(500), random.Chance(300) ? [] : AnyKey(), random.Chance(500));
        }

        byte[] AnyKey() => [.. Key(random.Below(Keys)), .. new byte[random.Chance(500) ? 0 : random.Below(200)]];
    }

    [Theory]
    [InlineData(Keys - 200, 0)]
    [InlineData(0, 1)]
    public void The_shard_searches_for_no_key_of_a_page_and_reads_neighbours_together(int from, int fileReads)
    {
        var (steps, reads) = (_fixture.Store.Steps, 0);
        _fixture.Disk.IsCached = () => ++reads > 0;
        Assert.Equal(QueryProgress.Done, _machine.AttemptQuery(Scan(from, 200), _result, new FetchedRecords(), maxWork: 200));
        Assert.Equal((200u, steps, fileReads), (new CommandResult(_result.Span).Scan.Count, _fixture.Store.Steps, reads));
    }

    [Fact]
    public void A_count_ends_its_page_where_the_command_does()
    {
        for (var i = Keys; i <= ScanCommand.MaxVisited; i++)
            Put(i, []);
        Assert.True(AssertSameCount(Key(0), false, [], true) is { HasMore: true, IsLasting: true });
        Assert.True(AssertSameCount(Key(0), true, [], true) is { HasMore: false, Count: ScanCommand.MaxVisited });
    }

    [Fact]
    public void A_reverse_scan_passes_all_leaves_down_to_the_first_key()
    {
        Assert.True(_machine.Reader.TryScan(0, Encode(into => ScanCommand.Encode(into, [], [], false, [], 9_999, 1 << 20, reverse: true)), _result));
        var left = Keys;
        for (var page = new CommandResult(_result.Span).Scan; page.MoveNext();)
            Assert.Equal(Key(--left), page.Key.ToArray());
        Assert.Equal(0, left);
    }

    [Theory]
    [InlineData(4, ResultStatus.Malformed)]
    [InlineData(5, ResultStatus.Ok)]
    public void A_reverse_scan_in_a_batch_of_the_log_needs_level_5(int level, ResultStatus status)
    {
        using var machine = new StateMachine(_fixture.Store.Open(2));
        var scan = Encode(into => ScanCommand.Encode(into, [], [], false, [], 1, 1, reverse: true));
        machine.Apply(new AppliedPosition(1, 1, 0), _time, Encode(into => SetFeatureLevelCommand.Encode(into, level)), _result);
        machine.Apply(new AppliedPosition(2, 1, 0), _time, Encode(into => new BatchBuilder(into, allOrNothing: true).Add(scan)), _result);
        Assert.Equal(status, new CommandResult(_result.Span).Status);
    }

    [Fact]
    public void Expired_values_end_a_page_where_they_end_that_of_the_command()
    {
        var value = new byte[15_000];
        for (var i = 0; i < 1_200; i++)
            Apply(into => PutCommand.Encode(into, Key(i), value, expiry: Expiry.After(1)));
        _time += 10;
        Put(Keys, []);
        using var expected = new PooledBuffer();
        _machine.Query(Scan(0, 10), expected);
        Assert.True(_machine.Reader.TryScan(0, Scan(0, 10), _result));
        Assert.Equal(expected.Span, _result.Span);
    }

    [Fact]
    public void A_scan_of_a_later_feature_level_is_malformed()
    {
        var query = Scan(0, 10);
        CommandEnvelope.RequireLevel(query, FeatureLevel.Current + 1);
        _machine.AttemptQuery(query, _result, new FetchedRecords(), maxWork: 200);
        Assert.Equal(ResultStatus.Malformed, new CommandResult(_result.Span).Status);
    }

    [Fact]
    public void A_page_above_the_work_of_a_slice_needs_slices() =>
        Assert.Equal(QueryProgress.NeedsSlices, _machine.AttemptQuery(Scan(0, 1_000), _result, new FetchedRecords(), maxWork: 200));

    [Fact]
    public void Other_threads_fetch_the_records_that_the_page_cache_lacks()
    {
        _fixture.Disk.IsCached = () => false;
        Assert.False(_machine.Reader.TryScan(0, Scan(0, 50), _result));
        Assert.Equal(QueryProgress.NeedsRecords, _machine.AttemptQuery(Scan(0, 50), _result, new FetchedRecords(), maxWork: 1_000));
    }

    [Theory]
    [InlineData("overwrite in place")]
    [InlineData("insert")]
    [InlineData("remove")]
    [InlineData("clear")]
    [InlineData("prepare")]
    [InlineData("compact")]
    [InlineData("fail")]
    public void A_change_during_a_scan_discards_the_page(string change)
    {
        _fixture.Disk.IsCached = () =>
        {
            _fixture.Disk.IsCached = () => true;
            Change(change);
            return true;
        };
        Assert.False(_machine.Reader.TryScan(0, Scan(0, Keys), _result));
    }

    [Fact]
    public void A_prepared_transaction_leaves_scans_to_the_shard()
    {
        Change("prepare");
        Assert.False(_machine.Reader.TryScan(0, Scan(0, 50), _result));
    }

    [Fact]
    public void Neither_an_unknown_partition_nor_a_closed_store_is_read()
    {
        Assert.False(_machine.Reader.TryScan(9, Scan(0, 50), _result));
        _fixture.Store.Dispose();
        Assert.False(_machine.Reader.TryScan(0, Scan(Keys - 50, 50), _result));
    }

    /// <summary>Ten keys get each number in key order, so a state has at most one step down. Long keys between them split and merge leaves.</summary>
    [Fact]
    public async Task Readers_beside_a_writer_see_states_that_have_existed()
    {
        const int Hot = 10;
        var (random, isDone) = (new SeededRandom(1), false);
        WriteRound(0);
        var reader = Task.Factory.StartNew(Read, CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default);
        try
        {
            for (var round = 1; round < 1_000; round++)
                WriteRound((byte)round);
        }
        finally
        {
            Volatile.Write(ref isDone, true);
            await reader;
        }

        void WriteRound(byte number)
        {
            for (var i = Keys; i < Keys + Hot; i++)
            {
                Put(i, [.. Enumerable.Repeat(number, 500)]);
                byte[] other = [.. Key(i), (byte)random.Below(4), .. new byte[300]];
                Apply(random.Chance(500) ? into => PutCommand.Encode(into, other, []) : into => DeleteCommand.Encode(into, other));
                Thread.SpinWait(random.Below(500));
            }
        }

        void Read()
        {
            for (var query = Scan(Keys, 100); !Volatile.Read(ref isDone); _result.Clear())
            {
                if (_machine.Reader.TryRead(0, Key(Keys), _result, out var found, out _, canWait: false))
                    Assert.True(found && !_result.Span.ContainsAnyExcept(_result.Span[0]), "a lost or torn record");
                if (!_machine.Reader.TryScan(0, query, _result))
                    continue;
                var numbers = new List<byte>();
                for (var page = new CommandResult(_result.Span).Scan; page.MoveNext();)
                {
                    if (page.Value is not [var number, ..])
                        continue;
                    Assert.False(page.Value.ContainsAnyExcept(number), "a torn record");
                    numbers.Add(number);
                }

                Assert.Equal(Hot, numbers.Count);
                Assert.InRange(numbers.Zip(numbers.Skip(1), (a, b) => (int)(byte)(a - b)).Sum(), 0, 1);
            }
        }
    }

    private static byte[] Scan(int from, uint count) => Encode(into => ScanCommand.Encode(into, [], Key(from), false, [], count, 1 << 20));

    private static byte[] Encode(Action<PooledBuffer> encode)
    {
        using var command = new PooledBuffer();
        encode(command);
        return command.Span.ToArray();
    }

    private void Change(string change)
    {
        switch (change)
        {
            case "overwrite in place" or "insert":
                Put(change == "insert" ? Keys : Keys - 1, new byte[100]);
                break;
            case "remove":
                Apply(into => DeleteCommand.Encode(into, Key(1)));
                break;
            case "clear":
                _fixture.Group.Clear(Keyspace.User);
                break;
            case "fail":
                ((HybridLogDevice)FasterInternals.Get(_fixture.Store, "_device")!).Fail(new IOException("a write failed"));
                break;
            case "prepare":
                Prepare();
                break;
            default:
                var other = _fixture.Store.Open(2);
                for (var index = 1UL; index < 200; index++)
                {
                    other.Write(Keyspace.User, Key(0), default, new byte[5_000]);
                    other.CompleteEntry(new AppliedPosition(index, 1, 0));
                }

                break;
        }
    }

    private void Prepare()
    {
        Apply(OpenSessionCommand.Encode);
        var session = _machine.Applied.Index;
        var batch = Encode(into => new BatchBuilder(into, allOrNothing: true).Add(Encode(put => PutCommand.Encode(put, Key(1), []))));
        Apply(into =>
        {
            PrepareTransactionCommand.Encode(into, new VoteId(8, 3, 4), [], mayWait: false, 1_000, [(0, batch.AsMemory(CommandEnvelope.Size))]);
            CommandEnvelope.SetIdentity(into.WritableSpan, session, 1, 0);
        });
        Assert.Equal(1, _machine.PreparedCount);
    }

    private ScanResult AssertSameCount(byte[] from, bool isExclusive, byte[] end, bool valuesOnly)
    {
        using var expected = new PooledBuffer();
        var query = Encode(into => CountRangeCommand.Encode(into, from, isExclusive, end, valuesOnly));
        _machine.Query(query, expected);
        Assert.True(_machine.Reader.TryScan(0, query, _result));
        Assert.Equal(expected.Span, _result.Span);
        return new CommandResult(_result.Span).Scan;
    }

    private void Put(int key, byte[] value) => Apply(into => PutCommand.Encode(into, Key(key), value));

    private void Apply(Action<PooledBuffer> encode)
    {
        using var result = new PooledBuffer();
        _machine.Apply(new AppliedPosition(_machine.Applied.Index + 1, 1, 0), _time, Encode(encode), result);
    }
}
