using System.Buffers.Binary;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.Io;

namespace RaftKv.Engine.Store.Snapshots;

/// <summary>Decodes a snapshot and passes its records to the subclass.</summary>
/// <remarks>
/// Invariant: records are used only after the checksum of their frame was verified, and the state is replaced only
/// after the last frame (StoreFuzzTests).
/// </remarks>
/// <param name="versions">The format versions to accept.</param>
internal abstract class SnapshotDecoder(SnapshotVersions versions) : ISnapshotWriter
{
    private readonly PooledBuffer _lastKey = new();
    private Space _lastSpace;
    private AppliedPosition _position;
    private int _version;
    private uint _ordinal;
    private long _records;
    private bool _ended;
    private bool _completed;

    public void Write(ReadOnlySpan<byte> chunk)
    {
        while (!chunk.IsEmpty)
        {
            Check(!_ended, "bytes follow the last frame");
            Check(chunk.Length >= SnapshotFormat.FrameHeader + SnapshotFormat.BodyHeader, "a frame's header is cut");
            var length = BinaryPrimitives.ReadInt32LittleEndian(chunk);
            Check(length >= SnapshotFormat.BodyHeader && length <= chunk.Length - SnapshotFormat.FrameHeader, "a frame is cut");
            var body = chunk.Slice(SnapshotFormat.FrameHeader, length);
            Check(BinaryPrimitives.ReadUInt32LittleEndian(chunk[4..]) == Crc32C.Compute(body), "a frame's checksum does not match");
            WriteFrame(body);
            chunk = chunk[(SnapshotFormat.FrameHeader + length)..];
        }
    }

    public abstract void DropOldState();

    public void Complete(AppliedPosition position)
    {
        Check(_ended, "the last frame is missing");
        Check(position == _position, "the position is not the snapshot's");
        Invariant.That(!_completed, "a snapshot was completed twice");
        _completed = true;
        Install(position);
    }

    public void Dispose()
    {
        if (!_completed)
            Abandon();
        _completed = true;
        _lastKey.Dispose();
    }

    /// <summary>Adds a record. It is invisible until <see cref="Install"/>.</summary>
    protected abstract void Add(Space space, ReadOnlySpan<byte> key, RecordHeader header, ReadOnlySpan<byte> value);

    /// <summary>Replaces the group's state with the added records.</summary>
    protected abstract void Install(AppliedPosition position);

    /// <summary>Discards the added records.</summary>
    protected abstract void Abandon();

    private void WriteFrame(ReadOnlySpan<byte> body)
    {
        Check(BinaryPrimitives.ReadUInt32LittleEndian(body) == _ordinal++, "a frame is missing or repeated");
        var version = (body[4] >> SnapshotFormat.VersionShift) + 1;
        versions.Check(version);
        Check(_version == 0 || version == _version, "its frames have different versions");
        _version = version;
        var flags = body[4] & ((1 << SnapshotFormat.VersionShift) - 1);
        Check(flags is 0 or SnapshotFormat.LastFlag, "a frame has unknown flags");
        var last = flags == SnapshotFormat.LastFlag;
        var records = body[SnapshotFormat.BodyHeader..];
        Check(!last || records.Length >= SnapshotFormat.TrailerSize, "the trailer is cut");
        var trailer = last ? records[^SnapshotFormat.TrailerSize..] : default;
        records = records[..^trailer.Length];
        while (!records.IsEmpty)
            records = records[WriteRecord(records)..];
        if (!last)
            return;
        Check(BinaryPrimitives.ReadInt64LittleEndian(trailer) == _records, "records are missing");
        _position = new AppliedPosition(
            BinaryPrimitives.ReadUInt64LittleEndian(trailer[8..]),
            BinaryPrimitives.ReadUInt64LittleEndian(trailer[16..]),
            BinaryPrimitives.ReadInt64LittleEndian(trailer[24..]));
        _ended = true;
    }

    private int WriteRecord(ReadOnlySpan<byte> bytes)
    {
        Check(bytes.Length >= SnapshotFormat.RecordHeaderSize, "a record is cut");
        var space = new Space(BinaryPrimitives.ReadUInt32LittleEndian(bytes), (Keyspace)bytes[4]);
        Check(Enum.IsDefined(space.Keyspace), "a record has an unknown keyspace");
        var keyLength = BinaryPrimitives.ReadInt32LittleEndian(bytes[5..]);
        var valueLength = BinaryPrimitives.ReadInt32LittleEndian(bytes[9..]);
        Check((uint)keyLength <= SnapshotFormat.MaxPartLength && (uint)valueLength <= SnapshotFormat.MaxPartLength
            && keyLength + valueLength <= bytes.Length - SnapshotFormat.RecordHeaderSize, "a record is longer than its frame");
        var key = bytes.Slice(SnapshotFormat.RecordHeaderSize, keyLength);
        Check(
            _records == 0 || space.Order > _lastSpace.Order || (space == _lastSpace && key.SequenceCompareTo(_lastKey.Span) > 0),
            "records are out of order");
        _records++;
        _lastSpace = space;
        _lastKey.Clear();
        _lastKey.Write(key);
        Add(space, key, RecordHeader.Read(bytes[13..]), bytes.Slice(SnapshotFormat.RecordHeaderSize + keyLength, valueLength));
        return SnapshotFormat.RecordHeaderSize + keyLength + valueLength;
    }

    private static void Check(bool condition, string what)
    {
        if (!condition)
            throw new InvalidDataException($"not a snapshot: {what}");
    }
}
