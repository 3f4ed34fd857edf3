using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting.Keys;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Collections;

/// <summary>
/// The pause of a queue. It is an ordinary key in the queue's partition, which workers read before they take messages. Each object remembers
/// its own last read. Thread-safe.
/// </summary>
/// <remarks>Invariant: after <see cref="SetAsync"/>, only a take that is already under way delivers messages (<c>QueuePauseTests</c>).</remarks>
internal sealed class QueuePause(StoredQueue queue)
{
    /// <summary>The prefix of the queue follows it in the key.</summary>
    public const string KeyPrefix = LibraryKeys.Pauses;

    /// <summary>Time for which workers rely on a read that has found no pause. It does not follow the clock of a test.</summary>
    public static readonly TimeSpan ReadInterval = TimeSpan.FromSeconds(1);

    /// <summary>Below this level a node can run version 0.5, whose workers would ignore the pause.</summary>
    private const int Level = 6;

    private const long Never = long.MinValue;

    private readonly byte[] _key = Encoding.UTF8.GetBytes(KeyPrefix + queue.Prefix);

    // Timestamp from before the last read that has found no pause.
    private long _absentAt = Never;
    private QueuePause? _original;

    /// <summary>True if a worker may take messages without another read.</summary>
    public bool IsKnownAbsent => Volatile.Read(ref _absentAt) is not Never and var at && Client.Clock.GetElapsedTime(at) < ReadInterval;

    private TenantClient Client => queue.Client;

    /// <summary>Returns an object that begins with the last read of this one, and reports its own reads to this one.</summary>
    public QueuePause Copy() => new(queue) { _absentAt = Volatile.Read(ref _absentAt), _original = this };

    /// <summary>Returns true if the queue is paused. The quota does not count the read, and it has no span.</summary>
    public async ValueTask<bool> BlocksTakesAsync(CancellationToken cancellationToken)
    {
        if (IsKnownAbsent)
            return false;
        RequestMetrics.SuppressSpans();
        var askedAt = Client.Clock.GetTimestamp();
        // A poll is the one read that nodes do not charge to a client's quota. It answers WrongKind for a key with a plain value.
        var poll = Client.Rent<bool>(_key, OperationKind.Read, null, continues: true);
        QueuePeekCommand.Encode(poll.Command, _key, queue.CanPoll);
        if (await Client.RunAtLevelAsync(poll, HasFoundKey, cancellationToken).ConfigureAwait(false))
            return true;
        Volatile.Write(ref _absentAt, askedAt);
        if (_original is not null)
            Volatile.Write(ref _original._absentAt, askedAt);
        return false;
    }

    public async Task<bool> IsSetAsync(CancellationToken cancellationToken) =>
        await Client.GetAsync(_key, default, cancellationToken).ConfigureAwait(false) is not null;

    /// <summary>Stores the pause, and waits until no worker relies on an earlier read.</summary>
    /// <param name="isBeyondQuota">True if a full tenant gets the key too.</param>
    /// <param name="cancellationToken">Ends the wait.</param>
    public async Task SetAsync(bool isBeyondQuota, CancellationToken cancellationToken)
    {
        var command = CollectionCommands.Encode(into => PutCommand.Encode(into, _key, "1"u8));
        if (isBeyondQuota)
            Client.WaiveQuota(command, CommandKind.PutBeyondQuota);
        var put = Client.Rent<ResultStatus>(_key, OperationKind.Write, null);
        put.Command.Write(command);
        await Client.RunWhenAllowedAsync(
            put, FindLevelObstacle, () => !Client.Level!.IsBlocked(Level), static done => TenantClient.ReadOk(done).Status, cancellationToken)
            .ConfigureAwait(false);
        // Timers round down, so the wait gets another millisecond.
        await Client.Clock.DelayAsync(ReadInterval + TimeSpan.FromMilliseconds(1), cancellationToken).ConfigureAwait(false);
    }

    public Task ClearAsync(CancellationToken cancellationToken) => Client.DeleteAsync(_key, default, cancellationToken).AsTask();

    private static bool HasFoundKey(PendingOperation<bool> poll) =>
        TenantClient.ReadResult(poll).Status == ResultStatus.WrongKind || TenantClient.ReadOk(poll).Status != ResultStatus.Ok;

    private string? FindLevelObstacle() => Client.Executor.FeatureLevel >= Level || Client.Level?.Current >= Level ? null
        : $"Pauses of queues need feature level {Level}, which the cluster does not have: "
            + $"{Client.Level?.DescribeObstacle(Level) ?? "upgrade all nodes"}. Nothing was changed.";
}
