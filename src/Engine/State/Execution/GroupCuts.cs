using System.Buffers.Binary;
using System.Collections.Concurrent;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Partitions;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Execution;

/// <summary>
/// Cuts of the group. A cut is identified by the log index of its <see cref="CommandKind.Cut"/> entry.
/// The group's own record <c>cuts</c> lists those after which no entry has changed data: log indexes (8 each).
/// The frozen states belong to this replica only. The applying thread opens and closes them; any thread can find and read them.
/// </summary>
/// <remarks>
/// Invariant: a cut can be resumed only if no later entry has changed keys of clients or transactions (<c>CutCommandTests</c>).
/// </remarks>
public sealed class GroupCuts
{
    /// <summary>Feature level from which a cut has the record of its <see cref="StateHash"/>, and its readers name that hash.</summary>
    public const int HashLevel = 5;

    /// <summary>Maximum number of cuts that can be resumed. More are only possible if coordinators fail.</summary>
    private const int MaxToResume = 16;

    /// <summary>Maximum number of ended cuts whose reason, or whose keys, the replica remembers.</summary>
    private const int MaxRemembered = 8;

    private readonly CommandContext _context;
    private readonly IGroupState _state;
    private readonly PartitionTable _partitions;
    private readonly List<ulong> _toResume = [];
    private readonly ConcurrentDictionary<ulong, OpenCut> _open = new();

    // Replaced as a whole, the oldest first.
    private volatile IReadOnlyList<(ulong Index, CutEnd Reason)> _ended = [];
    private volatile IReadOnlyList<KeptCut> _kept = [];

    internal GroupCuts(CommandContext context, IGroupState state, PartitionTable partitions) =>
        (_context, _state, _partitions) = (context, state, partitions);

    /// <summary>Log indexes of the open cuts.</summary>
    public ICollection<ulong> Open => _open.Keys;

    /// <summary>Number of earlier cuts whose keys are kept.</summary>
    public int KeptCount => _kept.Count;

    /// <summary>True if a cut can be resumed.</summary>
    internal bool AnyToResume => _toResume.Count > 0;

    private static Space Space { get; } = new(0, Keyspace.System);

    private static ReadOnlySpan<byte> Key => "cuts"u8;

    /// <summary>Key of the group's own record with its state hash.</summary>
    public static ReadOnlySpan<byte> HashKey => StateHash.Key;

    /// <inheritdoc cref="StateHash.ValueOf"/>
    public static ulong ReadHash(ReadOnlySpan<byte> record) => StateHash.ValueOf(record);

    /// <summary>Opens the cut of the last applied entry on this replica.</summary>
    public void Begin()
    {
        _context.Prepared.Save();
        var hasHash = _context.GroupLevel.Value >= HashLevel;
        if (hasHash)
            _context.Hash.Save();
        _open[_state.Applied.Index] = new OpenCut(_state.Freeze(), _partitions.All, hasHash ? _context.Hash.Value : 0);
    }

    /// <summary>Ends a cut on this replica. Does nothing if it is not open.</summary>
    public void End(ulong index, CutEnd reason)
    {
        if (!_open.TryGetValue(index, out var cut))
            return;
        // First, because a reader that misses the cut asks for the reason.
        _ended = [.. _ended.TakeLast(MaxRemembered - 1), (index, reason)];
        _open.TryRemove(index, out _);
        cut.State.Dispose();
    }

    /// <summary>Keeps the keys of an open cut, so that a later cut can return the changes since this one.</summary>
    /// <param name="index">Log index of the open cut.</param>
    /// <param name="id">Number of the cut in the cluster.</param>
    public void Keep(ulong index, ulong id)
    {
        if (_open.TryGetValue(index, out var cut))
            _kept = [.. _kept.Where(k => k.Id != id).TakeLast(MaxRemembered - 1), new KeptCut(id, cut)];
    }

    /// <summary>Returns the memory that only the keys of earlier cuts need. Parts that several of them share count for each.</summary>
    public long MeasureKeptBytes() => _kept.Sum(k => k.Keys.MeasureUnsharedBytes());

    /// <summary>Forgets the keys of an earlier cut.</summary>
    /// <param name="id">Number of the cut in the cluster; 0 for the oldest one.</param>
    public void Forget(ulong id) => _kept = [.. id == 0 ? _kept.Skip(1) : _kept.Where(k => k.Id != id)];

    /// <summary>Ends all cuts and forgets the keys of earlier ones, because the replica leaves this node or has no sound state.</summary>
    public void EndAll()
    {
        foreach (var index in Open)
            End(index, CutEnd.Unknown);
        _kept = [];
    }

    internal OpenCut? Find(ulong index) => _open.GetValueOrDefault(index);

    internal KeptCut? FindKept(ulong id) => _kept.FirstOrDefault(k => k.Id == id);

