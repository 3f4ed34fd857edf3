using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Execution;

/// <summary>
/// Feature level of a group (<see cref="FeatureLevel"/>), stored in the group's own record <c>feature-level</c> (4 bytes). A group without
/// this record has level 0.
/// The applying thread writes the level; any thread may read it.
/// </summary>
internal sealed class GroupLevel(CommandContext context, IGroupState state)
{
    private int _value;

    public int Value => Volatile.Read(ref _value);

    private static Space Space { get; } = new(0, Keyspace.System);

    private static ReadOnlySpan<byte> Key => FeatureLevel.RecordKey;

    /// <summary>Loads the level from the state.</summary>
    /// <exception cref="LaterFeatureLevelException">This program does not support the level.</exception>
    public void Load()
    {
        using var value = new PooledBuffer();
        var level = 0U;
        if (state.Read(Space, Key, value, out _))
        {
            var reader = new ByteReader(value.Span);
            Invariant.That(reader.TryReadUInt32(out level) && reader.AtEnd, $"group {state.Group}: the record of the feature level is damaged");
        }

        Volatile.Write(ref _value, Known(level));
    }

    /// <summary>Raises the level. A level that is not higher changes nothing.</summary>
    /// <exception cref="LaterFeatureLevelException">This program does not support the level.</exception>
    public void Raise(uint level)
    {
        if (Known(level) <= Value)
            return;
        using var value = new PooledBuffer();
        value.WriteUInt32(level);
        context.Records.Write(Space, Key, new RecordHeader(context.Index, 0), value.Span);
        Volatile.Write(ref _value, (int)level);
    }

    private int Known(uint level) => level <= FeatureLevel.Current ? (int)level : throw new LaterFeatureLevelException(state.Group, level);
}
