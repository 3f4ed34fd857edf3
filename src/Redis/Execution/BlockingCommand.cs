using RaftKv.Consensus.Groups;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Execution;

/// <summary>
/// Base class of commands that wait for data, such as BLPOP. The first attempt is the command that does not wait. If it finds nothing, the client
/// joins the <see cref="WaitQueues"/> of its keys, and attempts a single key whenever it has the turn there. Between attempts its operation
/// <see cref="IsResting"/>: it is done and unanswered, and each run of the connection checks <see cref="CanContinue"/>.
/// </summary>
/// <remarks>
/// Invariant: only the connection begins attempts. So none begins after the client is gone or its time is over, and the result of one that is
/// under way is delivered (<c>BlockingTests</c>).
/// An attempt that finds nothing must not write its key, or the client would wake itself.
/// </remarks>
internal abstract class BlockingCommand(WaitRule rule) : SteppedCommand
{
    /// <summary>Joining and leaving queues takes a lock that all clients share.</summary>
    private const int MaxKeys = 1024;

    /// <summary>Memory of a place in a queue, beside its key.</summary>
    private const int PlaceBytes = 160;

    /// <summary>Milliseconds. Timers do not accept much more.</summary>
    private const long MaxTimerPeriod = int.MaxValue;

    private RespSession _session = null!;
    private ReplyPlan _reply;
    private byte[][] _keys = [];
    private WaitQueues.Waiter? _waiter;
    private WaitQueues.Place? _turn;
    private long _bytes;
    private long _attemptedAt;
    private long _startedAt;
    private long _millisecondsLeft;
    private ITimer? _timer;

    // Set by other threads: the wait is over, and the error that replaces the null reply.
    private volatile bool _isOver;
    private volatile string? _error;

    public bool IsResting { get; private set; }

    /// <summary>True if no further attempt may begin.</summary>
    public bool HasEnded => _isOver || _session.IsDisconnecting;

    public bool CanContinue => HasEnded || _waiter!.Turn is not null;

    public override long Bytes => _bytes;

    /// <summary>Index of the key of the latest attempt, among the awaited keys; null for the first attempt, which has all of them.</summary>
    protected int? AttemptedKey => _turn?.KeyIndex;

    private WaitQueues Queues => _session.Server.WaitQueues;

    /// <summary>Reads a timeout in seconds, which may have a fraction. Returns an error text, or null.</summary>
    public static string? ReadSeconds(ReadOnlySpan<byte> argument, out long milliseconds)
    {
        var isNumber = RespNumbers.TryParseFloat(argument, out var seconds);
        milliseconds = (long)Math.Ceiling(seconds * 1000);
        // Redis takes milliseconds that overflow for negative ones.
        return !isNumber ? "ERR timeout is not a float or out of range"
            : milliseconds < 0 || seconds * 1000 > long.MaxValue ? "ERR timeout is negative" : null;
    }

    /// <summary>Makes an encoded command wait while it finds nothing, except inside MULTI. The reply after the timeout is a null array.</summary>
    /// <param name="reply">The plan of the command that does not wait. It also answers the later attempts.</param>
    /// <param name="awaited">The arguments whose changes the client waits for.</param>
    /// <param name="milliseconds">0 to wait for ever.</param>
    public ReplyPlan Begin(RespSession session, CommandSink sink, in ReplyPlan reply, RespArguments a, KeyPositions awaited, long milliseconds)
    {
        if (sink.IsExec)
            return reply;
        var count = awaited.Last - awaited.First + 1;
        if (count > MaxKeys)
            return ReplyPlan.Fail($"ERR the command would wait for {count} keys; the limit is {MaxKeys} keys");
        (_session, _reply, _keys, _millisecondsLeft) = (session, reply, new byte[count][], milliseconds);
        for (var i = 0; i < count; i++)
            _bytes += PlaceBytes + (_keys[i] = a[awaited.First + i].ToArray()).Length;
        (_attemptedAt, _startedAt) = (Queues.Now, session.Server.Clock.GetTimestamp());
        return Plan with { ReturnsValue = reply.ReturnsValue, HandlesFailures = true };
    }

    /// <summary>Ends the wait with an error, or like a timeout. Callable from any thread.</summary>
    public void Interrupt(string? error)
    {
        _error = error;
        _isOver = true;
        _session.Wake();
    }

    /// <summary>A connection cannot attempt while its client does not read earlier replies. Other clients must not wait for that.</summary>
    public void SetAway(bool isAway) => Queues.SetAway(_waiter!, isAway);

    /// <summary>Gives up the places in the queues. Called once, for <see cref="RespSession.Blocked"/>.</summary>
    public void Leave()
    {
        _session.Blocked = null;
        IsResting = false;
        _timer?.Dispose();
        Queues.Leave(_waiter!);
    }

    public sealed override bool ContinueAfterSplit(RespSession session, RespOperation operation)
    {
        session.Blocked?.Leave();
        return base.ContinueAfterSplit(session, operation);
    }

