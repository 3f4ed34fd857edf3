using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Streams;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Commands.Streams;

/// <summary>Consecutive elements of a collection.</summary>
internal readonly record struct Positions(long Start, long Count)
{
    public long End => Start + Count;

    public Positions Take(long count) => this with { Count = Math.Min(Count, count) };
}

/// <summary>Reads the stream that a command has opened. An absent key is a stream without entries.</summary>
/// <remarks>Invariant: lengths are differences of positions, so no stored value can make a loop longer (<c>StreamCommandTests</c>).</remarks>
internal readonly ref struct OpenStream
{
    /// <summary>Length of a result up to which the longest entry still fits, and the short results of the other commands of a batch.</summary>
    private const int FullResult = CommandLimits.ResultCeiling - CommandLimits.ValueCeiling - (1 << 20);

    /// <summary>Room for the records that the delivery of one entry changes, and for the rest of its batch.</summary>
    private const int DeliveryBytes = 1 << 20;

    private readonly CommandContext _context;

    private OpenStream(CommandContext context, ReadOnlySpan<byte> key)
    {
        _context = context;
        Key = key;
    }

    public ReadOnlySpan<byte> Key { get; }

    public bool Exists => Elements.Header.Kind == ValueKind.Stream;

    /// <summary>False if a command that can end early should leave the rest of its ceilings to its batch.</summary>
    public bool MayContinue => _context.IsInScript || _context.Meter.HasRoom;

    /// <summary>The positions of all entries.</summary>
    public Positions Entries => Until(StreamNames.Entries, StreamNames.Groups);

    private CollectionReader Elements => _context.Collection;

    private bool IsResultFull => _context.Reply.Buffer.Length >= FullResult;

    /// <summary>Opens a stream, also for a <see cref="StreamChanges"/>. Returns false if the command ends here; its result is written then.</summary>
    public static bool TryOpen(CommandContext context, ReadOnlySpan<byte> key, out OpenStream stream)
    {
        stream = new(context, key);
        return context.CollectionWriter.TryOpen(key, ValueKind.Stream);
    }

    /// <summary>Like <see cref="TryOpen"/>, and refuses the command unless the stream has the group.</summary>
    public static bool TryOpenGroup(
        CommandContext context, ReadOnlySpan<byte> key, scoped ReadOnlySpan<byte> name, out OpenStream stream, out StreamGroup group)
    {
        group = default;
        if (!TryOpen(context, key, out stream))
            return false;
        if (context.Collection.TryGet(StreamNames.Group(name), out var value))
        {
            group = StreamGroup.Read(value);
            return true;
        }

        stream.Refuse(stream.Exists ? StreamProblem.NoGroup : StreamProblem.NoStream, name);
        return false;
    }

    /// <summary>Writes the result of a command that has changed nothing.</summary>
    public void Refuse(StreamProblem problem, scoped ReadOnlySpan<byte> group = default)
    {
        _context.Reply.Write(ResultStatus.StreamRefused);
        _context.Reply.Buffer.WriteByte((byte)problem);
        _context.Reply.Buffer.WriteBytes(Key);
        _context.Reply.Buffer.Write(group);
    }

    public StreamHead ReadHead() => Elements.TryGet(StreamNames.Head, out var value) ? StreamHead.Read(value) : default;

    /// <summary>Appends the head to the result. A script gets no identity: that of a new stream is known only at the commit.</summary>
    public void WriteHead() => (_context.IsInScript ? ReadHead() with { Identity = 0 } : ReadHead()).Write(_context.Reply.Buffer);

    public StreamProgress ReadProgress(Positions entries) => new(ReadHead(), entries.Count, FirstIdOf(entries));

    public bool Contains(scoped ReadOnlySpan<byte> name) => _context.Meter.CountAccess() && Elements.GetLength(name) >= 0;

    /// <summary>Returns the elements whose names begin with a prefix.</summary>
    public Positions Find(scoped ReadOnlySpan<byte> prefix) => Between(prefix, prefix);

    /// <summary>Returns the elements of a list that have the ids of a range, however many they are.</summary>
    public Positions Find(scoped ReadOnlySpan<byte> list, StreamRange range) =>
        range.MaxCount == 0 ? default : Between(StreamNames.Of(list, range.From), StreamNames.Of(list, range.To));

    /// <summary>Returns 0-0 if there is no element.</summary>
    public StreamId FirstIdOf(Positions list) => list.Count > 0 ? IdAt(list.Start) : default;

    /// <inheritdoc cref="FirstIdOf"/>
    public StreamId LastIdOf(Positions list) => list.Count > 0 ? IdAt(list.End - 1) : default;

    /// <summary>Refuses a command that needs too many accesses, before it has delayed the group.</summary>
    public void Expect(long accesses)
    {
        if (accesses > _context.Meter.AccessesLeft)
            _context.Meter.Exceed(CeilingKind.Accesses);
    }

    /// <summary>Appends an entry to the result. Returns false if a ceiling is exceeded.</summary>
    public bool TryWriteEntryAt(long position, out StreamId id)
    {
        var isRead = Elements.TryGetAt(position, out var name, out var fields);
        id = StreamId.Read(name);
        if (isRead)
            StreamEntries.Write(_context.Reply.Buffer, id, fields);
        return isRead && _context.Reply.CheckLength();
    }

    /// <summary>True if a page that begins at a position of the result may get another entry. The first one always fits.</summary>
    public bool HasRoom(int start, uint maxBytes) =>
        _context.Reply.Buffer.Length - start is var length && (length == 0 || (length < maxBytes && !IsResultFull && MayContinue));

    /// <summary>Ends the command as NotFound and returns true, if earlier commands of the batch have left no room for the longest entry.</summary>
    public bool TrySkip() =>
        (IsResultFull || !_context.Meter.HasMemoryFor(_context.Meter.LongestRead, DeliveryBytes, 0)) && _context.Reply.Write(ResultStatus.NotFound);

    /// <summary>Appends pending entries of a group to the result.</summary>
    /// <param name="list">Positions in the list of the group, or in the index of a consumer.</param>
    /// <param name="minIdle">Milliseconds before <paramref name="now"/> after which no entry may have been delivered.</param>
    public void WritePending(scoped ReadOnlySpan<byte> group, Positions list, long maxCount, long minIdle = 0, long now = 0)
    {
        Expect(2 * list.Take(maxCount).Count);
        var pending = StreamNames.Pending(group);
        for (var (at, count) = (list.Start, 0L); at < list.End && count < maxCount && Elements.TryGetNameAt(at, out var name); at++)
        {
            var id = StreamId.Read(name);
            if (!Elements.TryGet(StreamNames.Of(pending, id), out var value) || PendingEntry.Read(value).IdleAt(now) < minIdle)
                continue;
            StreamEntries.Write(_context.Reply.Buffer, id, value);
            count++;
        }
    }

    private StreamId IdAt(long position) => Elements.TryGetNameAt(position, out var name) ? StreamId.Read(name) : default;

    private Positions Between(scoped ReadOnlySpan<byte> first, scoped ReadOnlySpan<byte> last) => Until(first, StreamNames.After(last));

    private Positions Until(scoped ReadOnlySpan<byte> first, scoped ReadOnlySpan<byte> end)
    {
        var start = Elements.CountBelow(first);
        return new(start, Math.Max(0, Elements.CountBelow(end) - start));
    }
}
