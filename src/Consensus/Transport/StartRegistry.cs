using System.Buffers.Binary;
using System.Runtime.InteropServices;
using RaftKv.Engine.Io;

namespace RaftKv.Consensus.Transport;

/// <summary>
/// Starts of this node, and the latest start of each peer, in a file of the data directory. Each start has a random
/// number. With it, peers recognize a process that uses a copy of the directory, and a directory that was restored
/// from an older copy: it lacks a start that a peer remembers. Thread-safe.
/// File <c>starts</c>, replaced at each start of the node and at each new start of a peer, little-endian:
///     magic             8 bytes, RAFTKVST
///     format version    4 bytes, 1
///     starts so far     8 bytes
///     latest starts     count (4, at most 500)
///     peers             count (4)
///     latest starts     their random numbers, the oldest first (8 each)
///     peers             by ascending number: number (8), counter (8) and random number (8) of the latest start
///                       (with 2^32 added to the number: the start of this node that it has outlived at that peer;
///                       2^32 alone: a start of this lone founder that has not ended its wait for claims)
///     checksum          4 bytes, CRC-32C of everything before
/// Invariant: a start is in the file before a peer hears of it. With a full disk the node continues under its latest
/// start (StartRegistryTests).
/// Invariant: nothing is written after <see cref="Dispose"/>, because another process may use the directory
/// (StartRegistryTests).
/// </summary>
public sealed class StartRegistry : IDisposable
{
    /// <summary>Format of the file <c>starts</c>. Version 0.1.0 ignores the file.</summary>
    public static readonly FileFormat Format = new("starts", "RAFTKVST", oldest: 1, newest: 1);

    private const int HeadBytes = 28;
    private const int PeerBytes = 24;

    /// <summary>Maximum number of stored starts. An older start is assumed to belong to this directory.</summary>
    private const int MaxStarts = 500;
    private const int MaxPeers = 10_000;

    /// <summary>Added to the number of a peer for its entry of <see cref="TryOutlive"/>. No node has such a number.</summary>
    private const ulong Outlived = 1UL << 32;

    /// <summary>Number of the entry of <see cref="BeginAwaitingClaims"/>. No peer has the number 0.</summary>
    private const ulong Claimed = Outlived;

    private readonly IFileSystem _files;
    private readonly string _path;
    private readonly Lock _gate = new();
    private readonly Lock _writing = new();
    private readonly List<ulong> _starts;
    private readonly SortedDictionary<ulong, NodeStart> _peers;
    private ulong _counter;
    private bool _isDirty;
    private bool _isClosed;

    private StartRegistry(IFileSystem files, string path, ulong counter, List<ulong> starts, SortedDictionary<ulong, NodeStart> peers) =>
        (_files, _path, _counter, _starts, _peers) = (files, path, counter, starts, peers);

    /// <summary>
    /// Current start; the default value if the disk had no room for the first one. Peers then hear of no start.
    /// </summary>
    public NodeStart Current => _starts.Count == 0 ? default : new NodeStart(_counter, _starts[^1]);

    /// <summary>Returns true if this process has been part of a cluster with a leader.</summary>
    public Func<bool> HasServed { get; set; } = static () => false;

    /// <summary>True from <see cref="BeginAwaitingClaims"/> until <see cref="EndAwaitingClaims"/>, through any starts.</summary>
    public bool AwaitsClaims => StartOf(Claimed) != default;

    /// <summary>Loads the file, if it exists, and adds a start.</summary>
    /// <param name="number">Random number of the start, not 0.</param>
    /// <exception cref="InvalidDataException">The file is damaged.</exception>
    /// <exception cref="UnsupportedFormatException">The file was written by a later version.</exception>
    /// <exception cref="IOException">The disk failed.</exception>
    public static StartRegistry Begin(IFileSystem files, string path, ulong number)
    {
        var content = AtomicFile.ReadDurable(files, path, HeadBytes + (MaxStarts * sizeof(ulong)) + (MaxPeers * PeerBytes) + sizeof(uint));
        var registry = content is null ? new StartRegistry(files, path, 0, [], []) : Decode(files, path, content);
        registry.Begin(number);
        return registry;
    }

    /// <summary>
    /// True if a start belongs to this directory. False shows that another process used this node's identity with a
    /// copy of the directory.
    /// </summary>
    public bool IsKnown(NodeStart start)
    {
        var age = _counter - start.Counter;
        return start.Counter <= _counter && (age >= (ulong)_starts.Count || _starts[^((int)age + 1)] == start.Number);
    }

    /// <summary>
    /// Decides about a start of this node that a peer remembers and the directory lacks. Returns true if the cluster has gone on without that
    /// start, as it does when most directories were put back. The answer is stored, so that the peer cannot prevent the next start either.
    /// </summary>
    public bool TryOutlive(ulong peer, NodeStart remembered)
    {
        if (HasServed() && Remember(Outlived + peer, remembered))
            Save();
        return StartOf(Outlived + peer) == remembered;
    }

