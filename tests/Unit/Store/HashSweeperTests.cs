using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Store;
using RaftKv.Tests.Harness.Store;
using Xunit;

namespace RaftKv.Tests.Unit.Store;

/// <summary>Keys come and go in group 2, in a store that never compacts. Group 1 keeps its keys.</summary>
public sealed class HashSweeperTests : IDisposable
{
    private const int Kept = 1_000, Round = 100;

    private readonly StoreFixture _store = new(StoreFixture.Small with { CompactionFloor = 1 << 30, MaxIndexBytes = 0 }, level: 5);
    private int _next;

    public HashSweeperTests()
    {
        for (var key = 0; key < Kept; key++)
            Put(key);
    }

    public enum Removal
    {
        Tombstones,
        Range,
        Space,
    }

    public void Dispose() => _store.Dispose();

    [Theory]
    [InlineData(Removal.Tombstones)]
    [InlineData(Removal.Range)]
    [InlineData(Removal.Space)]
    public void Removed_keys_take_no_memory_and_stay_removed_also_after_a_start(Removal removal)
    {
        var limit = _store.Store.IndexBytes + (Kept * 16);
        for (var starts = 0; starts < 2; starts++)
        {
            Churn(150, removal);
            Check();
            _store.Checkpoint();
            _store.Restart();
            Check();
        }

        void Check()
        {
            Assert.InRange(_store.Store.IndexBytes, 0, limit);
            AssertKept();
            for (var key = 0; key < _next; key++)
                Assert.False(_store.Store.Open(2).TryGetHeader(Keyspace.User, Key(key), out _));
        }
    }

    /// <summary>Some of the new keys share an entry with an old one, whose tombstone is then the newest record of that entry.</summary>
    [Fact]
    public void A_start_keeps_the_tombstones_that_follow_a_live_key_in_its_chain()
    {
        const int Old = 12_000;
        for (var key = Kept; key < Old + 4_000; key++)
            Put(key);
        for (var key = 0; key < Old; key++)
            _store.Group.Remove(Keyspace.User, Key(key));
        _store.Complete();
        _store.Checkpoint();
        _store.Restart();
        for (var key = 0; key < Old + 4_000; key++)
            Assert.Equal(key >= Old, Has(key));
        EarlierVersion.AssertFindsSameRecords(_store.Store);
    }

    [Theory]
    [InlineData(Removal.Range, true)]
    [InlineData(Removal.Range, false)]
    [InlineData(Removal.Space, true)]
    [InlineData(Removal.Space, false)]
    public void An_undone_removal_finds_its_keys_in_each_phase_of_a_pass(Removal removal, bool runsInSlices)
    {
        var random = new SeededRandom(1);
        for (var i = 0; i < 25; i++)
        {
            using (runsInSlices ? _store.Group.OpenCommand() : null)
            {
                var undo = removal == Removal.Space ? _store.Group.Clear(Keyspace.User) : _store.Group.RemoveRange(Keyspace.User, 100, 800);
                Churn(random.Below(6), Removal.Space, completes: runsInSlices);
                undo();
            }

            _store.Complete();
            Churn(random.Below(4), Removal.Space);
        }

        AssertKept();
    }

    /// <summary>The pass waits for the first command. It marks the restored space only after the second one has removed the range.</summary>
    [Fact]
    public void A_pass_waits_for_a_later_command_that_removes_keys_of_a_restored_space()
    {
        RemoveAndUndo(() => _store.Group.Clear(Keyspace.User));
        RemoveAndUndo(() => _store.Group.RemoveRange(Keyspace.User, 100, 800));
        AssertKept();

        void RemoveAndUndo(Func<Action> remove)
        {
            using (_store.Group.OpenCommand())
            {
                var undo = remove();
                Churn(10, Removal.Space);
                undo();
            }

            _store.Complete();
        }
    }

    [Fact]
    public void A_backup_reads_records_from_disk_whose_entries_are_gone()
    {
        using var frozen = _store.Group.Freeze();
        _store.Group.Clear(Keyspace.User);
        Churn(30, Removal.Space);
        using var records = frozen.Read(Keyspace.User)!;
        for (var key = 0; key < Kept; key++)
        {
            using var value = new PooledBuffer();
            Assert.True(records.MoveNext());
            records.Read(value);
            Assert.Equal(records.Key.ToArray(), value.Span.ToArray());
        }
    }

    /// <summary>FASTER's hash gives numbered keys the same tag, so they would share a few entries.</summary>
    private static byte[] Key(int key) => StoreFixture.Value(key, 12);

    private bool Has(int key) => _store.Group.TryGetHeader(Keyspace.User, Key(key), out _);

    private void Put(int key)
    {
        _store.Group.Write(Keyspace.User, Key(key), new RecordHeader(1, 0), Key(key));
        _store.Complete();
    }

    private void AssertKept()
    {
        for (var key = 0; key < Kept; key++)
            Assert.True(Has(key));
        EarlierVersion.AssertFindsSameRecords(_store.Store);
    }

    private void Churn(int rounds, Removal removal, bool completes = true)
    {
        var group = _store.Store.Open(2);
        for (var round = 0; round < rounds; round++)
        {
            for (var i = 0; i < Round; i++)
                group.Write(Keyspace.User, Key(_next++), new RecordHeader(1, 0), [1]);
            // FASTER itself frees the entry of a mutable record.
            group.Freeze().Dispose();
            for (var i = 1; i <= Round && removal == Removal.Tombstones; i++)
                group.Remove(Keyspace.User, Key(_next - i));
            if (removal == Removal.Range)
                group.RemoveRange(Keyspace.User, 0, Round);
            if (removal == Removal.Space)
                group.Clear(Keyspace.User);
            if (completes)
                group.CompleteEntry(new AppliedPosition(group.Applied.Index + 1, 1, 0));
        }
    }
}
