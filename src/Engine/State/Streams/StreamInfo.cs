using RaftKv.Engine.State.Encoding;

namespace RaftKv.Engine.State.Streams;

/// <summary>
/// The description of a stream: a <see cref="CollectionResult"/> that counts entries. Lists that were not requested are empty.
/// Items: <see cref="StreamHead"/>, first id (16), number of groups (8), entries (length (4), bytes), <see cref="GroupList"/>.
/// </summary>
public readonly ref struct StreamInfo
{
    public StreamInfo(CommandResult result)
    {
        var collection = new CollectionResult(result);
        var reader = new ByteReader(collection.Items[StreamHead.Size..]);
        Progress = new(StreamHead.Read(collection.Items), collection.Count, reader.ReadId());
        GroupCount = reader.ReadInt64();
        Entries = new(reader.ReadBlock());
        Groups = new(reader.Rest);
    }

    public StreamProgress Progress { get; }

    public long GroupCount { get; }

    public StreamEntries Entries { get; }

    public GroupList Groups { get; }
}

/// <summary>
/// Reads groups. For each: name (length, bytes), <see cref="StreamGroup"/>, number of consumers (8) and of pending entries (8), the first and
/// the last pending id (16 each), pending entries (length (4), bytes), <see cref="ConsumerList"/> (length (4), bytes).
/// </summary>
public ref struct GroupList(ReadOnlySpan<byte> bytes)
{
    private ByteReader _reader = new(bytes);

    public ReadOnlySpan<byte> Name { get; private set; }

    public StreamGroup Place { get; private set; }

    public long ConsumerCount { get; private set; }

    public long PendingCount { get; private set; }

    public StreamId FirstPending { get; private set; }

    public StreamId LastPending { get; private set; }

    public StreamEntries Pending { get; private set; }

    public ConsumerList Consumers { get; private set; }

    public bool MoveNext()
    {
        if (!_reader.TryReadBytes(out var name))
            return false;
        Name = name;
        Place = new(_reader.ReadId(), _reader.ReadInt64());
        (ConsumerCount, PendingCount, FirstPending, LastPending) = (_reader.ReadInt64(), _reader.ReadInt64(), _reader.ReadId(), _reader.ReadId());
        Pending = new(_reader.ReadBlock());
        Consumers = new(_reader.ReadBlock());
        return true;
    }
}

/// <summary>Reads consumers. For each: name (length, bytes), date (8), number of pending entries (8), these (length (4), bytes).</summary>
public ref struct ConsumerList(ReadOnlySpan<byte> bytes)
{
    private ByteReader _reader = new(bytes);

    public ReadOnlySpan<byte> Name { get; private set; }

    /// <summary>Date at which the consumer was created or last got an entry, in milliseconds since the Unix epoch.</summary>
    public long SeenAt { get; private set; }

    public long PendingCount { get; private set; }

    public StreamEntries Pending { get; private set; }

    public bool MoveNext()
    {
        if (!_reader.TryReadBytes(out var name))
            return false;
        Name = name;
        (SeenAt, PendingCount) = (_reader.ReadInt64(), _reader.ReadInt64());
        Pending = new(_reader.ReadBlock());
        return true;
    }
}