    /// <summary>Stores that this lone founder waits for the claims of an earlier cluster.</summary>
    public void BeginAwaitingClaims()
    {
        if (Remember(Claimed, Current))
            Save();
    }

    /// <summary>Stores that the wait has ended without a claim.</summary>
    public void EndAwaitingClaims()
    {
        lock (_gate)
            _isDirty |= _peers.Remove(Claimed);
        Save();
    }

    /// <summary>Returns the latest start of a peer; the default value if there is none.</summary>
    public NodeStart StartOf(ulong peer)
    {
        lock (_gate)
            return _peers.GetValueOrDefault(peer);
    }

    /// <summary>Stores the start of a peer in memory. Returns true if it is new: <see cref="Save"/> then writes it.</summary>
    public bool Remember(ulong peer, NodeStart start)
    {
        lock (_gate)
        {
            if (start == default || _peers.GetValueOrDefault(peer) == start)
                return false;
            _peers[peer] = start;
            return _isDirty = true;
        }
    }

    /// <summary>
    /// Writes the peers' starts. After a failure they are written with the next change. Until then a restart of this
    /// node forgets them.
    /// </summary>
    public void Save()
    {
        lock (_writing)
        {
            byte[] content;
            lock (_gate)
            {
                if (!_isDirty || _isClosed)
                    return;
                _isDirty = false;
                content = Encode();
            }

            try
            {
                AtomicFile.Replace(_files, _path, content);
            }
            catch (IOException)
            {
                lock (_gate)
                    _isDirty = true;
            }
        }
    }

    /// <summary>Waits for a pending write and prevents later ones.</summary>
    public void Dispose()
    {
        lock (_writing)
        {
            lock (_gate)
                _isClosed = true;
        }
    }

    private void Begin(ulong number)
    {
        _starts.Add(number);
        _counter++;
        try
        {
            AtomicFile.Replace(_files, _path, Encode());
        }
        catch (DiskFullException)
        {
            // A full disk must not prevent a start. But a start that is not in the file must not be announced: the
            // next one would look like that of a copy.
            _starts.RemoveAt(_starts.Count - 1);
            _counter--;
        }

        if (_starts.Count > MaxStarts)
            _starts.RemoveRange(0, _starts.Count - MaxStarts);
    }

    private byte[] Encode()
    {
        var starts = CollectionsMarshal.AsSpan(_starts)[Math.Max(0, _starts.Count - MaxStarts)..];
        var content = new byte[HeadBytes + (starts.Length * sizeof(ulong)) + (_peers.Count * PeerBytes) + sizeof(uint)];
        Format.Head(version: 1).CopyTo(content, 0);
        BinaryPrimitives.WriteUInt64LittleEndian(content.AsSpan(12), _counter);
        BinaryPrimitives.WriteUInt32LittleEndian(content.AsSpan(20), (uint)starts.Length);
        BinaryPrimitives.WriteUInt32LittleEndian(content.AsSpan(24), (uint)_peers.Count);
        var rest = content.AsSpan(HeadBytes);
        foreach (var start in starts)
            Append(ref rest, start);
        foreach (var (peer, start) in _peers)
        {
            Append(ref rest, peer);
            Append(ref rest, start.Counter);
            Append(ref rest, start.Number);
        }

        BinaryPrimitives.WriteUInt32LittleEndian(rest, Crc32C.Compute(content.AsSpan(0, content.Length - sizeof(uint))));
        return content;
    }

    private static StartRegistry Decode(IFileSystem files, string path, ReadOnlySpan<byte> content)
    {
        if (content.Length < HeadBytes + sizeof(uint) || !Format.IsWhole(content))
            throw new InvalidDataException($"{path} is damaged: it is not a list of starts that this node wrote");
        Format.ReadVersion(path, content);
        uint starts = BinaryPrimitives.ReadUInt32LittleEndian(content[20..]), peers = BinaryPrimitives.ReadUInt32LittleEndian(content[24..]);
        if (content.Length != HeadBytes + (starts * (long)sizeof(ulong)) + (peers * (long)PeerBytes) + sizeof(uint))
            throw new InvalidDataException($"{path} is damaged: its length, {content.Length} bytes, does not fit its content");
        var rest = content[HeadBytes..];
        var own = new List<ulong>();
        for (; starts > 0; starts--)
            own.Add(Take(ref rest));
        var known = new SortedDictionary<ulong, NodeStart>();
        for (; peers > 0; peers--)
            known[Take(ref rest)] = new NodeStart(Take(ref rest), Take(ref rest));
        return new StartRegistry(files, path, BinaryPrimitives.ReadUInt64LittleEndian(content[12..]), own, known);
    }

    private static void Append(ref Span<byte> rest, ulong value)
    {
        BinaryPrimitives.WriteUInt64LittleEndian(rest, value);
        rest = rest[sizeof(ulong)..];
    }

    private static ulong Take(ref ReadOnlySpan<byte> rest)
    {
        var value = BinaryPrimitives.ReadUInt64LittleEndian(rest);
        rest = rest[sizeof(ulong)..];
        return value;
    }
}
