using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Store;
using RaftKv.Testing.Store;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Io;
using Xunit;
using static RaftKv.Tests.Unit.Store.StoreFixture;

namespace RaftKv.Tests.Unit.Store;

/// <summary>Reads and overwrites that bypass FASTER's sessions.</summary>
public sealed class ResidentRecordsTests
{
    // Few enough to stay among the recent keys.
    private const int Keys = 24;

    private static readonly Space Elements = new(0, Keyspace.Elements);

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    public void Recent_keys_follow_removals_rollbacks_evictions_and_compaction(ulong seed)
    {
        var random = new SeededRandom(seed);
        using var fixture = new StoreFixture(Small with { CompactionFloor = 512 << 10 });
        using var models = new MemoryStateStore();
        var model = models.Open(1);
        for (var entry = 1; entry <= 600; entry++)
        {
            var undo = new Stack<Action>();
            for (var changes = random.Between(1, 6); changes > 0; changes--)
            {
                var change = random.Next();
                undo.Push(Change(model, new SeededRandom(change)) + Change(fixture.Group, new SeededRandom(change)));
                AssertSame(model, fixture.Group);
            }

            for (var rollsBack = random.Chance(400); rollsBack && undo.TryPop(out var restore); AssertSame(model, fixture.Group))
                restore();
            fixture.Complete();
            // Garbage pushes the records out of the memory, and starts compaction.
            for (var garbage = random.Chance(100) ? random.Below(30) : 0; garbage > 0; garbage--)
                fixture.Put(0, new byte[5_000]);
            if (entry % 50 == 0)
                fixture.Checkpoint();
            if (entry % 200 == 0)
                fixture.Restart(seed);
            AssertSame(model, fixture.Group);
        }

        Assert.InRange(fixture.Store.LogBytes, 1, fixture.Store.TailAddress / 2);
    }

    [Fact]
    public async Task A_reader_on_another_thread_sees_no_part_of_an_overwrite()
    {
        using var fixture = new StoreFixture(Small with { IsSynchronous = false });
        var (group, key, value) = (fixture.Group, Key(0), new byte[4_000]);
        group.Write(Elements, key, default, value);
        var reader = Task.Factory.StartNew(Read, CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default);
        for (var revision = 1UL; !reader.IsCompleted; revision++)
        {
            Array.Fill(value, (byte)revision);
            group.Write(Elements, key, new RecordHeader(revision, 0), value);
        }

        await reader;
        Assert.NotEqual(0, fixture.Store.Resident.Overwrites);

        void Read()
        {
            using var read = new PooledBuffer();
            for (var (changes, last) = (0, 0UL); changes < 100; read.Clear())
            {
                Assert.True(group.Read(Elements, key, read, out var header));
                Assert.False(read.Span.ContainsAnyExcept((byte)header.Revision), "a torn record");
                (changes, last) = (changes + (header.Revision == last ? 0 : 1), header.Revision);
            }
        }
    }

    [Fact]
    public void An_overwrite_changes_neither_a_frozen_state_nor_a_running_checkpoint()
    {
        using var fixture = new StoreFixture();
        using var value = new PooledBuffer();
        fixture.Put(0, [1]);
        using (var frozen = fixture.Group.Freeze())
        using (var records = frozen.Read(Keyspace.User)!)
        {
            fixture.Put(0, [2]);
            Assert.True(records.MoveNext());
            records.Read(value);
            Assert.Equal([1], value.Span.ToArray());
        }

        fixture.Put(0, [3]);
        Assert.Equal(1, fixture.Store.Resident.Overwrites);
        Assert.True(fixture.Store.TryBeginCheckpoint());
        fixture.Put(0, [4]);
        Wait.Until(() => fixture.Store.PollCheckpoint() is not null);
        fixture.Restart();
        Assert.Equal([3], fixture.Get(0));
    }

    /// <summary>Makes a random change, and returns the action that undoes it.</summary>
    private static Action Change(IGroupState state, SeededRandom random)
    {
        if (random.Chance(10))
            return state.Clear(Elements);
        if (random.Chance(100) && (int)state.Count(Elements) is var count and > 0)
        {
            var first = random.Below(count);
            return state.RemoveRange(Elements, first, 1 + random.Below(count - first));
        }

        var key = Key(random.Below(Keys));
        using var copy = new PooledBuffer();
        var captured = state.CaptureRecord(Elements, key, copy);
        var copied = copy.Span.ToArray();
        Assert.Equal(captured.Existed, random.Chance(200)
            ? state.Remove(Elements, key)
            : !state.Write(Elements, key, new RecordHeader(random.Next() >> 8, 0), Value(random.Below(1_000), random.Chance(800) ? 8 : 20)));
        return () => state.RestoreRecord(Elements, key, captured, copied);
    }

    private static void AssertSame(IGroupState expected, IGroupState actual)
    {
        using var value = new PooledBuffer();
        Assert.Equal(expected.Count(Elements), actual.Count(Elements));
        for (var i = 0; i < Keys; i++, value.Clear())
        {
            var key = Key(i);
            var exists = expected.Read(Elements, key, value, out var header);
            Assert.True(actual.TryPeek(Elements, key, out var record)
                ? record.Exists == exists && record.Header == header && record.Value.SequenceEqual(value.Span)
                : actual.Read(Elements, key, value, out var read) == exists && read == header && !actual.IsInMemory(Elements, key));
        }
    }
}
