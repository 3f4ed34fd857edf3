using System.Buffers.Binary;
using RaftKv.Consensus.Placement;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;

namespace RaftKv.Hosting.Export;

/// <summary>Converts the records of one partition of a backup to lines. Records that must wait for later ones are spooled.</summary>
/// <param name="lines">Gets the lines.</param>
/// <param name="database">Number of the Redis database.</param>
/// <param name="prefix">Beginning of the wanted keys.</param>
/// <param name="lead">Milliseconds by which dates are ahead of the partition's log time.</param>
/// <param name="indexes">Takes the definitions of indexes.</param>
internal sealed class PartitionExport(LineWriter lines, int database, byte[] prefix, long lead, IndexLines indexes) : IDisposable
{
    // The last byte of a queue's name in the spools. It keeps a renamed queue apart from its imported copy, which has the same name in the lines.
    private const byte Usual = 0, Renamed = 1;

    private static readonly byte[] KeyRingPrefix = System.Text.Encoding.UTF8.GetBytes(LibraryKeys.KeyRing);

    // Records of the keys of large collections, by id and name of the queue. Elements follow all keys, in the order of the ids.
    private readonly SortedSpool _large = new();

    // All records of queues, by the queue's name.
    private readonly SortedSpool _queues = new();

    // Queues whose names the current key begins with. Their other keys can still follow.
    private readonly List<byte[]> _nearQueues = [];
    private IEnumerator<(byte[] Name, byte[] Value)>? _heads;
    private (ulong Id, long Left, byte[] Queue, ExportedKey Key) _open;

    private delegate void ElementReader(ReadOnlySpan<byte> name, ReadOnlySpan<byte> value);

    /// <summary>Takes records until the writer is full, and returns the others.</summary>
    public ReadOnlyMemory<byte> Add(ReadOnlyMemory<byte> records)
    {
        for (var record = new TransferredRecords(records.Span); !lines.IsFull && record.MoveNext();)
        {
            records = records[record.Encoded.Length..];
            if (!record.Exists)
                continue;
            if (database == 0 && !record.IsElement)
                indexes.Add(record);
            if (record.IsElement)
                AddElement(record);
            else if (!TryAddToQueue(record) && IsWanted(record))
                AddKey(record);
        }

        return records;
    }

    /// <summary>Writes the queues, which need all records of the partition.</summary>
    public async Task CompleteAsync(Func<ValueTask> send)
    {
        if (TryOpenLarge())
            throw new InvalidDataException("The backup has a collection whose elements differ from what its key says.");
        using var records = _queues.Read().GetEnumerator();
        for (var hasMore = records.MoveNext(); hasMore;)
        {
            using var spool = new ElementSpool();
            var (name, queue, readers) = (records.Current.Name, new QueueInBackup(spool), new Dictionary<ulong, ElementReader>());
            for (; hasMore && name.AsSpan().SequenceEqual(records.Current.Name); hasMore = records.MoveNext())
                Load(queue, Decode(records.Current.Value), readers);
            var key = new ExportedKey(lines, database, name[..^1], ValueKind.Queue, null);
            foreach (var message in queue.ReadMessages(lead))
            {
                key.WriteMessage(message);
                if (lines.IsFull)
                    await send().ConfigureAwait(false);
            }
        }
    }

    public void Dispose()
    {
        _heads?.Dispose();
        _large.Dispose();
        _queues.Dispose();
    }

    private static TransferredRecords Decode(byte[] encoded)
    {
        var record = new TransferredRecords(encoded);
        record.MoveNext();
        return record;
    }

    /// <summary>Reads a small collection, a run or a single element.</summary>
    private static void ReadElements(in TransferredRecords record, ElementReader add)
    {
        if (!record.IsElement)
        {
            for (var elements = new ElementList(record.Value[1..]); elements.MoveNext();)
                add(elements.Name, elements.Value);
        }
        else if (record.IsRun)
        {
            for (var run = new ElementRun(record.Value); run.MoveNext();)
                add(run.Name, run.Value);
        }
        else
        {
            add(record.Key[CollectionHead.IdSize..], record.Value);
        }
    }

