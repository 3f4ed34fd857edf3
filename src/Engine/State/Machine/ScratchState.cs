using System.Collections.Frozen;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Changes;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Previews;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Partitions;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Machine;

/// <summary>
/// Private copies of a few records, on which a script runs its commands without a shard. It predicts the same results as a
/// <see cref="RehearsalCommand"/>, but keeps the changes. Not thread-safe.
/// </summary>
public sealed class ScratchState : IDisposable
{
    private const long RecordOverhead = 320;

    private readonly ChangeHistory _history;
    private readonly CommandContext _context;
    private Partition _partition = new(0, 0, default);
    private ulong _index;

    // Ids of the copied large collections.
    private readonly HashSet<ulong> _collections = [];

    public ScratchState()
        : this(isStaged: true)
    {
    }

    private ScratchState(bool isStaged)
    {
        var partitions = new PartitionTable();
        _history = new ChangeHistory(partitions, new HistoryBudget(1 << 20));
        _context = new CommandContext(new EmptyState(), partitions, _history, CommandTable.ApplyInBatch)
        {
            CustomCommands = FrozenDictionary<string, CustomCode>.Empty,
        };
        if (isStaged)
            _context.Staged.Begin();
    }

    /// <summary>Runs an encoded query on a partition without keys, and replaces <paramref name="result"/>.</summary>
    public static void QueryEmpty(ReadOnlySpan<byte> command, PooledBuffer result)
    {
        using var empty = new ScratchState(isStaged: false);
        var context = empty._context;
        result.Clear();
        // A watch continues at revision 1, which is before all changes of a new partition.
        context.Begin(index: 1, time: 1, mayWrite: false, result);
        context.SelectPartition(empty._partition);
        CommandTable.Apply(context, CommandEnvelope.Kind(command), command[CommandEnvelope.Size..]);
        if (!context.Reply.CheckLength())
            context.Reply.WriteExceeded(context.Meter.Exceeded);
    }

    /// <summary>Returns the approximate memory of a database's records, with the overhead of all records, in bytes.</summary>
    public long BytesOf(uint database) =>
        (2 * _context.Staged.DataBytes(new Space(database, Keyspace.User))) + (RecordOverhead * _context.Staged.ChangeCount);

    /// <summary>Adds the records of the next <see cref="KeyCopy"/>. Returns false if they are not copied.</summary>
    public bool TryAdd(uint database, ref ByteReader copies)
    {
        var isCopied = copies.TryReadLength(out var count) && count > 0;
        for (var i = 1; i < count; i++)
        {
            var header = KeyCopy.ReadRecord(ref copies, out var name, out var value);
            // After a rename between two copies, two keys would share their elements.
            if (i == 1 && CollectionHead.TryRead(header.Kind, value, out var head))
                isCopied = _collections.Add(head.Id);
            if (isCopied)
                _context.Staged.Write(new Space(database, i == 1 ? Keyspace.User : Keyspace.Elements), name, header, value);
        }

        return isCopied;
    }

    public void Add(uint database, ReadOnlySpan<byte> key, RecordHeader header, ReadOnlySpan<byte> value) =>
        _context.Staged.Write(new Space(database, Keyspace.User), key, header, value);

    /// <summary>Runs an encoded command at a log time, and replaces <paramref name="result"/> by that of a rehearsal.</summary>
    public void Run(uint database, long time, ReadOnlySpan<byte> command, PooledBuffer result)
    {
        result.Clear();
        // Large collections take their ids from the index.
        _context.Begin(++_index, time, mayWrite: false, result);
        _context.SelectPartition(_partition = _partition.Number == database ? _partition : new Partition(database, 0, default));
        _context.ScriptTime = time;
        _context.Reply.Write(ResultStatus.Ok);
        ExpectedCommand.Run(_context, CommandTable.Find(CommandEnvelope.Kind(command))!, command[CommandEnvelope.Size..]);
        if (_context.Reply.CheckLength())
            Prediction.Of(_context, CommandResult.HeadSize).Write(result);
        else
            _context.Reply.WriteExceeded(_context.Meter.Exceeded);
    }

    public void Dispose()
    {
        _context.Dispose();
        _history.Dispose();
    }

    /// <summary>The read-only state below the staged records. The staging never ends, so no write, entry or snapshot reaches it.</summary>
    private sealed class EmptyState : IGroupState
    {
        public uint Group => 0;

        public AppliedPosition Applied => default;

        public IReadOnlyList<uint> Partitions => [];

        public long EarliestExpiry => long.MaxValue;

        public bool Read(Space space, ReadOnlySpan<byte> key, PooledBuffer value, out RecordHeader header) => TryGetHeader(space, key, out header);

        public bool TryGetHeader(Space space, ReadOnlySpan<byte> key, out RecordHeader header)
        {
            header = default;
            return false;
        }

        public int GetValueLength(Space space, ReadOnlySpan<byte> key) => -1;

        public long Count(Space space) => 0;

        public long DataBytes(Space space) => 0;

        public bool TryGetNextKey(Space space, ReadOnlySpan<byte> from, bool exclusive, PooledBuffer key) => false;

        public bool TryGetKeyAt(Space space, long position, PooledBuffer key) => false;

        public long CountBelow(Space space, ReadOnlySpan<byte> key) => 0;

        public long CountElements(Space space) => 0;

        public long CountElementsBelow(Space space, ReadOnlySpan<byte> key) => 0;

        public bool TryGetElementAt(Space space, long position, PooledBuffer key, out ElementPlace place)
        {
            place = default;
            return false;
        }

        public bool TryMoveToNextExpiry(long time, ExpiryCursor cursor, bool inSpace = false) => false;

        public bool Write(Space space, ReadOnlySpan<byte> key, RecordHeader header, ReadOnlySpan<byte> value) => throw new NotSupportedException();

        public bool Remove(Space space, ReadOnlySpan<byte> key) => throw new NotSupportedException();

        public Action Clear(Space space) => throw new NotSupportedException();

        public void CompleteEntry(AppliedPosition position) => throw new NotSupportedException();

        public ulong ComputeHash() => throw new NotSupportedException();

        public IFrozenState Freeze() => throw new NotSupportedException();

        public ISnapshotReader OpenSnapshot(int level = int.MaxValue) => throw new NotSupportedException();

        public ISnapshotWriter BeginInstall() => throw new NotSupportedException();
    }
}
