using RaftKv.Consensus.Groups;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Sessions;

namespace RaftKv.Hosting.Remote;

/// <summary>
/// One session of a client in a group, for the writes of some queues. Each write gets the next number, and is sent once under that number. If the
/// answer is lost, a probe through any node either fetches the result or cancels the write. Used under the <see cref="ClientGate"/>.
/// </summary>
/// <remarks>
/// Invariant: a write gets another number only after an answer has shown that it had no effect (<c>RemoteFailoverTests</c>).
/// Invariant: while a write has to be probed or repeated, no later one is sent. If a later write of the same key has taken effect all the same,
/// the earlier one is refused and not repeated (<c>RemoteFailoverTests</c>).
/// Invariant: a session never advances so far that it forgets a write whose outcome the client does not know.
/// </remarks>
internal sealed class SessionWrites(GroupSender group)
{
    /// <summary>Writes in flight after a cancellation. Each answered write allows one more, up to half of the session's window.</summary>
    private const int FewestInFlight = 8, MostInFlight = SessionLimits.ClientWindow / 2;

    /// <summary>Minimum nanoseconds between two changes of the session that only serve to pass a slow write.</summary>
    private const long RenewalInterval = 250_000_000;

    /// <summary>Ticks after which a recovery probes the unanswered writes. One of them may wait for a transaction, and delay all others.</summary>
    private const int PatientTicks = RemoteExecutor.TicksPerSecond / 4;

    private readonly LinkedList<RemoteRequest> _numbered = new();
    private readonly LinkedList<RequestQueue> _turns = new();
    private ulong _session, _lastSequence;
    private int _maxInFlight = MostInFlight;
    private long _renewableAt;
    private long _receivedBytes;
    private bool _isOpening;

    // True while a numbered write needs a probe or another number.
    private bool _isRecovering;
    private int _recoveryTicks;

    // True while the next number would make the session forget a slow write.
    private bool _isStuck;

    public bool HasRoom => !_isRecovering && !_isStuck && _numbered.Count < _maxInFlight;

    /// <summary>True if the session has no backlog.</summary>
    public bool IsQuiet => HasRoom && _numbered.Count < _maxInFlight / 4;

    private ClientGate Gate => group.Gate;

    /// <summary>Gives a queue with waiting writes a turn in this session. Renewals get the next one.</summary>
    public void Enlist(RequestQueue queue)
    {
        if (queue.Turn.List == _turns)
            return;
        queue.Turn.List?.Remove(queue.Turn);
        queue.Session = this;
        if (queue is { Kind: TrafficKind.Renewal, Window.Count: 0 })
            _turns.AddFirst(queue.Turn);
        else
            _turns.AddLast(queue.Turn);
    }

    /// <summary>Sends one write of each queue in turn.</summary>
    public void SendWaiting(long now)
    {
        _isStuck = false;
        while (HasRoom && _turns.First?.Value is { } queue && group.Connection is { } node)
        {
            // The queue returns with its next answer or tick.
            if (queue.FindNext(now) is not { } write || now < write.Operation.NotBefore)
            {
                _turns.RemoveFirst();
                continue;
            }

            if (!TryNumber(queue, write, now))
                return;
            _turns.RemoveFirst();
            queue.Begin(write);
            if (queue.Waiting.Count > 0)
                _turns.AddLast(queue.Turn);
            _numbered.AddLast(write.Place);
            write.MayHaveEffect = true;
            write.IsProbed = false;
            node.Send(write, write.Operation.Command.Span, now);
        }
    }

    public void OnConnectionChanged()
    {
        foreach (var write in _numbered)
        {
            write.Withdraw();
            _isRecovering = true;
        }
    }

    public void OnTick(long now)
    {
        Expire(now);
        if (_isRecovering && group.Connection is { } node)
        {
            _recoveryTicks++;
            foreach (var write in _numbered.Where(w => w.MayHaveEffect && (w.SentOn is null || (!w.IsProbed && _recoveryTicks > PatientTicks))))
                Probe(write, node, now);
        }

        TryEndRecovery();
        SendWaiting(now);
    }

    public void EndAll(Refusal reason)
    {
        while (_numbered.First is { } first)
        {
            KeepOutcome(first.Value);
            group.Abandon(first.Value, reason);
        }
    }

    public void OnAnswer(RemoteRequest write, in AnswerFrame answer, long now)
    {
        if (answer.Result == ResultStatus.UnknownSession)
            LeaveSessionOf(write);
        switch (answer.Status, answer.Result, write.IsProbed)
        {
            // The next tick sends a probe.
            case (OperationStatus.OutcomeUnknown, _, _) or (not OperationStatus.Completed, _, true):
                _isRecovering = true;
                return;
            case (_, ResultStatus.Forgotten, _) or (_, ResultStatus.UnknownSession, true):
                KeepOutcome(write);
                group.Abandon(write, new(RefusalKind.Other, "its answer was lost, and its group has not kept the result"));
                break;
            case (OperationStatus.Deferred, _, _) or (_, ResultStatus.Cancelled or ResultStatus.UnknownSession, _):
            case (_, ResultStatus.Moved, _) when write.IsOvertaken:
                write.MayHaveEffect = false;
                _isRecovering = true;
                _maxInFlight = FewestInFlight;
                // A node that defers a write would do so again at once.
                if (answer.Status == OperationStatus.Deferred)
                    return;
                break;
            default:
                if (answer.Result is not (null or ResultStatus.Moved))
                    MarkOvertakenBy(write);
                _maxInFlight = Math.Min(_maxInFlight + 1, MostInFlight);
                Gate.End(write, answer);
                ConfirmIfIdle(write, answer.Body.Length);
                break;
        }

        TryEndRecovery();
        SendWaiting(now);
    }

