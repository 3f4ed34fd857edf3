using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;
using RaftKv.Engine.Store;
using RaftKv.Engine.Store.Faster;
using RaftKv.Tests.Harness.Io;
using Xunit;

namespace RaftKv.Tests.Unit.Store;

/// <summary>Entries are applied on the shard's thread. The index of the real store knows all that a removal needs.</summary>
public sealed class ColdKeyRemovalTests
{
    private const int Keys = 1_500, Cold = 100;

    [Fact]
    public void Keys_with_an_expiry_are_removed_and_overwritten_without_a_read_from_disk()
    {
        var files = new InterposedFileSystem(new SimulatedFileSystem());
        // Compaction would read, too.
        using var store = FasterStateStore.Open(files, "/store", StoreFixture.Small with { CompactionFloor = 1 << 30 });
        using var machine = new StateMachine(store.Open(1));
        for (var i = 0; i < Keys; i++)
            Apply(into => PutCommand.Encode(into, StoreFixture.Key(i), StoreFixture.Value(i, 100), expiry: Expiry.After(60_000)));
        Assert.False(machine.State.IsInMemory(Keyspace.User, StoreFixture.Key(2 * Cold)));

        var reads = 0;
        files.BeforeRead = _ => reads++;
        for (var i = 0; i < Cold; i++)
        {
            Apply(into => DeleteCommand.Encode(into, StoreFixture.Key(i)));
            Apply(into => PutCommand.Encode(into, StoreFixture.Key(Cold + i), "new"u8));
        }

        Assert.Equal((0, Keys - Cold), (reads, (int)machine.State.Count(Keyspace.User)));

        void Apply(Action<PooledBuffer> encode)
        {
            using var command = new PooledBuffer();
            using var result = new PooledBuffer();
            encode(command);
            machine.Apply(new AppliedPosition(machine.Applied.Index + 1, 1, 0), 1_000, command.Span, result);
        }
    }
}
