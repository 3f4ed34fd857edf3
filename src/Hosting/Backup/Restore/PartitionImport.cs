using RaftKv.Consensus.Groups;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Engine.State.Commands.Transfers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Locks;
using RaftKv.Engine.State.Partitions;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Backup;

/// <summary>
/// Fills one partition with records of a backup, like a move whose sender is a file. The calls follow each other: begin, records, complete,
/// convert dates, activate. Each part is compared with the group's receipt. Not thread-safe.
/// </summary>
/// <param name="requests">Sends the commands.</param>
/// <param name="route">The new partition.</param>
/// <param name="number">Number of the import.</param>
/// <param name="clock">Time of the backup. Records keep the time to live that they had then.</param>
internal sealed class PartitionImport(ImportRequests requests, PartitionRoute route, ulong number, long clock) : IDisposable
{
    /// <summary>Bytes of records that one read compares. Their keys are in memory several times, when the node is at its fullest.</summary>
    private const uint DigestPageBytes = 1 << 20;

    /// <summary>A longer part has a long value, and is in memory several times. The restore reads on only when it is stored.</summary>
    private const int LongPartBytes = 2 << 20;

    /// <summary>Least bytes with which a record and a part count among those under way. They bound the work that waits in a group.</summary>
    private const int RecordCost = 256, PartCost = 32 << 10;

    // Keys of the queues that may have dates, each with the date of its group at the backup.
    private readonly List<(byte[] Key, long Date)> _queues = [];
    private PooledBuffer _records = new();
    private ContentDigest _digest, _waitingDigest;
    private volatile bool _wasRefused, _lacksReceipt;

    // The records without an expiry. Others can leave the partition during the import.
    private (long Count, ContentDigest Digest) _lasting;
    private Task _send = Task.CompletedTask;
    private ulong _part;

    public PartitionRoute Route => route;

    /// <summary>Revision that all records get; null to keep those of the backup.</summary>
    public ulong? Revision { get; set; }

    /// <summary>Number of user keys.</summary>
    public long Keys { get; private set; }

    /// <summary>Bytes of keys, values and elements.</summary>
    public long Bytes { get; private set; }

    /// <summary>Digest of the records.</summary>
    public ContentDigest Digest => _digest;

    /// <summary>Bytes of records that were added and not sent.</summary>
    public int WaitingBytes => _records.Length;

    /// <summary>Number of records that were added and not sent.</summary>
    public int WaitingKeys { get; private set; }

    /// <summary>True if the added records contain a work queue.</summary>
    public bool HasQueues { get; private set; }

    /// <summary>Creates the partition. Its group does not serve it yet.</summary>
    public Task BeginAsync(CancellationToken cancellationToken) => requests.SendAsync(
        route,
        OperationKind.Write,
        into => BeginImportCommand.Encode(into, BeginImportCommand.Backup, number, number, clock),
        cancellationToken);

    /// <summary>Adds a record, with the log time and the wall lead of its partition in the backup.</summary>
    public void Add(in TransferredRecords record, long logTime, long wallLead)
    {
        HasQueues = HasQueues || (!record.IsElement && QueueInBackup.FindPrefix(record) is not null);
        if (RestoreDatesCommand.MayHaveDates(record))
            _queues.Add((record.Key.ToArray(), logTime + wallLead));
        var header = record.Header with { Revision = Revision ?? record.Header.Revision };
        // The partitions of a backup have their own clocks, which differ a little.
        if (header.IsExpiring)
            header = header with { ExpireAt = header.ExpireAt - logTime + clock };
        record.WriteWith(_records, header);
        var digest = default(ContentDigest);
        digest.Add(record.Key, header, record.Value, clock, record.IsElement);
        _digest.Add(digest);
        // The group does not know the clock of the backup.
        if (header.IsExpiring)
        {
            _waitingDigest.Add(record.Key, header, record.Value, logTime: 0, record.IsElement);
        }
        else
        {
            _waitingDigest.Add(digest);
            _lasting.Digest.Add(digest);
            _lasting.Count++;
        }

        Keys += record.IsElement ? 0 : 1;
        WaitingKeys++;
        Bytes += record.Key.Length + record.Value.Length;
    }

