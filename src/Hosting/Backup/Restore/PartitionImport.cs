using System.Runtime.InteropServices;
using RaftKv.Consensus.Groups;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Engine.State.Commands.Transfers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Locks;
using RaftKv.Engine.State.Partitions;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Backup;

/// <summary>
/// Fills one partition with records of a backup, like a move whose sender is a file. The calls follow each other: begin, records, verify,
/// convert dates, activate. Not thread-safe.
/// </summary>
/// <param name="requests">Sends the commands.</param>
/// <param name="reporter">Learns how many records are compared.</param>
/// <param name="route">The new partition.</param>
/// <param name="number">Number of the import.</param>
/// <param name="clock">Time of the backup. Records keep the time to live that they had then.</param>
internal sealed class PartitionImport(ImportRequests requests, RestoreReporter reporter, PartitionRoute route, ulong number, long clock)
    : IDisposable
{
    /// <summary>Milliseconds by which times to live differ at most within one digest.</summary>
    private const long LifeStep = 60_000;

    /// <summary>Bytes of records that one read compares. Their keys are in memory several times, when the node is at its fullest.</summary>
    private const uint DigestPageBytes = 1 << 20;

    /// <summary>A longer part has a long value, and is in memory several times. The restore reads on only when it is stored.</summary>
    private const int LongPartBytes = 2 << 20;

    // Number and digest of the sent records, by their time to live in steps; -1 if they have no expiry.
    private readonly Dictionary<long, (long Count, ContentDigest Digest)> _sent = [];

    // Keys of the queues that may have dates, each with the date of its group at the backup.
    private readonly List<(byte[] Key, long Date)> _queues = [];
    private PooledBuffer _records = new();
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
    public ContentDigest Digest
    {
        get
        {
            var sum = default(ContentDigest);
            foreach (var sent in _sent.Values)
                sum.Add(sent.Digest);
            return sum;
        }
    }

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
        var step = header.IsExpiring ? (header.ExpireAt - clock) / LifeStep : -1;
        ref var sent = ref CollectionsMarshal.GetValueRefOrAddDefault(_sent, step, out _);
        sent.Count++;
        sent.Digest.Add(record.Key, header, record.Value, clock, record.IsElement);
        Keys += record.IsElement ? 0 : 1;
        WaitingKeys++;
        Bytes += record.Key.Length + record.Value.Length;
    }

    /// <summary>Sends the records that were added. Waits for the previous ones only, unless the part is long.</summary>
    public async Task SendAsync(CancellationToken cancellationToken)
    {
        if (_records.Length == 0)
            return;
        await _send.ConfigureAwait(false);
        var sending = _records;
        var isLong = sending.Length > LongPartBytes;
        _records = new();
        WaitingKeys = 0;
        // Wait here and not in the request, so that the memory for waiting records is limited.
        _send = await requests.BeginPartAsync(() => SendPartAsync(++_part, sending, cancellationToken)).ConfigureAwait(false);
        if (isLong)
            await _send.ConfigureAwait(false);
    }

    /// <summary>Waits until the group has all records.</summary>
    public async Task CompleteAsync(CancellationToken cancellationToken)
    {
        await SendAsync(cancellationToken).ConfigureAwait(false);
        await _send.ConfigureAwait(false);
    }

    /// <summary>Returns the number of records that count in a comparison this many milliseconds after the import began.</summary>
    public long CountComparable(long elapsed) => FindLasting((elapsed + LifeStep) / LifeStep).Sum(sent => sent.Count);

    /// <summary>
    /// Reads all records again and compares them with the sent ones. Records that may expire meanwhile do not count.
    /// </summary>
    /// <param name="elapsed">Returns the milliseconds since the import began.</param>
    /// <param name="cancellationToken">Ends the comparison.</param>
    /// <exception cref="RestoreException">They differ.</exception>
    public async Task VerifyAsync(Func<long> elapsed, CancellationToken cancellationToken)
    {
        for (var margin = LifeStep; ; margin *= 4)
        {
            var lastShort = (elapsed() + margin) / LifeStep;
            var (expected, count) = (default(ContentDigest), 0L);
            foreach (var sent in FindLasting(lastShort))
            {
                expected.Add(sent.Digest);
                count += sent.Count;
            }

            var found = await ReadDigestAsync(((lastShort + 1) * LifeStep) - 1, cancellationToken).ConfigureAwait(false);
            if (found == (expected, count))
                return;
            // If the comparison took long, some of the records have expired.
            if (elapsed() / LifeStep < lastShort)
                throw new RestoreException(
                    $"Partition {route.Partition} in group {route.Group} has {found.Count} records that differ from the {count} of the backup.");
        }
    }

    /// <summary>Gives the messages whose dates have passed their places in their queues. The digest no longer matches afterwards.</summary>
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

    private async Task SendPartAsync(ulong part, PooledBuffer records, CancellationToken cancellationToken)
    {
        using (records)
        {
            await requests.SendBulkAsync(
                route,
                OperationKind.Write,
                into => ImportCommand.Encode(into, BeginImportCommand.Backup, number, part, records.Span),
                cancellationToken).ConfigureAwait(false);
        }
    }

    private IEnumerable<(long Count, ContentDigest Digest)> FindLasting(long lastShort) =>
        _sent.Where(s => s.Key == -1 || s.Key > lastShort).Select(s => s.Value);

    private async Task<(ContentDigest Digest, long Count)> ReadDigestAsync(long shortLife, CancellationToken cancellationToken)
    {
        var (sum, total, lastKey) = (default(ContentDigest), 0L, default(RecordName?));
        for (var hasMore = true; hasMore;)
        {
            var behind = lastKey;
            var answer = await requests.SendBulkAsync(
                route,
                OperationKind.Read,
                into => DigestCommand.Encode(into, clock, shortLife, DigestPageBytes, behind),
                cancellationToken).ConfigureAwait(false);
            sum.Add(DigestCommand.ReadResult(answer.Result, out var count, out hasMore, out var last));
            lastKey = last;
            total += count;
            reporter.AddCompared(count);
        }

        return (sum, total);
    }
}