    private static void Load(QueueInBackup queue, in TransferredRecords record, Dictionary<ulong, ElementReader> readers)
    {
        if (record.IsElement)
        {
            ReadElements(record, readers[CollectionHead.IdOf(record.Key)]);
        }
        else if (record.Header.Kind == ValueKind.Bytes)
        {
            queue.AddOutcome(record);
        }
        else
        {
            ElementReader add = queue.AddOld;
            if (record.Header.Kind != ValueKind.Hash)
                (queue.Header, add) = (record.Header, queue.Add);
            if (CollectionHead.TryRead(record.Header.Kind, record.Value, out var head))
                readers[head.Id] = add;
            else
                ReadElements(record, add);
        }
    }

    /// <summary>A prefix that names the keys of Data Protection exports them.</summary>
    private bool IsWanted(in TransferredRecords record) => record.Key.StartsWith(prefix)
        && (record.Header.Kind != ValueKind.Bytes || LibraryKeys.RuleOf(record.Key, record.Value).IsExported
            || prefix.AsSpan().StartsWith(KeyRingPrefix));

    private ExportedKey KeyOf(in TransferredRecords record) =>
        new(lines, database, record.Key.ToArray(), record.Header.Kind, record.Header.IsExpiring ? record.Header.ExpireAt + lead : null);

    private void AddKey(in TransferredRecords record)
    {
        if (TryAddLarge(record, []))
            return;
        var key = KeyOf(record);
        if (record.Header.Kind.HasElements())
            ReadElements(record, key.WriteElement);
        else
            key.WriteValue(record.Value);
        key.Complete();
    }

    private bool TryAddToQueue(in TransferredRecords record)
    {
        for (var i = _nearQueues.Count - 1; i >= 0; i--)
        {
            if (!record.Key.StartsWith(_nearQueues[i]))
                _nearQueues.RemoveAt(i);
        }

        var name = QueueInBackup.FindPrefix(record);
        if (name is not null && KeyPartitioner.HasTag(name))
        {
            _nearQueues.Add(name);
        }
        else if (record.Header.Kind == ValueKind.Queue)
        {
            // RENAME or COPY has given the queue a key that no name leads to. Its own tag keeps it away from other queues and their workers.
            if (record.Key.StartsWith(prefix))
                AddToQueue(record, [.. "{~renamed}"u8, .. record.Key, Renamed]);
            return true;
        }

        name ??= QueueInBackup.FindOwner(record);
        if (name is null || !_nearQueues.Contains(name, BytesComparer.Instance))
            return false;
        if (name.AsSpan().StartsWith(prefix) && !record.Key.SequenceEqual(QueueKeys.IdsOf(name)))
            AddToQueue(record, [.. name, Usual]);
        return true;
    }

    private void AddToQueue(in TransferredRecords record, byte[] queue)
    {
        _queues.Add(queue, record.Encoded.ToArray());
        TryAddLarge(record, queue);
    }

    private bool TryAddLarge(in TransferredRecords record, byte[] queue)
    {
        if (!CollectionHead.TryRead(record.Header.Kind, record.Value, out var head))
            return false;
        byte[] name = [.. new byte[CollectionHead.IdSize], .. queue];
        BinaryPrimitives.WriteUInt64BigEndian(name, head.Id);
        _large.Add(name, record.Encoded.ToArray());
        return true;
    }

    /// <summary>Opens the next large collection, unless the open one lacks elements. Returns false if all are complete.</summary>
    private bool TryOpenLarge()
    {
        _heads ??= _large.Read().GetEnumerator();
        while (_open.Left == 0 && _heads.MoveNext())
        {
            var record = Decode(_heads.Current.Value);
            if (CollectionHead.TryRead(record.Header.Kind, record.Value, out var head))
                _open = (head.Id, head.Count, _heads.Current.Name[CollectionHead.IdSize..], KeyOf(record));
        }

        return _open.Left != 0;
    }

    private void AddElement(in TransferredRecords record)
    {
        // An element without a key belongs to a deleted collection, or to one outside the prefix.
        if (!TryOpenLarge() || CollectionHead.IdOf(record.Key) != _open.Id)
            return;
        if (_open.Queue is [])
            ReadElements(record, _open.Key.WriteElement);
        else
            _queues.Add(_open.Queue, record.Encoded.ToArray());
        _open.Left -= CollectionHead.CountOfElement(record);
        if (_open.Left == 0)
            _open.Key.Complete();
    }
}
