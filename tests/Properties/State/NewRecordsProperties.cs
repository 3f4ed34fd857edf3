using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Locks;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Commands.Watches;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Partitions;
using RaftKv.Engine.Store;
using RaftKv.Engine.Store.Faster;
using RaftKv.Engine.Store.HybridLog;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.State;
using RaftKv.Tests.Harness.Store;
using Xunit;

namespace RaftKv.Tests.Properties.State;

/// <summary>Compares a machine that adds new keys together, in a FASTER store, with one that writes each key alone.</summary>
public class NewRecordsProperties
{
    private static readonly FasterStoreOptions Small = new()
    {
        PageBytes = 32 << 10,
        MemoryBytes = 128 << 10,
        SegmentBytes = 64 << 10,
        IndexBytes = 4 << 10,
        CompactionFloor = 64 << 10,
        IsSynchronous = true,
    };

    [SeededProperty(10)]
    public void Ascending_puts_have_the_effects_of_single_ones(Seed seed)
    {
        var random = new SeededRandom(seed);
        using var store = FasterStateStore.Open(new SimulatedFileSystem(), "/store", Small);
        store.DirectoryLevel = () => FeatureLevel.Current;
        store.ReclaimSpace();
        using var quick = new CommandDriver(interpose: _ => store.Open(1));
        using var single = new CommandDriver(interpose: state => new StateWithoutGaps(state));
        using var command = new PooledBuffer();
        Apply(into => SetFeatureLevelCommand.Encode(into, FeatureLevel.Current));
        quick.Partition = single.Partition = 7;
        Apply(into => SetPartitionCommand.Encode(into, default));
        var (searches, puts) = (store.Steps.Reads, 0);
        for (var entry = 0; entry < 120; entry++)
        {
            quick.Time = single.Time += random.Below(20);
            if (entry == 30)
                Assert.InRange(store.Steps.Reads - searches, 0, puts * 3 / 4);
            if (entry >= 30 && random.Chance(300))
                Restrict();
            command.Clear();
            puts += EncodeBatch(random, command);
            var before = quick.Index;
            Apply(into => into.Write(command.Span));
            Assert.Equal(single.Query(Watch), quick.Query(Watch));
            Assert.True(entry % 10 != 9 || single.Hash() == quick.Hash(), $"the records differ after batch {entry}");

            void Watch(PooledBuffer into) => WatchCommand.Encode(into, before, 1 << 20, isWhole: false, []);
        }

        void Restrict()
        {
            var users = new Space(7, Keyspace.User);
            var quota = random.Below(5) switch
            {
                0 => new PartitionQuota(MaxBytes: quick.State.DataBytes(users) + random.Between(1, 9000), MaxKeys: 0),
                1 => new PartitionQuota(MaxBytes: 0, MaxKeys: quick.State.Count(users) + random.Between(1, 150)),
                2 => new PartitionQuota(0, 0, MaxValueBytes: random.Between(50, 1000)),
                _ => default,
            };
            var isGuarded = random.Chance(200);
            Apply(into => SetPartitionCommand.Encode(into, quota));
            Apply(into => SetGuardCommand.Encode(into, "key 1"u8, "lock"u8, isGuarded));
        }

        void Apply(Action<PooledBuffer> encode)
        {
            Assert.Equal(single.Apply(encode), quick.Apply(encode));
            Assert.Equal(
                (single.Machine.PresentState, single.Machine.TouchedBytes, single.Machine.Accesses),
                (quick.Machine.PresentState, quick.Machine.TouchedBytes, quick.Machine.Accesses));
        }
    }

    [Fact]
    public void Ascending_puts_reach_the_memory_ceiling_at_the_same_key_as_single_ones()
    {
        using var quick = new CommandDriver();
        using var single = new CommandDriver(interpose: state => new StateWithoutGaps(state));
        using var part = new PooledBuffer();
        var outcomes = new[] { quick, single }.Select(driver =>
        {
            driver.Apply(into => SetFeatureLevelCommand.Encode(into, FeatureLevel.Current));
            driver.Apply(into => SetMemoryCeilingCommand.Encode(into, Engine.State.Execution.MemoryCeiling.Lowest));
            var result = driver.Apply(into =>
            {
                var batch = new BatchBuilder(into, allOrNothing: true);
                for (var i = 0; i < 8_000; i++)
                {
                    part.Clear();
                    PutCommand.Encode(part, System.Text.Encoding.UTF8.GetBytes($"key {i:D6}"), new byte[1_000]);
                    batch.Add(part.Span);
                }
            });
            Assert.Equal(((byte)ResultStatus.LimitExceeded, 0), (result[0], driver.State.Count(Keyspace.User)));
            return (driver.Machine.PresentState, driver.Machine.TouchedBytes, driver.Machine.Accesses);
        }).ToList();
        Assert.Equal(outcomes[1], outcomes[0]);
    }

    /// <summary>Encodes mostly plain puts of ascending keys, and returns the number of commands.</summary>
    private static int EncodeBatch(SeededRandom random, PooledBuffer into)
    {
        using var part = new PooledBuffer();
        var batch = new BatchBuilder(into, allOrNothing: random.Chance(700));
        var (number, stride, canFail) = (random.Below(400_000), random.Chance(200) ? 40 : 1, random.Chance(200));
        for (var left = random.Between(1, 200); left > 0; left--)
        {
            number += random.Chance(20) ? -random.Below(5) : stride;
            var key = System.Text.Encoding.UTF8.GetBytes($"key {number:D6}{new string('k', random.Chance(20) ? random.Below(900) : 0)}");
            var value = new byte[random.Chance(20) ? random.Below(3000) : random.Below(60)];
            random.Fill(value);
            part.Clear();
            if (random.Chance(10))
                DeleteCommand.Encode(part, key);
            else if (random.Chance(20))
                PutCommand.Encode(part, key, value, canFail ? PutCondition.IfPresent : PutCondition.None, returnOld: true);
            else
                PutCommand.Encode(part, key, value, expiry: random.Chance(10) ? Expiry.At(1_500) : default);
            batch.Add(part.Span);
        }

        return batch.CommandCount;
    }

    /// <summary>Claims that each searched user key is stored, so that no key counts as new in advance.</summary>
    private sealed class StateWithoutGaps(IGroupState state) : InterposedState(state), IGroupState
    {
        bool IGroupState.TryGetNextKey(Space space, ReadOnlySpan<byte> from, bool exclusive, PooledBuffer key)
        {
            if (space.Keyspace != Keyspace.User)
                return TryGetNextKey(space, from, exclusive, key);
            key.Clear();
            key.Write(from);
            return true;
        }
    }
}