    /// <summary>Sends the records that were added. Waits only for room among the parts under way, unless the part is long.</summary>
    public async Task SendAsync(CancellationToken cancellationToken)
    {
        if (_records.Length == 0)
            return;
        // Otherwise each new part would overtake those that are being sent again.
        if (_wasRefused)
        {
            await _send.ConfigureAwait(false);
            _wasRefused = false;
        }

        var (part, previous) = (new Part(++_part, _records, _lasting.Count, _waitingDigest), _send);
        var (isLong, cost) = (WaitingBytes > LongPartBytes, Math.Max(WaitingBytes, Math.Max(PartCost, WaitingKeys * RecordCost)));
        (_records, WaitingKeys, _waitingDigest) = (new(), 0, default);
        // Wait here and not in the request, so that the memory for waiting records is limited.
        _send = await requests.BeginPartAsync(cost, () => SendPartAsync(part, previous, cancellationToken)).ConfigureAwait(false);
        if (isLong)
            await _send.ConfigureAwait(false);
    }

    /// <summary>Waits until the group has all records. Reads them again if it gives no receipts, as below feature level 7.</summary>
    /// <exception cref="RestoreException">The group has other records.</exception>
    public async Task CompleteAsync(CancellationToken cancellationToken)
    {
        Invariant.That(WaitingKeys == 0, "records of a backup were not sent");
        await _send.ConfigureAwait(false);
        if (_lacksReceipt && await ReadLastingAsync(cancellationToken).ConfigureAwait(false) != _lasting)
            throw Difference();
    }

    /// <summary>Gives the messages whose dates have passed their places in their queues.</summary>
    public async Task RestoreDatesAsync(ulong lastRevision, CancellationToken cancellationToken)
    {
        foreach (var (key, date) in _queues)
        {
            for (var page = 0U; ; page++)
            {
                var command = new RestoreDatesCommand(number, ++_part, lastRevision, clock, date, page);
                var answer = await requests.SendBulkAsync(route, OperationKind.Write, into => command.Encode(into, key), cancellationToken)
                    .ConfigureAwait(false);
                if (answer.Result.Number == 0)
                    break;
            }
        }
    }

    /// <summary>Lets the group serve the partition. Revisions continue above <paramref name="lastRevision"/>.</summary>
    public Task ActivateAsync(ulong lastRevision, PartitionQuota quota, PartitionGuards guards, CancellationToken cancellationToken) =>
        requests.SendAsync(
            route,
            OperationKind.Write,
            into => ActivateCommand.Encode(into, number, lastRevision, quota, guards),
            cancellationToken);

    public void Dispose()
    {
        _records.Dispose();
        _ = _send.ContinueWith(
            static failed => failed.Exception, CancellationToken.None, TaskContinuationOptions.ExecuteSynchronously, TaskScheduler.Default);
    }

    /// <summary>Ends when the group has this part and all earlier ones.</summary>
    private async Task SendPartAsync(Part part, Task previous, CancellationToken cancellationToken)
    {
        using var records = part.Records;
        GroupAnswer? answer = null;
        try
        {
            // The group refuses a part if it lacks the previous one, as after a time without a leader.
            if (!previous.IsCompleted && (answer = await requests.TrySendAsync(route, Encode, cancellationToken).ConfigureAwait(false)) is null)
                _wasRefused = true;
        }
        finally
        {
            await previous.ConfigureAwait(false);
        }

        answer ??= await requests.SendBulkAsync(route, OperationKind.Write, Encode, cancellationToken).ConfigureAwait(false);
        if (ImportCommand.ReadReceipt(answer.Result) is not var (count, digest))
            _lacksReceipt = true;
        else if (count < part.LeastCount || digest != part.Digest)
            throw Difference();

        void Encode(PooledBuffer into) => ImportCommand.Encode(into, BeginImportCommand.Backup, number, part.Number, records.Span);
    }

    private async Task<(long Count, ContentDigest Digest)> ReadLastingAsync(CancellationToken cancellationToken)
    {
        var (sum, total, lastKey) = (default(ContentDigest), 0L, default(RecordName?));
        for (var hasMore = true; hasMore;)
        {
            var behind = lastKey;
            var answer = await requests.SendBulkAsync(
                route,
                OperationKind.Read,
                into => DigestCommand.Encode(into, clock, shortLife: long.MaxValue, DigestPageBytes, behind),
                cancellationToken).ConfigureAwait(false);
            sum.Add(DigestCommand.ReadResult(answer.Result, out var count, out hasMore, out var last));
            (lastKey, total) = (last, total + count);
        }

        return (total, sum);
    }

    private RestoreException Difference() => new($"Partition {route.Partition} in group {route.Group} has records that differ from the backup.");

    /// <summary>Records that are sent together, with their digest, and the number of records that the partition must have afterwards.</summary>
    private sealed record Part(ulong Number, PooledBuffer Records, long LeastCount, ContentDigest Digest);
}
