using System.Collections.Concurrent;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;
using RaftKv.Engine.Store;
using RaftKv.Engine.Store.Faster;
using RaftKv.Tests.Unit.Groups;
using Xunit;
using static RaftKv.Tests.Unit.Store.StoreFixture;

namespace RaftKv.Tests.Unit.Store;

/// <summary>While the page cache lacks records, those of the next entries are requested from the disk together.</summary>
public sealed class ColdRecordsTests
{
    [Fact]
    public void Only_commands_that_read_their_records_request_them()
    {
        using var fixture = Filled();
        var reads = 0;
        fixture.Disk.OnRequest = (_, _) => reads++;
        Assert.Equal(1, CountReads(into => IncrementCommand.Encode(into, Key(1), 1)));
        Assert.Equal(1, CountReads(into => PutCommand.Encode(into, Key(1), [1], PutCondition.IfRevision, 5)));
        Assert.Equal(0, CountReads(into => PutCommand.Encode(into, Key(1), [1])));
        Assert.Equal(1, CountReads(into => DeleteCommand.Encode(into, Key(1))));
        Assert.Equal(0, CountReads(into => IncrementCommand.Encode(into, "absent"u8, 1)));
        Assert.Equal(0, CountReads(into => IncrementCommand.Encode(into, Key(999), 1)));

        int CountReads(Action<PooledBuffer> encode)
        {
            using var command = new PooledBuffer();
            encode(command);
            reads = 0;
            ColdRecords.Request(fixture.Group, command.Span);
            return reads;
        }
    }

    [Fact]
    public void A_store_is_cold_from_a_miss_until_it_has_requested_the_blocks_of_many_records()
    {
        using var fixture = Filled();
        Assert.True(fixture.Group.MustReadDisk(Keyspace.User, Key(1), out var record));
        Assert.False(fixture.Group.IsCold);
        Assert.False(fixture.Group.TryReadCached(record.Address, null, out _));
        List<(long Offset, int Length)> ranges = [];
        fixture.Disk.OnRequest = (offset, length) => ranges.Add((offset, length));
        for (var key = 0; key < 1_024; key++)
        {
            Assert.True(fixture.Group.IsCold);
            fixture.Group.RequestFromDisk(Keyspace.User, Key(key % 40));
        }

        Assert.False(fixture.Group.IsCold);
        // One record lies in two blocks, each with its checksum.
        Assert.Equal([(0, 4_100), (0, 8_200), (4_100, 4_100)], ranges.Distinct());
    }

    [Fact]
    public void Requests_do_not_wait_for_a_disk_that_hangs_and_their_number_is_limited()
    {
        using var answers = new ManualResetEventSlim();
        using var fixture = Filled();
        fixture.Checkpoint();
        fixture.Options = Small with { IsSynchronous = false };
        fixture.Restart();
        var (caller, offsets) = (Environment.CurrentManagedThreadId, new ConcurrentQueue<long>());
        fixture.Disk.OnRequest = (offset, _) =>
        {
            Assert.NotEqual(caller, Environment.CurrentManagedThreadId);
            answers.Wait();
            offsets.Enqueue(offset);
        };
        for (var i = 0; i < 2 * ColdRequests.MaxWaiting; i++)
            fixture.Group.RequestFromDisk(Keyspace.User, Key(1));
        answers.Set();
        Harness.Wait.Until(() => offsets.Count >= ColdRequests.MaxWaiting);
        // Requests keep their order, so this one is the last.
        fixture.Group.RequestFromDisk(Keyspace.User, Key(100));
        Harness.Wait.Until(() => offsets.Any(offset => offset > 0));
        Assert.InRange(offsets.Count(offset => offset == 0), ColdRequests.MaxWaiting, ColdRequests.MaxWaiting + 1);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void Each_record_is_requested_once_and_well_before_its_entry(bool isCold)
    {
        using var node = new ShardFixture();
        node.Run(700);
        var state = (Harness.Store.InterposedState)node.Replica.Machine.State;
        List<(int Key, long Applied)> requests = [];
        state.OnRequest = !isCold ? null : key => requests.Add((int.Parse(key.AsSpan(4), provider: null), state.Count(Keyspace.User)));
        node.DiskHangs = true;
        foreach (var key in Enumerable.Range(0, 600))
            node.Ask(into => IncrementCommand.Encode(into, Key(key), 1));
        node.Run(5);
        node.DiskAnswers();
        node.Run(100);
        Assert.Equal(600, state.Count(Keyspace.User));
        Assert.Equal(Enumerable.Range(0, isCold ? 600 : 0), requests.Select(request => request.Key));
        Assert.All(requests, request => Assert.InRange(request.Key - request.Applied, 0, 256));
        Assert.Equal(isCold, requests.Count(request => request.Key - request.Applied >= 16) > 400);
    }

    private static StoreFixture Filled()
    {
        var fixture = new StoreFixture();
        for (var key = 0; key < 1_000; key++)
            fixture.Put(key, new byte[100]);
        return fixture;
    }
}
