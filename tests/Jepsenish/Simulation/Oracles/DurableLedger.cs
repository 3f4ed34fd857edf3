using System.Buffers.Binary;
using RaftKv.Engine.Encryption;
using RaftKv.Engine.Wal.Format;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.Scheduling;

namespace RaftKv.Tests.Jepsenish.Simulation.Oracles;

/// <summary>
/// Durable log of all groups on a machine's disk, read from the written bytes and valid after their file was synced. It belongs to the disk
/// and outlives processes. Unsynced writes of a killed process remain in the page cache and become durable with the next sync; the data of
/// a failed sync must be written again.
/// </summary>
/// <param name="open">Returns the cipher of a segment with this header, or null if the disk is too damaged; null if the log is not encrypted.</param>
/// <param name="readHeader">Reads the header of a segment from the disk.</param>
/// <param name="isDamaged">True if a fault has changed the disk.</param>
internal sealed class DurableLedger(Func<byte[], FileCipher?>? open, Func<string, byte[]> readHeader, Func<bool> isDamaged)
{
    private const uint FrameMagic = 0x464B_5652, EncryptedSegment = 2;

    private readonly Dictionary<uint, DurableGroup> _groups = [];
    private readonly List<(string Path, long Offset, byte[] Frame)> _unsynced = [];

    // Headers as the process has written them, by file. The disk may have put them elsewhere, or a crash may hide the write from the ledger.
    private readonly Dictionary<string, byte[]> _headers = [];

    // Cipher of the latest frame. Its segment's header may be damaged later, which the running process does not notice.
    private FileCipher? _cipher;
    private ulong _lastSequence;
    private bool _hasLostFrame;

    /// <summary>True if durable data exists that other nodes may rely on.</summary>
    public bool HasPromised => _groups.Values.Any(g => g.Term > 0);

    /// <summary>True if a fault has damaged the keys on the disk, so that the ledger could not read a frame of the running process.</summary>
    public bool IsUnreadable { get; private set; }

    /// <summary>Returns the durable log of a group.</summary>
    public DurableGroup Group(uint group)
    {
        if (!_groups.TryGetValue(group, out var known))
            _groups.Add(group, known = new DurableGroup());
        return known;
    }

    /// <summary>Handles bytes written to a file.</summary>
    public void OnWritten(string path, long offset, ReadOnlySpan<byte> data)
    {
        if (data.Length >= WalFrameHeader.Size && BinaryPrimitives.ReadUInt32LittleEndian(data) == FrameMagic)
        {
            // A restarted process writes the last frame again.
            _unsynced.RemoveAll(w => w.Path == path && w.Offset == offset);
            _unsynced.Add((path, offset, data.ToArray()));
        }
        else if (open is not null && data.StartsWith(WalSegmentHeader.Format.Head(EncryptedSegment)))
        {
            _headers[path] = data.ToArray();
        }
    }

    /// <summary>Handles a misdirected write, which is not reported to the node.</summary>
    public void OnMisdirected() => _hasLostFrame = true;

    /// <summary>
    /// Drops unsynced writes of a file, or of all files for null: the kernel wrongly considers them written, so no later sync makes them
    /// durable.
    /// </summary>
    public void OnForgotten(string? path) => _unsynced.RemoveAll(w => path is null || w.Path == path);

    /// <summary>Handles a synced file.</summary>
    public void OnSynced(string path)
    {
        for (var i = 0; i < _unsynced.Count; i++)
        {
            if (_unsynced[i].Path != path)
                continue;
            Apply(path, _unsynced[i].Frame);
            _unsynced.RemoveAt(i--);
        }
    }

    /// <summary>Handles a renamed file.</summary>
    public void OnRenamed(string from, string to)
    {
        for (var i = 0; i < _unsynced.Count; i++)
        {
            if (_unsynced[i].Path == from)
                _unsynced[i] = _unsynced[i] with { Path = to };
        }

        if (_headers.Remove(from, out var header))
            _headers[to] = header;
    }

    /// <summary>
    /// Handles a power cut: the current content of the disk is durable. A frame counts if it and all previous ones are complete, as in
    /// recovery.
    /// </summary>
    public void OnPowerCut(SimulatedFileSystem after)
    {
        foreach (var (path, offset, frame) in _unsynced)
        {
            if (!after.FileExists(path))
                break;
            var content = after.ReadAll(path);
            if (content.Length < offset + frame.Length || !content.AsSpan((int)offset, frame.Length).SequenceEqual(frame))
                break;
            Apply(path, frame);
        }

        _unsynced.Clear();
    }

    /// <summary>Applies a frame. A frame that is written again contains nothing new.</summary>
    private void Apply(string path, ReadOnlySpan<byte> frame)
    {
        var sequence = BinaryPrimitives.ReadUInt64LittleEndian(frame[8..]);
        if (sequence <= _lastSequence)
            return;
        _lastSequence = sequence;
        var body = Decrypt(path, frame, frame.Slice(WalFrameHeader.Size, BinaryPrimitives.ReadInt32LittleEndian(frame[32..])));
        while (!body.IsEmpty)
        {
            var record = WalRecord.Decode(body);
            if (record.Type == WalRecordType.Remove)
                _groups.Remove(record.Group);
            else
                Group(record.Group).Apply(record, _hasLostFrame, isDamaged());
            body = body[(int)record.Size..];
        }
    }

    /// <summary>Returns the records of a frame.</summary>
    private ReadOnlySpan<byte> Decrypt(string path, ReadOnlySpan<byte> frame, ReadOnlySpan<byte> body)
    {
        if (open is null)
            return body;
        var header = new WalFrameHeader(
            BinaryPrimitives.ReadUInt64LittleEndian(frame[8..]), BinaryPrimitives.ReadUInt64LittleEndian(frame[16..]),
            BinaryPrimitives.ReadUInt64LittleEndian(frame[24..]), body.Length, BinaryPrimitives.ReadInt32LittleEndian(frame[36..]), 0, 0);
        var records = new byte[body.Length - WalEncryptedBody.SealsIn(body.Length)];
        if (IsOpenedBy(_cipher, header, body, records) || IsOpenedBy(_cipher = open(readHeader(path)), header, body, records)
            || (_headers.TryGetValue(path, out var written) && IsOpenedBy(_cipher = open(written), header, body, records)))
            return records;
        if (!isDamaged())
            throw new SimulationViolationException($"a frame of {path} cannot be decrypted with the keys of its disk");
        _hasLostFrame = IsUnreadable = true;
        return default;
    }

    private static bool IsOpenedBy(FileCipher? cipher, in WalFrameHeader header, ReadOnlySpan<byte> body, byte[] records) =>
        cipher is not null && WalEncryptedBody.TryOpen(cipher, header, body, records);
}