    /// <summary>Encodes a later attempt: one command of the state machine for one of the awaited keys.</summary>
    protected abstract void EncodeAttempt(PooledBuffer into, ReadOnlySpan<byte> key);

    /// <summary>True if the client should go on waiting after the results of an attempt.</summary>
    protected abstract bool HasFoundNothing(ResultCursor results);

    /// <summary>True if the key of an attempt is missing. As in Redis, a client that waits also goes on if the key has another kind.</summary>
    protected bool IsAbsent(ResultStatus status) => status == ResultStatus.NotFound || (status == ResultStatus.WrongKind && AttemptedKey is not null);

    protected sealed override bool Continue(RespSession session, RespOperation operation, ref ResultCursor results)
    {
        var isAnswered = (!IsResting && !TryRest(operation)) || (CanContinue && !TryAttempt(operation));
        if (isAnswered)
            session.Blocked?.Leave();
        return isAnswered;
    }

    /// <summary>Handles the outcome of an attempt. Returns false if it has written the reply.</summary>
    private bool TryRest(RespOperation operation)
    {
        var wasAnswered = operation.Status == OperationStatus.Completed;
        var results = wasAnswered ? new ResultCursor(operation, operation.Plan.IsBatch) : default;
        // A client that already waits survives a time without a leader, unless its write may have taken effect.
        var goesOn = wasAnswered ? (!operation.Plan.IsBatch || results.Overall.Status == ResultStatus.Ok) && HasFoundNothing(results)
            : _turn is not null && !operation.IsTenantMissing
                && (operation.Status == OperationStatus.Unavailable || operation.Kind != OperationKind.Write);
        if (!goesOn)
        {
            operation.Plan = _reply.AsBatch(operation.Plan.IsBatch);
            return !OperationReply.Write(_session, operation);
        }

        if (_turn is not null)
            Queues.EndTurn(_waiter!, _turn, _attemptedAt, wasAnswered);
        else if (!TryJoin(operation.IsTransaction ? 0 : results.Overall.Revision))
            return false;
        IsResting = true;
        return true;
    }

    private bool TryJoin(ulong revision)
    {
        var server = _session.Server;
        _waiter = Queues.TryJoin(_session, _keys, rule, _attemptedAt, revision);
        if (_waiter is null)
        {
            _session.Writer.Error($"ERR the keys that the tenant's clients wait for would take more than {server.Limits.MaxAwaitedBytes} bytes");
            return false;
        }

        _session.Blocked = this;
        if (_millisecondsLeft == 0)
            return true;
        _millisecondsLeft -= (long)server.Clock.GetElapsedTime(_startedAt).TotalMilliseconds;
        _timer = server.Clock.CreateTimer(static c => ((BlockingCommand)c!).SetTimer(), this, Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);
        SetTimer();
        return true;
    }

    private void SetTimer()
    {
        var period = Math.Min(_millisecondsLeft, MaxTimerPeriod);
        _millisecondsLeft -= period;
        if (period > 0)
            _timer!.Change(TimeSpan.FromMilliseconds(period), Timeout.InfiniteTimeSpan);
        else
            Interrupt(_error);
    }

    /// <summary>Prepares the next attempt. Returns false if the wait is over; the reply is written then.</summary>
    private bool TryAttempt(RespOperation operation)
    {
        if (HasEnded)
        {
            WriteEnd();
            return false;
        }

        (_turn, _attemptedAt, IsResting) = (_waiter!.Turn!, Queues.Now, false);
        operation.Command.Clear();
        EncodeAttempt(operation.Command, _keys[_turn.KeyIndex]);
        var (kind, keys) = (CommandEnvelope.Kind(operation.Command.Span), new RequestKeys(_session.Keys));
        // The partition may have been split during the wait. If the tenant was dropped, the router gives that as the reason.
        if (!CommandSink.TryAddKeys(operation.Command.Span, ref keys) && keys.Route != PartitionRoute.Unknown)
        {
            _session.Writer.Error(Replies.KeysApart);
            return false;
        }

        // This also tells the node that the dates of the new command are not converted yet.
        operation.HasDates = kind == CommandKind.StreamDeliver;
        operation.Address(keys);
        operation.Kind = kind.IsReadOnly() ? OperationKind.Read : OperationKind.Write;
        operation.Plan = operation.Plan with { IsBatch = false };
        _session.CountOperation(operation.Command.Length);
        return true;
    }

    private void WriteEnd()
    {
        if (_session.IsServerStopping)
            _session.Writer.Error("CLUSTERDOWN the wait ended because this node is stopping; nothing was changed; retry at another node");
        // The client is gone. The commands behind this one must not take elements either.
        else if (_session.IsDisconnecting)
            _session.ClosesAfterReply = true;
        else if (_error is { } error)
            _session.Writer.Error(error);
        else
            _session.Writer.NullArray();
    }
}
