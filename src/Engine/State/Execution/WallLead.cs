using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Execution;

/// <summary>
/// The time by which the wall clocks are ahead of the log time, stored in the group's own record <c>wall-lead</c> (8 bytes). It is part of the
/// replicated state, so all replicas compute the same date for an entry. Used by the applying thread.
/// </summary>
internal sealed class WallLead
{
    public long Milliseconds { get; private set; }

    public static ReadOnlySpan<byte> Key => "wall-lead"u8;

    public void Load(IGroupState state)
    {
        using var value = new PooledBuffer();
        Milliseconds = state.Read(Keyspace.System, Key, value, out _) && new ByteReader(value.Span).TryReadInt64(out var lead) ? lead : 0;
    }

    public void Set(CommandContext context, long milliseconds)
    {
        using var value = new PooledBuffer();
        value.WriteInt64(milliseconds);
        context.Records.Write(Keyspace.System, Key, new RecordHeader(context.Index, 0), value.Span);
        Milliseconds = milliseconds;
    }
}
