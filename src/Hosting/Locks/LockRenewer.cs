using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Locks;
using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Locks;

/// <summary>
/// Renews the locks that callers of this node hold. One log entry renews all locks of a group. A lock whose partition
/// moves, or whose group does not answer, is renewed alone. Thread-safe.
/// Invariant: the time to live of a lock also counts while the machine is suspended, so its holder learns of the loss
/// (<c>LockTests</c>).
/// </summary>
internal sealed class LockRenewer : IDisposable
{
    /// <summary>Maximum time between two checks for locks that ended while the machine was suspended.</summary>
    private static readonly TimeSpan LongestPause = TimeSpan.FromSeconds(1);

    private readonly IOperationExecutor _executor;
    private readonly Lock _gate = new();
    private readonly HashSet<HeldLock> _held = [];
    private readonly ITimer _timer;
    private long _next = long.MaxValue;

    public LockRenewer(IOperationExecutor executor)
    {
        _executor = executor;
        _timer = Clock.CreateTimer(static renewer => ((LockRenewer)renewer!).OnTimer(), this, Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);
    }

    /// <summary>Gets the unexpected exceptions of the timer.</summary>
    public Action<Exception>? OnDefect { get; set; }

    /// <summary>Returns true if another cluster has taken the place of the one that granted the locks.</summary>
    public Func<bool>? IsClusterReplaced { get; init; }

    /// <summary>Gets the exceptions of callbacks of <see cref="HeldLock.Lost"/>.</summary>
    public ILogger Logger { get; set; } = NullLogger.Instance;

    public ClientClock Clock => ClientClock.Of(_executor);

    /// <summary>See <see cref="IOperationExecutor.Now"/>.</summary>
    public long Now => _executor.Now;

    /// <summary>Returns the renewer that a client shares with those of the other tenants.</summary>
    public static LockRenewer Of(TenantClient client) => client.Context.Share(() => new LockRenewer(client.Executor));

    /// <summary>Returns the time that has passed since a value of <see cref="Now"/>.</summary>
    public TimeSpan Since(long time) => TimeSpan.FromTicks((Now - time) / 100);

    /// <summary>Renews a lock from now on, until it is lost or removed.</summary>
    public void Add(HeldLock held)
    {
        lock (_gate)
        {
            _held.Add(held);
            if (held.RenewalDue < _next)
                Schedule(held.RenewalDue);
        }
    }

    /// <summary>Stops the renewals of a lock. A renewal under way can still take effect.</summary>
    public void Remove(HeldLock held)
    {
        lock (_gate)
            _held.Remove(held);
    }

    /// <summary>True if the node has stopped.</summary>
    public bool HasStopped { get; private set; }

    /// <summary>Stops all renewals. Locks that are still held are lost after their time to live.</summary>
    public void Dispose()
    {
        HasStopped = true;
        _timer.Dispose();
    }

    /// <summary>Renews all locks of a group, each with a request of its own.</summary>
    public Task RenewAllAsync(uint group)
    {
        lock (_gate)
            return Task.WhenAll(_held.Where(held => !held.IsLost && held.Route.Group == group).Select(static held => held.RenewAsync()));
    }

    /// <summary>Lets a time pass for all locks at once, for the clock of a test.</summary>
    public Task SkipTimeAsync(TimeSpan time)
    {
        lock (_gate)
            return Task.WhenAll(_held.Select(held => held.SkipTimeAsync(time)));
    }

    /// <summary>Renews the locks that are due. A defect costs these renewals, not the process (<c>LockTests</c>).</summary>
    internal void OnTimer()
    {
        try
        {
            RenewDue();
        }
#pragma warning disable CA1031 // see the summary
        catch (Exception e)
#pragma warning restore CA1031
        {
            // The timer is set. If the defect stays, holders learn of it by the loss of their locks.
            OnDefect?.Invoke(e);
        }
    }

    private void RenewDue()
    {
        List<HeldLock> due;
        var areAllLost = IsClusterReplaced?.Invoke() is true;
        lock (_gate)
        {
            // Stays only if an exception prevents the next schedule.
            _timer.Change(LongestPause, Timeout.InfiniteTimeSpan);
            var now = Now;
            foreach (var ended in _held.Where(held => areAllLost || held.EndsAt < Now || held.IsTenantDropped))
                ended.MarkLost();
            _held.RemoveWhere(static held => held.IsLost || held.Lost.IsCancellationRequested);
            if (now < _next && _held.Count > 0)
            {
                Schedule(_next);
                return;
            }

            // Locks that are due soon are renewed too. So locks with the same time to live soon share one entry.
            due = [.. _held.Where(held => held.RenewalDue - now <= held.RenewalInterval.Ticks * 50)];
            foreach (var held in due)
                held.RenewalDue = now + (held.RenewalInterval.Ticks * 100);
            Schedule(_held.Count == 0 ? long.MaxValue : _held.Min(static held => held.RenewalDue));
        }

        foreach (var group in due.GroupBy(static held => held.Route.Group))
        {
            foreach (var some in group.Chunk(RenewLocksCommand.MaxLocks))
                _ = RenewAsync(group.Key, some);
        }
    }

    private void Schedule(long at)
    {
        _next = at;
        // Timers truncate the time to whole milliseconds.
        var left = at == long.MaxValue ? Timeout.InfiniteTimeSpan : TimeSpan.FromMilliseconds(Math.Ceiling(-Since(at).TotalMilliseconds));
        if (at != long.MaxValue)
            left = left < TimeSpan.Zero ? TimeSpan.Zero : left < LongestPause ? left : LongestPause;
        _timer.Change(left, Timeout.InfiniteTimeSpan);
    }

    /// <summary>Renews locks of one group with one command.</summary>
    internal async Task RenewAsync(uint group, HeldLock[] locks)
    {
        var askedAt = Now;
        var answers = await SendRenewalsAsync(group, locks).ConfigureAwait(false);
        for (var i = 0; i < locks.Length; i++)
        {
            if (i < answers.Length && answers[i] == (byte)LockRenewal.Done)
                locks[i].RestartTimeToLive(askedAt);
            else if (i < answers.Length && answers[i] == (byte)LockRenewal.Lost)
                locks[i].MarkLost();
            else
                _ = locks[i].RenewAsync();
        }
    }

    /// <summary>Returns the result for each lock; nothing if the outcome is unknown.</summary>
    private async Task<byte[]> SendRenewalsAsync(uint group, HeldLock[] locks)
    {
        if (group == PartitionRoute.Unknown.Group)
            return [];
        var operation = PendingOperation<byte[]>.Rent();
        // The group's own partition: a transaction that waits in a tenant's partition does not delay the command.
        (operation.Route, operation.Kind) = (new PartitionRoute(group, 0), OperationKind.Write);
        operation.Deadline = _executor.Now + (long)(locks.Min(static held => held.RenewalInterval).TotalMilliseconds * 1_000_000);
        RenewLocksCommand.EncodeEmpty(operation.Command);
        foreach (var held in locks)
            RenewLocksCommand.Add(operation.Command, held.Route.Partition, held.Key, held.OwnerKey, held.FencingToken, held.Milliseconds);
        return await operation.RunAsync(
            _executor,
            static o =>
                o.Status == OperationStatus.Completed && new CommandResult(o.Result.Span) is { Status: ResultStatus.Ok } result
                    ? result.Body.ToArray()
                    : [],
            default).ConfigureAwait(false);
    }
}
