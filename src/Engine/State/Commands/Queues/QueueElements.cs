using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Commands.Queues;

/// <summary>One key of a queue, with the changes that a command has not saved yet.</summary>
/// <remarks>
/// The log uses <see cref="Put"/> and <see cref="Remove"/>, which allocate nothing and which no read sees. The rarer paths use <see cref="Set"/>,
/// which reads by name see. Reads by position see no changes.
/// </remarks>
internal sealed class QueueElements : IDisposable
{
    /// <summary>Most bytes that an element adds to a collection beside its name and value.</summary>
    private const int ElementOverhead = 8;

    private readonly CommandContext _context;
    private readonly CollectionWriter _writer;
    private readonly ReadOnlyMemory<byte> _key;
    private Dictionary<byte[], byte[]?>? _unsaved;
    private long _addedBytes;
    private int _added;
    private long _removedBytes;
    private int _removed;

    // Bytes of a key that counts as absent and that Save removes; otherwise 0.
    private long _discardedBytes;

    /// <param name="isMain">True to use the reader and the writer of the context, which serve one key at a time.</param>
    public QueueElements(CommandContext context, ReadOnlyMemory<byte> key, bool isMain = false)
    {
        (_context, _key) = (context, key);
        Reader = isMain ? context.Collection : new CollectionReader(context, context.Staged, context.Meter);
        _writer = isMain ? context.CollectionWriter : new CollectionWriter(context, Reader, context.Meter);
    }

    public CollectionReader Reader { get; }

    public ReadOnlySpan<byte> Key => _key.Span;

    public bool Exists => Reader.Header.Revision != 0;

    public bool IsChanged { get; private set; }

    public bool HasUnsavedSets => _unsaved is not null;

    /// <summary>True if removals look up their elements, for <see cref="GetFreed"/>.</summary>
    public bool MeasuresRemovals { get; set; }

    /// <summary>Milliseconds by which log time is ahead of the times in these elements.</summary>
    public long Shift => QueueClock.ShiftOf(Reader.Header);

    /// <summary>The most that <see cref="Save"/> adds to the partition.</summary>
    public (int Keys, long Bytes, int Elements) Growth => (
        (_added > 0 && !Exists ? 1 : 0) - (_discardedBytes > 0 ? 1 : 0),
        _addedBytes + (_added == 0 ? 0 : CollectionHead.Size + (Exists ? 0 : Key.Length)) - _discardedBytes,
        _added);

    /// <summary>Returns false if the command ends here; its result is written then.</summary>
    public bool TryOpen(ValueKind kind) => _writer.TryOpen(Key, kind);

    /// <summary>Returns the room that the measured removals free. The elements of a small collection count for no quota.</summary>
    public (int Keys, long Bytes, long Elements) GetFreed(bool isEmpty) => isEmpty || _removed == Reader.Count
        ? (1, Key.Length + Reader.Bytes, Reader.Head?.Count ?? 0) : (0, _removedBytes, Reader.Head is null ? 0 : _removed);

    /// <summary>Makes the key appear absent, until <see cref="Save"/> removes it.</summary>
    public void Discard()
    {
        if (!Exists)
            return;
        _discardedBytes = Key.Length + Reader.Bytes;
        Reader.Open(default, []);
    }

    /// <summary>Finds the first stored name from one on that begins with the same byte.</summary>
    public bool TryFind(scoped ReadOnlySpan<byte> from, out ReadOnlySpan<byte> name, long skip = 0) =>
        Reader.TryGetNameAt(Reader.CountBelow(from) + skip, out name) && name.StartsWith(from[0]);

    /// <summary>Returns -1 for an absent element.</summary>
    public int GetLength(byte[] name) => _unsaved?.TryGetValue(name, out var value) == true ? value?.Length ?? -1 : Reader.GetLength(name);

    /// <summary>Returns null for an element that is absent or too long.</summary>
    public byte[]? Get(byte[] name, int maxLength = CommandLimits.ValueCeiling) => _unsaved?.TryGetValue(name, out var changed) == true ? changed
        : Reader.GetLength(name) is >= 0 and var length && length <= maxLength && Reader.TryGet(name, out var value) ? value.ToArray() : null;

    /// <summary>Writes an element, or removes it if the value is null.</summary>
    public void Set(byte[] name, byte[]? value)
    {
        (_unsaved ??= new(BytesComparer.Instance))[name] = value;
        if (value is null)
            Remove(name);
        else
            Put(name, value);
    }

    public void Put(ReadOnlySpan<byte> name, ReadOnlySpan<byte> value)
    {
        _writer.Put(name, value, isCopy: true);
        _addedBytes += name.Length + value.Length + ElementOverhead;
        _added++;
        IsChanged = true;
    }

    public void Remove(ReadOnlySpan<byte> name)
    {
        if (MeasuresRemovals && Reader.GetLength(name) is >= 0 and var length)
            (_removed, _removedBytes) = (_removed + 1, _removedBytes + name.Length + length);
        _writer.Remove(name);
        IsChanged = true;
    }

    /// <summary>Writes the changes, or removes the key. Returns false if the command ends here. Open the key again before a read.</summary>
    public bool Save(ValueKind kind, KeyEvent cause, bool isEmpty = false)
    {
        var isWritten = IsChanged && !isEmpty;
        _context.Cause.Set(_discardedBytes > 0 ? KeyEvent.Delete : cause);
        if (_discardedBytes > 0 || (isEmpty && Exists))
            _context.Keys.Remove(Key);
        (_unsaved, _added, _addedBytes, _discardedBytes, IsChanged) = (null, 0, 0, 0, false);
        _context.Cause.Set(cause);
        _writer.ChangeKind(kind);
        return !isWritten || _writer.Save(Key, kind == ValueKind.Queue ? QueueClock.ExpiryOf(Reader.Header) : Expiry.Keep);
    }

    public void Dispose()
    {
        if (Reader == _context.Collection)
            return;
        _writer.Dispose();
        Reader.Dispose();
    }
}
