using System.Numerics;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Partitions;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Machine;

/// <summary>
/// Answers a <see cref="ScanCommand"/> query with an <see cref="IRangeReader"/>, on any thread. The index alone decides the items and their
/// offsets, so the store copies each record once, into its place in the result.
/// </summary>
/// <remarks>Invariant: a page has the items that the command itself returns (<c>DirectScanTests</c>).</remarks>
internal ref struct DirectScan(ScanCommand scan, IRangeReader reader, PooledBuffer keys, PooledBuffer records)
{
    /// <summary>A longer page must wait for memory, which only the shard can do.</summary>
    private const int MaxPageBytes = 2 << 20;

    private const int KeysPerWork = 4;

    private readonly ScanCommand _scan = scan;
    private Range _cursor;
    private bool _hasMore;
    private uint _count;
    private int _itemBytes;
    private int _work;
    private long _readBytes;

    /// <summary>Writes the result of a query. False if the command itself must run; the result is undefined then.</summary>
    /// <param name="readBytes">Bytes that the command itself would read. They decide whether a scan may run as a log entry.</param>
    public static bool TryRun(
        StateMachine machine, Partition partition, ReadOnlySpan<byte> command, PooledBuffer result, int maxWork, out long readBytes)
    {
        readBytes = 0;
        if (CommandEnvelope.Level(command) > FeatureLevel.Current || CommandEnvelope.Tenure(command) != 0)
            return false;
        if (CommandEnvelope.Kind(command) == CommandKind.CountRange)
            return DirectCount.TryRun(machine, partition, command, result);
        if (!ScanCommand.TryRead(command[CommandEnvelope.Size..], out var query) || query.Locks
            || Math.Max(Math.Max(query.From.Length, query.Prefix.Length), query.End.Length) > CommandLimits.KeyCeiling)
            return false;
        var space = new Space(partition.Number, Keyspace.User);
        if (machine.State.TryOpenRange(space, query.Start, query.IsStartExclusive, query.IsReverse) is not { } range)
            return false;
        using var listedKeys = new PooledBuffer();
        using var listedRecords = new PooledBuffer();
        try
        {
            listedKeys.GetSpan(4 << 10);
            listedRecords.GetSpan(4 << 10);
            var page = new DirectScan(query, range, listedKeys, listedRecords);
            // The time is read while the range is open, so it belongs to these versions of the records.
            var isListed = page.TryList(machine.Time, machine.Level, maxWork);
            readBytes = page._readBytes;
            return isListed && page.TryWrite(machine.Applied.Index + partition.Offset, result, maxWork);
        }
        catch (OutOfMemoryException)
        {
            // The command reports the shortage if it lasts.
            return false;
        }
    }

    /// <summary>Returns the encoded size of a length.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static int SizeOf(int length) => 1 + (BitOperations.Log2((uint)length) / 7);

    /// <summary>Selects the items. Until the page is written, <see cref="RecordCopy.HeaderAt"/> is the offset of an item's key in the list.</summary>
    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    private bool TryList(long time, int level, int maxWork)
    {
        for (int visited = 0, start = 0; reader.TryListNext(keys, out var record) && _scan.Contains(keys.Span[start..]); start = keys.Length)
        {
            _hasMore = _scan.IsFull(_count, _itemBytes, visited++, _readBytes, _scan.NamesOnly);
            if (_hasMore)
                break;
            _cursor = start..keys.Length;
            var (listed, keyLength) = (record.Listed, keys.Length - start);
            if (!listed.IsLock || (_scan.KeysOnly && !_scan.NamesOnly))
                _readBytes += keyLength + (_scan.KeysOnly ? 0 : record.ValueLength);
            if (!listed.IsLock && !listed.IsExpiredAt(time))
            {
                if (listed.Kind != ValueKind.Bytes && !(listed.Kind.HasElements() && listed.Kind.AllowsKeyCommands(level)))
                    return false;
                var valueLength = _scan.KeysOnly || listed.Kind != ValueKind.Bytes ? 0 : record.ValueLength;
                MemoryMarshal.Write(records.GetSpan(Unsafe.SizeOf<RecordCopy>()), new RecordCopy(record.Address, keyLength, valueLength, start, 0));
                records.Advance(Unsafe.SizeOf<RecordCopy>());
                _itemBytes += SizeOf(keyLength) + keyLength + RecordHeader.Size + (_scan.KeysOnly ? 0 : SizeOf(valueLength) + valueLength);
                _count++;
            }

            var bytes = Math.Max(_itemBytes, keys.Length);
            _work = (visited / KeysPerWork) + (bytes / StateMachine.BytesPerWork);
            if (_work > maxWork || bytes > MaxPageBytes)
                return false;
        }

        return true;
    }

    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    private readonly bool TryWrite(ulong revision, PooledBuffer result, int maxWork)
    {
        result.Clear();
        result.WriteByte((byte)ResultStatus.Ok);
        result.WriteUInt64(revision);
        result.WriteByte(_scan.PageFlags(_hasMore));
        result.WriteUInt32(_count);
        result.WriteBytes(_hasMore ? keys.Span[_cursor] : []);
        // The encoder of a length asks for more room than it uses.
        var items = result.GetSpan(_itemBytes + sizeof(long))[.._itemBytes];
        if (_scan.NamesOnly)
            items.Clear();
        var copies = MemoryMarshal.Cast<byte, RecordCopy>(records.WritableSpan);
        foreach (ref var copy in copies)
        {
            result.WriteLength(copy.KeyLength);
            result.Write(keys.Span.Slice(copy.HeaderAt, copy.KeyLength));
            var headerAt = result.Length;
            result.Advance(RecordHeader.Size);
            if (!_scan.KeysOnly)
                result.WriteLength(copy.ValueLength);
            copy = copy with { HeaderAt = headerAt, ValueAt = result.Length };
            result.Advance(copy.ValueLength);
        }

        return reader.TryCopy(_scan.NamesOnly ? [] : copies, result.WritableSpan, maxWork - _work);
    }
}
