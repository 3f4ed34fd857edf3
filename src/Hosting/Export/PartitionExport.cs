using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;

namespace RaftKv.Hosting.Export;

/// <summary>Converts the records of one partition of a backup to lines. Like a restore, it remembers the keys of large collections.</summary>
/// <param name="lines">Gets the lines.</param>
/// <param name="database">Number of the Redis database.</param>
/// <param name="prefix">Beginning of the wanted keys.</param>
/// <param name="lead">Milliseconds by which dates are ahead of the partition's log time.</param>
/// <param name="indexes">Takes the keys of indexes.</param>
internal sealed class PartitionExport(LineWriter lines, int database, byte[] prefix, long lead, IndexLines indexes) : IDisposable
{
    private readonly ElementSpool _spool = new();
    private readonly OrderedDictionary<byte[], BackedUpQueue> _queues = new(BytesComparer.Instance);
    private readonly Dictionary<ulong, (ElementReader Add, ExportedKey? Key, long Left)> _large = [];

    private delegate void ElementReader(ReadOnlySpan<byte> name, ReadOnlySpan<byte> value);

    /// <summary>Takes records until the writer is full, and returns the others.</summary>
    public ReadOnlyMemory<byte> Add(ReadOnlyMemory<byte> records)
    {
        for (var record = new TransferredRecords(records.Span); !lines.IsFull && record.MoveNext();)
        {
            records = records[record.Encoded.Length..];
            if (!record.Exists)
                continue;
            if (record.IsElement)
                AddElement(record);
            else if (!TryAddToQueue(record) && !(database == 0 && indexes.TryTake(record)) && record.Key.StartsWith(prefix))
                AddKey(record);
        }

        return records;
    }

    /// <summary>Writes the queues, which need all records of the partition.</summary>
    public async Task CompleteAsync(Func<ValueTask> send)
    {
        if (_large.Count > 0)
            throw new InvalidDataException("The backup has a collection whose elements differ from what its key says.");
        foreach (var (name, queue) in _queues.Where(q => q.Key.AsSpan().StartsWith(prefix)))
        {
            var key = new ExportedKey(lines, database, name, ValueKind.Queue, null);
            foreach (var message in queue.ReadMessages(lead))
            {
                key.WriteMessage(message);
                if (lines.IsFull)
                    await send().ConfigureAwait(false);
            }
        }
    }

    public void Dispose() => _spool.Dispose();

    private void AddKey(in TransferredRecords record)
    {
        var header = record.Header;
        var key = new ExportedKey(lines, database, record.Key.ToArray(), header.Kind, header.IsExpiring ? header.ExpireAt + lead : null);
        if (header.Kind.HasElements())
            AddCollection(record, key.WriteElement, key);
        else
            key.WriteValue(record.Value);
    }

    private bool TryAddToQueue(in TransferredRecords record)
    {
        var name = BackedUpQueue.FindPrefix(record);
        if (name is not null)
            _queues.TryAdd(name, new(_spool));
        name ??= BackedUpQueue.FindOwner(record);
        if (name is null || !_queues.TryGetValue(name, out var queue))
            return false;
        if (!name.AsSpan().StartsWith(prefix))
            return true;
        if (record.Header.Kind == ValueKind.Bytes)
        {
            queue.AddOutcome(record);
        }
        else if (record.Header.Kind != ValueKind.Hash)
        {
            queue.Header = record.Header;
            AddCollection(record, queue.Add, null);
        }
        else if (record.Key.SequenceEqual(QueueKeys.MessagesOf(name)))
        {
            AddCollection(record, queue.AddOld, null);
        }

        return true;
    }

    private void AddCollection(in TransferredRecords record, ElementReader add, ExportedKey? key)
    {
        if (CollectionHead.TryRead(record.Header.Kind, record.Value, out var head))
        {
            _large[head.Id] = (add, key, head.Count);
            return;
        }

        for (var elements = new ElementList(record.Value[1..]); elements.MoveNext();)
            add(elements.Name, elements.Value);
        key?.Complete();
    }

    private void AddElement(in TransferredRecords record)
    {
        // An element without a key belongs to a deleted collection, or to one outside the prefix.
        var id = CollectionHead.IdOf(record.Key);
        if (!_large.Remove(id, out var collection))
            return;
        if (record.IsRun)
        {
            for (var run = new ElementRun(record.Value); run.MoveNext();)
                collection.Add(run.Name, run.Value);
        }
        else
        {
            collection.Add(record.Key[CollectionHead.IdSize..], record.Value);
        }

        collection.Left -= CollectionHead.CountOfElement(record);
        if (collection.Left == 0)
            collection.Key?.Complete();
        else
            _large[id] = collection;
    }
}
