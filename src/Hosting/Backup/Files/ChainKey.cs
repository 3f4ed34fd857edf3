using System.Buffers.Binary;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Hosting.Backup;

/// <summary>A key whose bytes sort like the records of a backup: partition (4, big-endian), section (1), and the record's key.</summary>
internal sealed class ChainKey : IDisposable
{
    private readonly PooledBuffer _bytes = new();

    public ReadOnlySpan<byte> Span => _bytes.Span;

    public static uint PartitionOf(ReadOnlySpan<byte> key) => BinaryPrimitives.ReadUInt32BigEndian(key);

    public static ChainSection SectionOf(ReadOnlySpan<byte> key) => (ChainSection)key[sizeof(uint)];

    public static ReadOnlySpan<byte> RecordKeyOf(ReadOnlySpan<byte> key) => key[(sizeof(uint) + 1)..];

    public ReadOnlySpan<byte> Set(uint partition, scoped in TransferredRecords record)
    {
        Set(partition, record.IsElement ? ChainSection.Elements : ChainSection.Keys);
        _bytes.Write(record.Key);
        return Span;
    }

    public ReadOnlySpan<byte> Set(uint partition, ChainSection section)
    {
        _bytes.SetLength(sizeof(uint) + 1);
        BinaryPrimitives.WriteUInt32BigEndian(_bytes.WritableSpan, partition);
        _bytes.WritableSpan[^1] = (byte)section;
        return Span;
    }

    public void Dispose() => _bytes.Dispose();
}

/// <summary>The sorted entries of a partition, in their order. Only a verification has the first two.</summary>
internal enum ChainSection : byte
{
    /// <summary>The state of the partition at the moment of each file.</summary>
    Descriptions,

    /// <summary>The increments that have all records of the partition.</summary>
    Replacements,

    Keys,

    Elements,
}