    internal CutEnd ReasonOf(ulong index) => _ended.FirstOrDefault(e => e.Index == index).Reason;

    internal void Load()
    {
        _toResume.Clear();
        using var value = new PooledBuffer();
        if (!_state.Read(Space, Key, value, out _))
            return;
        for (var reader = new ByteReader(value.Span); reader.TryReadUInt64(out var index);)
            _toResume.Add(index);
    }

    /// <summary>Adds the cut of the current entry.</summary>
    internal void Add()
    {
        if (_toResume.Count == MaxToResume)
            _toResume.RemoveAt(0);
        _toResume.Add(_context.Index);
        Save();
    }

    /// <summary>Removes a cut. Returns false if an entry has changed data since.</summary>
    internal bool TryResume(ulong index)
    {
        if (!_toResume.Remove(index))
            return false;
        Save();
        return true;
    }

    /// <summary>The current entry may change data, so no earlier cut can be resumed.</summary>
    internal void Interrupt()
    {
        _toResume.Clear();
        Save();
    }

    private void Save()
    {
        if (_toResume.Count == 0)
        {
            _context.Records.Remove(Space, Key, _context.Index);
            return;
        }

        Span<byte> value = stackalloc byte[MaxToResume * sizeof(ulong)];
        for (var i = 0; i < _toResume.Count; i++)
            BinaryPrimitives.WriteUInt64LittleEndian(value[(i * sizeof(ulong))..], _toResume[i]);
        _context.Records.Write(Space, Key, new RecordHeader(_context.Index, 0), value[..(_toResume.Count * sizeof(ulong))]);
    }
}

/// <summary>The reason why a cut is not open on a replica. Part of results: numbers never change.</summary>
public enum CutEnd : byte
{
    /// <summary>The replica does not know the cut: it was closed, or the replica was restarted or replaced by a snapshot.</summary>
    Unknown = 0,

    /// <summary>The disk is nearly full, and an open cut keeps the store from reclaiming space.</summary>
    NoSpace = 1,

    /// <summary>The cut was not read for too long.</summary>
    Idle = 2,

    /// <summary>The node has no memory for the keys of the cut beside the present ones.</summary>
    NoMemory = 3,
}

/// <summary>A group's state at a cut.</summary>
/// <param name="Partitions">The partitions that the group served, had released or was receiving.</param>
/// <param name="Hash">This replica's <see cref="StateHash"/>; 0 below <see cref="GroupCuts.HashLevel"/>.</param>
internal sealed record OpenCut(IFrozenState State, IReadOnlyDictionary<uint, Partition> Partitions, ulong Hash);

/// <summary>The keys of an ended cut, and what is needed to find changes since then.</summary>
internal sealed class KeptCut(ulong id, OpenCut cut)
{
    // Keys and elements of transactions that were under way. Their later records have the revision of the vote, from before the cut.
    private readonly List<(Space Space, byte[] Key)> _prepared = ReadPrepared(cut.State);

    public ulong Id => id;

    public ulong Hash => cut.Hash;

    public IFrozenKeys Keys { get; } = cut.State.Keys;

    public ulong Index { get; } = cut.State.Position.Index;

    /// <summary>
    /// True if the kept keys show what has changed in a partition: the group has served it all the time. While a group imports a partition, it
    /// has some of its records only, and another group's records were read for the earlier cut.
    /// </summary>
    public bool Covers(OpenCut later, uint partition) =>
        later.Partitions.GetValueOrDefault(partition) is { IsServed: true } now
        && cut.Partitions.GetValueOrDefault(partition) is { IsServed: true } before
        && now.Offset == before.Offset && now.Transfer.Order == before.Transfer.Order;

    /// <summary>Last revision of a partition at the cut.</summary>
    public ulong RevisionOf(uint partition) => Index + cut.Partitions[partition].Offset;

    /// <summary>Keys that transactions under way were about to write, in order.</summary>
    public IEnumerable<byte[]> PreparedKeys(Space space) => _prepared.Where(p => p.Space == space).Select(p => p.Key);

    private static List<(Space Space, byte[] Key)> ReadPrepared(IFrozenState state)
    {
        var found = new SortedSet<(Space Space, byte[] Key)>(Comparer<(Space Space, byte[] Key)>.Create(static (a, b) =>
            a.Space != b.Space ? a.Space.Order.CompareTo(b.Space.Order) : a.Key.AsSpan().SequenceCompareTo(b.Key)));
        using var records = state.Read(new Space(0, Keyspace.Prepared));
        while (records?.MoveNext() is true)
        {
            if (PreparedTransactions.TryReadKey(records.Key, out var space, out var key))
                found.Add((space, key.ToArray()));
        }

        return [.. found];
    }
}
