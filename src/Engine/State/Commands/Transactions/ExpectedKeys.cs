using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Engine.State.Commands.Transactions;

/// <summary>Collects the keys of a <see cref="RangeRequireCommand"/>, in ascending order.</summary>
public sealed class ExpectedKeys : IDisposable
{
    private readonly PooledBuffer _keys = new();
    private readonly PooledBuffer _revisions = new();

    /// <summary>Adds a key. With revision 0 it only has to exist.</summary>
    public void Add(ReadOnlySpan<byte> key, ulong revision)
    {
        _keys.WriteBytes(key);
        _revisions.WriteUInt64(revision);
    }

    public void Dispose()
    {
        _keys.Dispose();
        _revisions.Dispose();
    }

    internal void Write(PooledBuffer into)
    {
        into.WriteBytes(_keys.Span);
        into.Write(_revisions.Span);
    }
}