    /// <summary>Lets the group drop long results that no further write would acknowledge.</summary>
    private void ConfirmIfIdle(RemoteRequest answered, int resultBytes)
    {
        _receivedBytes += resultBytes;
        if (_numbered.Count > 0 || _turns.Any(static queue => queue.Waiting.Count > 0))
            return;
        if (_receivedBytes >= ResultReceipt.DueBytes && _session != 0)
            group.Add(RemoteRequest.Rent(new ResultReceipt(answered.Operation.Route, _session, ++_lastSequence, group.Now), answered.Tenant));
        _receivedBytes = 0;
    }

    private static void Probe(RemoteRequest write, NodeConnection node, long now)
    {
        using var probe = new PooledBuffer();
        ResolveOutcomeCommand.EncodeProbe(probe, write.Operation.Request.Session, write.Operation.Request.Sequence);
        write.Withdraw();
        write.IsProbed = true;
        node.Send(write, probe.Span, now);
    }

    private static void MarkOvertakenBy(RemoteRequest write)
    {
        var later = write.Operation;
        for (var place = write.Place.Previous; place is not null; place = place.Previous)
        {
            var earlier = place.Value.Operation;
            place.Value.IsOvertaken |= place.Value.Queue == write.Queue && earlier.Route == later.Route
                && !(earlier.HasSingleHash && later.HasSingleHash && earlier.KeyHash != later.KeyHash);
        }
    }

    /// <summary>When no outcome is open, the writes without effect return to the head of their queues.</summary>
    private void TryEndRecovery()
    {
        if (!_isRecovering || _numbered.Last?.Value.MayHaveEffect is true || _numbered.Any(static w => w.MayHaveEffect))
            return;
        _isRecovering = false;
        _recoveryTicks = 0;
        while (_numbered.Last is { } last)
        {
            _numbered.RemoveLast();
            var queue = last.Value.Queue!;
            Enlist(queue);
            if (last.Value.IsOvertaken)
                group.Abandon(last.Value, new(RefusalKind.Other, "it had to be sent again, but a later write of this client had taken effect"));
            else
                queue.Repeat(last.Value);
        }
    }

    private bool TryNumber(RequestQueue queue, RemoteRequest write, long now)
    {
        var oldest = _numbered.First;
        while (oldest is not null && oldest.Value.Operation.Request.Session != _session)
            oldest = oldest.Next;
        var sequence = _lastSequence + 1;
        var unanswered = oldest?.Value.Operation.Request.Sequence ?? sequence;
        if (sequence - unanswered >= SessionLimits.ClientWindow)
        {
            // The slow write stays behind in its session.
            _isStuck = now < _renewableAt;
            if (_isStuck)
                return false;
            _renewableAt = now + RenewalInterval;
            _session = 0;
        }

        if (_session == 0)
        {
            Open(queue, write);
            return false;
        }

        _lastSequence = sequence;
        write.Operation.Request = new RequestId(group.Group, _session, sequence);
        CommandEnvelope.RequireLevel(write.Operation.Command.WritableSpan, OwnedSession.Level);
        CommandEnvelope.SetIdentity(write.Operation.Command.WritableSpan, _session, sequence, unanswered);
        return true;
    }

    /// <summary>The request names the route of a write, so that the node tells at once if the partition has left the group.</summary>
    private void Open(RequestQueue queue, RemoteRequest write)
    {
        if (_isOpening)
            return;
        _isOpening = true;
        var opening = new Opening(this, queue) { Kind = OperationKind.Write, Route = write.Operation.Route, Deadline = write.Operation.Deadline };
        OpenSessionCommand.Encode(opening.Command);
        opening.Begin();
        group.Add(RemoteRequest.Rent(opening, write.Tenant));
    }

    private void OnOpened(Operation opening, RequestQueue queue)
    {
        _isOpening = false;
        if (opening.Result.Span is [(byte)ResultStatus.Ok, ..])
        {
            _session = new CommandResult(opening.Result.Span).Revision;
            _lastSequence = 0;
        }
        else if (opening.Status != OperationStatus.OutcomeUnknown && group.Now < opening.Deadline && queue.Session == this)
        {
            foreach (var write in queue.Waiting.Where(w => w.Operation.Route == opening.Route).ToList())
            {
                write.Operation.Result.Write(opening.Result.Span);
                Gate.End(write, opening.Status, opening.Refusal);
            }
        }

        SendWaiting(group.Now);
    }

    private void Expire(long now)
    {
        for (var place = _numbered.First; place is not null;)
        {
            var write = place.Value;
            place = place.Next;
            if (!write.IsExpired(now))
                continue;
            KeepOutcome(write);
            group.Expire(write);
        }
    }

    /// <summary>Leaves the session of a write that ends as unknown, so that the session can tell its outcome for an hour.</summary>
    private void KeepOutcome(RemoteRequest write)
    {
        if (!write.MayHaveEffect)
            return;
        MarkOvertakenBy(write);
        LeaveSessionOf(write);
    }

    private void LeaveSessionOf(RemoteRequest write)
    {
        if (write.Operation.Request.Session == _session)
            _session = 0;
    }

    private sealed class Opening(SessionWrites writes, RequestQueue queue) : Operation
    {
        protected internal override void OnCompleted()
        {
            using (writes.Gate.Enter())
                writes.OnOpened(this, queue);
            Command.Dispose();
            Result.Dispose();
        }
    }
}
