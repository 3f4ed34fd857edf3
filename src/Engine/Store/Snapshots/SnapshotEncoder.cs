using System.Buffers.Binary;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Io;

namespace RaftKv.Engine.Store.Snapshots;

/// <summary>Encodes the records of a subclass in the frames of <see cref="SnapshotFormat"/>.</summary>
/// <param name="version">Format version to write: <see cref="SnapshotVersions.VersionAt"/>.</param>
internal abstract class SnapshotEncoder(AppliedPosition position, int version) : ISnapshotReader
{
    private uint _ordinal;
    private long _records;
    private bool _ended;

    public AppliedPosition Position => position;

    public bool ReadChunk(PooledBuffer into, int maxBytes)
    {
        if (_ended)
            return false;
        BeginChunk();
        var start = into.Length;
        into.SetLength(start + SnapshotFormat.FrameHeader + SnapshotFormat.BodyHeader);
        var more = true;
        while (into.Length - start < maxBytes && (more = AppendNext(into)))
            _records++;
        if (!more)
            AppendTrailer(into);
        _ended = !more;
        Seal(into.WritableSpan[start..], last: !more);
        return true;
    }

    public abstract void Dispose();

    /// <summary>Called before the records of each chunk.</summary>
    protected virtual void BeginChunk()
    {
    }

    /// <summary>Appends the next record in order. False at the end.</summary>
    protected abstract bool AppendNext(PooledBuffer into);

    /// <summary>Appends a record's header. The caller then appends the key and the value, and calls <see cref="CompleteRecord"/>.</summary>
    /// <returns>Offset of the record.</returns>
    protected static int BeginRecord(PooledBuffer into, Space space)
    {
        var start = into.Length;
        into.SetLength(start + SnapshotFormat.RecordHeaderSize);
        var head = into.WritableSpan[start..];
        BinaryPrimitives.WriteUInt32LittleEndian(head, space.Partition);
        head[4] = (byte)space.Keyspace;
        return start;
    }

    /// <summary>Writes the header and the lengths after the key and the value were appended.</summary>
    protected static void CompleteRecord(PooledBuffer into, int start, int keyLength, RecordHeader header)
    {
        var head = into.WritableSpan[start..];
        BinaryPrimitives.WriteInt32LittleEndian(head[5..], keyLength);
        BinaryPrimitives.WriteInt32LittleEndian(head[9..], head.Length - SnapshotFormat.RecordHeaderSize - keyLength);
        header.Write(head[13..]);
    }

    private void AppendTrailer(PooledBuffer into)
    {
        var start = into.Length;
        into.SetLength(start + SnapshotFormat.TrailerSize);
        var trailer = into.WritableSpan[start..];
        BinaryPrimitives.WriteInt64LittleEndian(trailer, _records);
        BinaryPrimitives.WriteUInt64LittleEndian(trailer[8..], position.Index);
        BinaryPrimitives.WriteUInt64LittleEndian(trailer[16..], position.Term);
        BinaryPrimitives.WriteInt64LittleEndian(trailer[24..], position.Time);
    }

    private void Seal(Span<byte> frame, bool last)
    {
        var body = frame[SnapshotFormat.FrameHeader..];
        BinaryPrimitives.WriteUInt32LittleEndian(body, _ordinal++);
        body[4] = (byte)(((version - 1) << SnapshotFormat.VersionShift) | (last ? SnapshotFormat.LastFlag : 0));
        BinaryPrimitives.WriteInt32LittleEndian(frame, body.Length);
        BinaryPrimitives.WriteUInt32LittleEndian(frame[4..], Crc32C.Compute(body));
    }
}
