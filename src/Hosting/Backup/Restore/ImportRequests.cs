using RaftKv.Consensus.Groups;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Backup;

/// <summary>
/// Sends the commands of a restore to their groups. They may be repeated, so a command is sent again until its group answers.
/// </summary>
/// <param name="executor">Executes the commands.</param>
/// <param name="timeout">Time of one attempt.</param>
/// <param name="patience">Time for which a group may be without a leader before the restore fails.</param>
/// <param name="reporter">Learns why a command is repeated.</param>
internal sealed class ImportRequests(IOperationExecutor executor, TimeSpan timeout, TimeSpan patience, RestoreReporter reporter)
{
    /// <summary>Follows a sentence that ends with a feature level.</summary>
    public const string HowLevelRises =
        "That rises when all nodes run this version of RaftKv; with --manual-upgrade (ManualUpgrade), only after 'raftkv cluster upgrade'.";

    private static readonly TimeSpan RetryInterval = TimeSpan.FromMilliseconds(100);

    /// <summary>Timers are too coarse for a shorter pause.</summary>
    private static readonly TimeSpan ShortestPause = TimeSpan.FromMilliseconds(5);

    /// <summary>A command that took longer has probably waited for a leader, which costs other tenants nothing.</summary>
    private static readonly TimeSpan LongestPause = TimeSpan.FromMilliseconds(250);

    private readonly GroupRequests _requests = new(executor, timeout);
    private readonly Queue<(Task Sent, long Bytes)> _parts = [];
    private long _bytesUnderWay;
    private TimeSpan _owedPause;

    /// <summary>True to leave half of the time to other tenants: one command with records runs at a time, and a pause as long follows it.</summary>
    public bool SharesTime { get; init; }

    /// <summary>Bytes of the parts that may be under way together. A single part may have more.</summary>
    public required long WindowBytes { get; init; }

    /// <summary>
    /// Begins to send a part of the backup, when the window has room for it. Returns the task that sends it. The calls follow each other.
    /// </summary>
    public async Task<Task> BeginPartAsync(long bytes, Func<Task> send)
    {
        while (_parts.TryPeek(out var oldest) && (SharesTime || oldest.Sent.IsCompleted || _bytesUnderWay + bytes > WindowBytes))
        {
            await oldest.Sent.ConfigureAwait(false);
            _bytesUnderWay -= _parts.Dequeue().Bytes;
        }

        var part = send();
        _parts.Enqueue((part, bytes));
        _bytesUnderWay += bytes;
        return part;
    }

    /// <summary>Sends a write once. Returns null if it was refused or has no answer.</summary>
    public async Task<GroupAnswer?> TrySendAsync(PartitionRoute route, Action<PooledBuffer> encode, CancellationToken cancellationToken)
    {
        try
        {
            var answer = await _requests.SendAsync(route, OperationKind.Write, encode, cancellationToken).ConfigureAwait(false);
            return answer.Status == ResultStatus.Ok ? answer : null;
        }
        catch (Exception e) when (e is UnavailableException or OutcomeUnknownException)
        {
            return null;
        }
    }

    /// <summary>Sends a command that writes or reads many records. With <see cref="SharesTime"/>, the calls follow each other.</summary>
    /// <exception cref="RestoreException">The group did not answer, or has ended the import.</exception>
    public async Task<GroupAnswer> SendBulkAsync(
        PartitionRoute route, OperationKind kind, Action<PooledBuffer> encode, CancellationToken cancellationToken)
    {
        var began = executor.Now;
        var answer = await SendAsync(route, kind, encode, cancellationToken).ConfigureAwait(false);
        if (!SharesTime)
            return answer;
        _owedPause += TimeSpan.FromTicks(Math.Min((executor.Now - began) / TimeSpan.NanosecondsPerTick, LongestPause.Ticks));
        if (_owedPause >= ShortestPause)
        {
            await ClientClock.Of(executor).DelayAsync(_owedPause, cancellationToken).ConfigureAwait(false);
            _owedPause = TimeSpan.Zero;
        }

        return answer;
    }

    /// <summary>Sends a command and returns its successful answer. Thread-safe.</summary>
    /// <exception cref="RestoreException">The group did not answer, or has ended the import.</exception>
    public async Task<GroupAnswer> SendAsync(
        PartitionRoute route, OperationKind kind, Action<PooledBuffer> encode, CancellationToken cancellationToken)
    {
        for (var until = executor.Now + (patience.Ticks * TimeSpan.NanosecondsPerTick); ;)
        {
            try
            {
                return Check(await _requests.SendAsync(route, kind, encode, cancellationToken).ConfigureAwait(false));
            }
            catch (UnavailableException e) when (e.Cause == UnavailableCause.NoMemory)
            {
                // Waiting would keep the node full, and stop the writes of all tenants.
                throw new RestoreException($"The restore has ended, because its data does not fit. {e.Message}");
            }
            catch (Exception e) when (e is UnavailableException or OutcomeUnknownException)
            {
                if (executor.Now >= until)
                    throw new RestoreException($"The restore has ended, because group {route.Group} did not answer. {e.Message}");
                reporter.ReportObstacle(e.Message);
                await ClientClock.Of(executor).DelayAsync(RetryInterval, cancellationToken).ConfigureAwait(false);
            }
        }

        GroupAnswer Check(GroupAnswer result)
        {
            if (result.Status == ResultStatus.Malformed)
                throw new UnavailableException(UnavailableCause.Maintenance, $"It has an earlier feature level. {HowLevelRises}");
            return result.Status == ResultStatus.Ok
                ? result
                : throw new RestoreException(
                    route.Partition == 0 && result.Status == ResultStatus.ConditionFailed
                        ? "The default tenant got keys meanwhile, or another restore has begun. Look at its keys before you repeat the restore."
                        : $"Group {route.Group} has ended the restore of partition {route.Partition} ({result.Status}).");
        }
    }
}
