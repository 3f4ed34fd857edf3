using RaftKv.Consensus.Groups.Peers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;

namespace RaftKv.Consensus.Groups.Requests;

/// <summary>
/// Writes of this node's callers that were forwarded to the leader and are not answered yet, within a window of bytes.
/// </summary>
/// <remarks>
/// Invariant: after the leader has declined a write, no ordered write is sent until the leader has answered all that
/// were on their way, or these wait to be sent again. The next one is marked as the first: see <see cref="PeerRequests"/>
/// (ForwardedOperationTests).
/// Invariant: no backlog closes the window to another tenant or to an urgent write (RemoteGroupTests).
/// </remarks>
internal sealed class ForwardedWrites(NodeConfiguration configuration)
{
    /// <summary>
    /// Minimum number of window bytes that a write counts as. Otherwise thousands of small writes would delay other
    /// tenants.
    /// </summary>
    private const int MinWindowBytes = 2048;

    /// <summary>
    /// Usual time in nanoseconds after which writes are sent again although an answer is missing: the write may wait at the leader
    /// for a transaction.
    /// </summary>
    private const long LongestInterruption = 250_000_000;

    private readonly Dictionary<ulong, Operation> _requests = [];

    // Writes by the number of their overdue copy.
    private readonly Dictionary<ulong, Operation> _overdue = [];
    private readonly TenantAmounts _tenantBytes = new();
    private long _bytes;
    private int _ordered;
    private long _interruptedUntil = long.MinValue;

    /// <summary>
    /// True if ordered writes have waited long enough for missing answers. The unanswered ones must then be sent again: the leader declines
    /// them after the next write that is marked as the first, and later writes would overtake them.
    /// </summary>
    public bool AreAnswersOverdue(long now) => _interruptedUntil != long.MinValue && now >= _interruptedUntil && _ordered > 0;

    /// <summary>Remembers the unanswered copy of a write that is about to be sent again, in place of any earlier one.</summary>
    public void MarkOverdue(Operation write)
    {
        ForgetOverdue(write);
        _overdue.Add(write.OverdueAs = write.ForwardedAs, write);
    }

    /// <summary>An overdue copy that the leader declines never takes effect, so its write can still end with a refusal.</summary>
    public void OnLateAnswer(ulong request, ForwardAnswer answer)
    {
        if (!_overdue.TryGetValue(request, out var write))
            return;
        ForgetOverdue(write);
        if (answer == ForwardAnswer.Declined)
            write.Attempts--;
    }

    /// <summary>Call when <see cref="Operation.Attempts"/> no longer counts the earlier copies of a write.</summary>
    public void ForgetOverdue(Operation write)
    {
        if (write.OverdueAs != 0)
            _overdue.Remove(write.OverdueAs);
        write.OverdueAs = 0;
    }

    /// <summary>Returns the write with this request number, or null.</summary>
    public Operation? GetWrite(ulong request) => _requests.GetValueOrDefault(request);

    /// <summary>
    /// True if a write fits into its tenant's window, which shrinks by three quarters of the other tenants' bytes. Urgent writes always
    /// fit. So does a tenant's first write, if it is short or all windows together have room.
    /// </summary>
    public bool HasRoomFor(Operation operation, uint tenant)
    {
        var own = _tenantBytes.Of(tenant);
        var window = configuration.MaxForwardedBytes - ((_bytes - own) * 3 / 4);
        var bytes = WindowBytesOf(operation);
        var isFirstWithRoom = own == 0 && (bytes <= MinWindowBytes || _bytes < configuration.MaxForwardedBytes * 4 / 3);
        return isFirstWithRoom || own + bytes <= window || !DelayedTenants.CanDelay(operation);
    }

    /// <summary>Sends a write to the leader. Returns false if it has to wait for answers to earlier writes.</summary>
    public bool TrySend(Operation operation, uint tenant, ulong leader, IGroupAccess group)
    {
        var isOrdered = CommandEnvelope.Kind(operation.Command.Span).IsOrdered();
        var isInterrupted = _interruptedUntil != long.MinValue;
        var isFirst = isOrdered && _ordered == 0;
        if (isOrdered && isInterrupted && !isFirst)
            return false;
        if (isFirst)
            _interruptedUntil = long.MinValue;
        _ordered += isOrdered ? 1 : 0;
        operation.CountedFor = tenant;
        Count(tenant, WindowBytesOf(operation));
        (operation.SentTo, operation.ForwardedAs) = (leader, group.Writes.NextRequestNumber());
        _requests.Add(operation.ForwardedAs, operation);
        var trace = group.FeatureLevel >= ForwardCodec.TraceLevel ? operation.Trace : default;
        var skipsQueue = operation.SkipsFairQueue && group.FeatureLevel >= ForwardCodec.SkipsQueueLevel;
        group.Outbox.AddForward(leader, group.Group, operation.ForwardedAs, operation.Command.Span, isFirst, trace, skipsQueue);
        (group as IReplicaAccess)?.WakeForRequest();
        return true;
    }

    /// <summary>The leader has declined a write: further writes wait for the answers that are missing.</summary>
    public void OnDeclined(IGroupAccess group)
    {
        if (_interruptedUntil == long.MinValue)
            _interruptedUntil = group.Now + configuration.OverdueAfter(LongestInterruption);
    }

    /// <summary>Removes a write that was answered or is sent to another node.</summary>
    public void Remove(Operation operation)
    {
        _requests.Remove(operation.ForwardedAs);
        Count(operation.CountedFor, -WindowBytesOf(operation));
        _ordered -= CommandEnvelope.Kind(operation.Command.Span).IsOrdered() ? 1 : 0;
        (operation.SentTo, operation.ForwardedAs) = (0, 0);
    }

    private void Count(uint tenant, long bytes)
    {
        _bytes += bytes;
        _tenantBytes.Add(tenant, bytes);
    }

    /// <summary>
    /// Returns the bytes that a command counts as in the window: at most half of it, so that a large one leaves room
    /// for others.
    /// </summary>
    private long WindowBytesOf(Operation operation) =>
        Math.Min(Math.Max(operation.Command.Length, MinWindowBytes), (configuration.MaxForwardedBytes + 1) / 2);
}
