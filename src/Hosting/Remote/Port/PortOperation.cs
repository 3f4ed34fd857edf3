using System.Buffers.Binary;
using System.Diagnostics;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Consensus.Groups.Transactions;
using RaftKv.Consensus.Tenants;
using RaftKv.Consensus.Transport;
using RaftKv.Engine;
using RaftKv.Engine.Budgets;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;
using RaftKv.Engine.State.Sessions;
using RaftKv.Engine.Store;
using RaftKv.Hosting.Audit;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Remote;

/// <summary>The request of a client on its way through the node. Its end sends the answer. Pooled.</summary>
internal sealed class PortOperation : Operation, IRemoteCaller, IPoolWork
{
    /// <summary>Nanoseconds for which a node keeps a request, whose client may be gone. A client with more time sends it again.</summary>
    private const long LongestStay = 60_000_000_000;

    /// <summary>Approximate memory of an operation without its command.</summary>
    private const int OwnBytes = 512;

    /// <summary>Limit for the results of a transaction's first attempt. Longer ones need room among the answers, and another attempt.</summary>
    private const int FirstResultBytes = 32 << 10;

    private static readonly ObjectPool<PortOperation> Pool = new(1_024);

    private PortRequests _requests = null!;
    private string _account = "";
    private int _counted;
    private MemoryAccount.Allotment? _input, _reply;

    // Length of the result for which a read has had no room; otherwise 0.
    private int _lackedBytes;
    private long _startedAt;
    private TenantLimiter? _limiter;
    private bool _hasMoreTime;

    // Whether a transaction with a long frame has found room; null for other requests.
    private bool? _hasRoomAsCommand;

    public ulong Id { get; private set; }

    public RequestType Type { get; private set; }

    /// <summary>Counts the bytes of the result in the place of the quota; null for none.</summary>
    public Pace? Pace { get; set; }

    /// <summary>The record of the audit log that awaits the outcome; null for none.</summary>
    public AuditAction? Audited { get; set; }

    /// <summary>True if the request appears in the metrics, under its tenant.</summary>
    public bool IsMeasured { get; set; }

    /// <summary>See <see cref="RequestFrame.IsFollowUp"/>. The node cannot check this.</summary>
    public bool IsClaimedFollowUp { get; private set; }

    /// <inheritdoc cref="RequestFrame.IsDebt"/>
    public bool IsDebt { get; private set; }

    /// <summary>True if the quota counts the request at its end, because a take that finds no message is a follow-up.</summary>
    public bool IsCountedTake { get; set; }

    public CommandKind CommandKind => CommandEnvelope.Kind(Command.Span);

    internal override bool HasOwnIdentity => true;

    // A client marks a renewal that needs no order. The pace bounds the time that these take from other tenants.
    internal override bool SkipsFairQueue => IsClaimedFollowUp && Pace is not null && CommandKind == CommandKind.RenewLock;

    // To a question for an outcome, Moved would mean that the write had no effect.
    internal override bool CanPartitionMove => CommandKind != CommandKind.ResolveOutcome;

    protected internal override int MaxTransactionResultBytes => 2 * CommandLimits.ResultCeiling;

    protected internal override bool NeedsResultLength => Connection.Port.Memory.Replies.IsBusy && CommandKind == CommandKind.Get;

    private MemoryAccount.Allotment Reply => _reply ??= Connection.Port.Memory.Replies.Begin(_account, Connection);

    private PortConnection Connection => _requests.Connection;

    /// <summary>Copies a request, and counts it for a tenant. Returns null if the node's memory has no room.</summary>
    public static PortOperation? TryRent(PortRequests requests, in RequestFrame request, string account)
    {
        var port = requests.Connection.Port;
        var bytes = request.Command.Length + OwnBytes;
        // The coordinator copies the batch into its parts, and these into the votes.
        if (request.Type == RequestType.Transaction)
            bytes = (3 * bytes) + FirstResultBytes;
        // A transaction keeps no input. It needs the client's Proceed, which can be behind a frame that waits for that memory.
        bool? hasRoomAsCommand = null;
        if (requests.Connection.HasFrameMemory && request.Type == RequestType.Transaction)
            hasRoomAsCommand = port.Memory.CanLeaveInput(account, bytes);
        else if (requests.Connection.HasFrameMemory)
            bytes = OwnBytes;
        else if (!port.Memory.HasRoom(account, bytes))
            return null;
        if (!Pool.TryTake(out var operation))
            operation = new PortOperation();
        operation.Command.Write(request.Command);
        port.Memory.Add(account, bytes);
        requests.Owner.AddOpenRequests(1);
        var timeout = request.TimeoutMilliseconds * 1_000_000L;
        operation._requests = requests;
        operation._account = account;
        operation._counted = bytes;
        operation._hasRoomAsCommand = hasRoomAsCommand;
        operation._input = hasRoomAsCommand.HasValue ? null : requests.Connection.TakeFrameMemory();
        operation._hasMoreTime = timeout > LongestStay;
        operation._startedAt = port.Metrics is { MeasuresRequests: true } ? Stopwatch.GetTimestamp() : 0;
        operation.Id = request.Id;
        operation.Type = request.Type;
        operation.Kind = request.Type == RequestType.Transaction ? OperationKind.Write : (OperationKind)request.Type;
        operation.HasDates = request.HasDates;
        operation.IsForReader = requests.Grant.Role == TokenRole.ReadOnly;
        operation.IsClaimedFollowUp = request.IsFollowUp;
        operation.IsDebt = request.IsDebt;
        operation.Deadline = port.Runtime.Now + Math.Min(timeout, LongestStay);
        operation.Route = new PartitionRoute(request.Group, CommandEnvelope.Partition(request.Command));
        operation.Attempts = 0;
        operation.Begin();
        return operation;
    }

    /// <summary>False if the tenant has its share of the input already. An administrator's connection must go on for other tenants.</summary>
    public bool HasMemory() =>
        (_hasRoomAsCommand ?? _input?.TryPassTo(_account) ?? !Connection.Port.Memory.HasBacklog(_account)) || CommandKind.IsUrgent();

    /// <summary>Ends the request without effect, and makes the client send it again.</summary>
    public void Defer(Refusal reason) => Complete(OperationStatus.Deferred, reason);

    /// <summary>Submits the operation to its group. A read of one key at its leader needs no other thread.</summary>
    public void Run()
    {
        var runtime = Connection.Port.Runtime;
        if (Kind != OperationKind.Write && CommandKind == CommandKind.Get && TryReadLocal(runtime))
            Complete(Result.Length <= OwnBytes || HasRoom(Result.Length) ? OperationStatus.Completed : OperationStatus.Deferred, null);
        else
            runtime.Submit(this);
    }

    public void RunTransaction(IKeyRouter keys, uint maxResultBytes = FirstResultBytes)
    {
        AddressTransaction(keys);
        Place = ChainPlace.Alone(maxResultBytes);
        _requests.Owner.Transactions.Run(this);
    }

    /// <summary>Counts the request in a quota, and later its result.</summary>
    public void CountIn(TenantLimiter limiter, int operations)
    {
        limiter.CountOperations(operations);
        limiter.CountBytes(Command.Length);
        _limiter = limiter;
    }

    public void Announce(IReadOnlyList<Participant> participants, Action<bool> confirmed)
    {
        using var payload = new PooledBuffer();
        payload.WriteUInt64(Id);
        foreach (var participant in participants)
        {
            var vote = participant.Vote;
            new AnnouncedVote(new(vote.Group, vote.Session, vote.Sequence), [.. participant.Parts.Select(p => p.Route.Partition)]).WriteTo(payload);
        }

        var channel = Connection.Channel;
        if (_requests.TryAwaitProceed(Id, Deadline, confirmed))
            channel.Send(ClientFrame.Votes, payload.Span);
        else
            confirmed(false);
    }

    /// <summary>Moved would promise that no later write of the tenure takes effect, but this node may learn of the group at any moment.</summary>
    internal override void CompleteWithoutGroup()
    {
        if (Type == RequestType.Write && CanPartitionMove)
            Defer(new(RefusalKind.NoGroup, $"the node does not know group {Group}"));
        else
            base.CompleteWithoutGroup();
    }

    protected internal override bool HasRoom(int resultBytes)
    {
        if (_reply is null && !Connection.Answers.HasRoom())
            return false;
        if (resultBytes <= RequestMemory.ShortResultBytes)
            return true;
        // A write has taken effect already.
        var hasRoom = Reply.TryGrow(RequestMemory.ReplyCopies * resultBytes, isUrgent: Kind == OperationKind.Write);
        _lackedBytes = hasRoom || Kind == OperationKind.Write ? 0 : resultBytes;
        return hasRoom;
    }

    protected internal override void OnCompleted()
    {
        var port = Connection.Port;
        try
        {
            if (TryRepeatWithMoreRoom())
                return;
            if (IsCountedTake)
                _requests.Owner.CountTake(this, _limiter!);
            Record(port);
            SendAnswer(port.Runtime);
            if (Defect is not null)
                port.Log.OnDefect(Defect);
        }
#pragma warning disable CA1031 // this thread can be a shard's
        catch (Exception defect)
#pragma warning restore CA1031
        {
            Connection.Fail(defect);
        }

        port.Memory.Add(_account, -_counted);
        _requests.Owner.AddOpenRequests(-1);
        _input?.Dispose();
        _reply?.Shrink(RequestMemory.ReplyCopies * Result.Length);
        if (_reply is not null)
            Connection.Answers.Keep(_reply, Result.Length);
        (_input, _reply, _lackedBytes) = (null, null, 0);
        Command.Dispose();
        Result.Dispose();
        _limiter = null;
        Pace = null;
        IsCountedTake = false;
        Audited = null;
        IsMeasured = false;
        _requests = null!;
        // A coordinator refers to its operation beyond the end.
        if (Type != RequestType.Transaction)
            Pool.Return(this);
    }

    /// <summary>Runs the request again, now that its result has memory.</summary>
    void IPoolWork.Run()
    {
        var limit = CommandLink.LimitFor(NeededBytes);
        _lackedBytes = 0;
        Begin();
        if (Connection.Port.Runtime.Now >= Deadline || Connection.IsClosed)
            Defer(new(RefusalKind.Overloaded, "the node had no room for the result"));
        else if (Type == RequestType.Transaction)
            RunTransaction(Router!, limit);
        else
            Connection.Port.Runtime.Submit(this);
    }

    /// <summary>Waits for the memory that the result of a read or a transaction has lacked. The request has had no effect.</summary>
    private bool TryRepeatWithMoreRoom()
    {
        if (Status != OperationStatus.Deferred || (NeededBytes == 0 && _lackedBytes == 0) || !Connection.Answers.HasRoom())
            return false;
        if (_input is { IsExempt: true } && !TryLeaveInput(_input))
            return false;
        Result.Dispose();
        Reply.Shrink(0);
        var bytes = RequestMemory.ReplyCopies * (NeededBytes > 0 ? CommandLink.LimitFor(NeededBytes) : _lackedBytes);
        Connection.MemoryWaits.Begin(Reply, bytes, Deadline, Continue);
        return true;

        void Continue() => Connection.Port.Clock.Continue(this);
    }

    /// <summary>Counts the command as a waiting request instead, so that no other tenant's input waits for this tenant's slow readers.</summary>
    private bool TryLeaveInput(MemoryAccount.Allotment input)
    {
        var memory = Connection.Port.Memory;
        if (!memory.CanLeaveInput(_account, Command.Capacity))
            return false;
        memory.Add(_account, Command.Capacity);
        _counted += Command.Capacity;
        input.Dispose();
        return true;
    }

    /// <summary>Records the end of the request in the audit log and the metrics.</summary>
    private void Record(ClientPort port)
    {
        ResultStatus? result = Status == OperationStatus.Completed ? (ResultStatus)Result.Span[0] : null;
        Audited?.End(result == ResultStatus.Ok ? "done" : Reason ?? $"it ended as {result}");
        // The client repeats these requests, and its caller sees only the last attempt.
        if (!IsMeasured || _startedAt == 0 || Status == OperationStatus.Deferred
            || result is ResultStatus.Moved or ResultStatus.Cancelled or ResultStatus.UnknownSession)
            return;
        var error = result switch
        {
            ResultStatus.Ok or ResultStatus.NotFound or ResultStatus.ConditionFailed => null,
            null when IsRefusedAs(RefusalKind.Quota) => nameof(ResultStatus.QuotaExceeded),
            null when Refusal?.Kind is RefusalKind.Denied or RefusalKind.TooLong or RefusalKind.Invalid => nameof(ResultStatus.Refused),
            null => Status.ToString(),
            _ => result.ToString(),
        };
        port.Metrics!.PostRequest(_account, CommandKind.ToString(), _startedAt, error, error == nameof(ResultStatus.QuotaExceeded), null);
    }

    private bool TryReadLocal(NodeRuntime runtime)
    {
        if (!GetCommand.TryRead(Command.Span[CommandEnvelope.Size..], out var get) || get.HeaderOnly)
            return false;
        Result.SetLength(CommandResult.RecordHeadSize);
        if (!runtime.TryReadLocal(Route, get.Key, Result, out var found, out var header) || !found || header.Kind != ValueKind.Bytes)
            return false;
        CommandResult.WriteRecordHead(Result.WritableSpan, header);
        return true;
    }

    private void SendAnswer(NodeRuntime runtime)
    {
        var (status, reason) = Status switch
        {
            OperationStatus.Unavailable when _hasMoreTime && runtime.Now >= Deadline => (OperationStatus.Deferred, Refusal),
            OperationStatus.Completed when Attempts > 1 && Result.Span[0] == (byte)ResultStatus.UnknownSession && CanPartitionMove =>
                (OperationStatus.OutcomeUnknown, new Refusal(RefusalKind.Other, "its session has ended")),
            OperationStatus.Completed when PortRefusal.OfResult(CommandKind, Result.Span) is { } refusal => (OperationStatus.Unavailable, refusal),
            // The session retains the result of a write, and the client asks for it again. A transaction has reserved its room.
            OperationStatus.Completed when Result.Length > OwnBytes && Type != RequestType.Transaction && !HasRoom(Result.Length) =>
                (Kind == OperationKind.Write ? OperationStatus.OutcomeUnknown : OperationStatus.Deferred,
                    new Refusal(RefusalKind.Overloaded, "the node had no room for the result")),
            _ => (Status, Refusal),
        };
        // The client learns the number of its session in the place of the revision.
        if (CommandKind == CommandKind.OpenSession && Result.Span is [(byte)ResultStatus.Ok, ..])
        {
            var session = OwnedSession.NumberOf(OwnedSession.ForWrites(_requests.Owner.Id), new CommandResult(Result.Span).Revision);
            BinaryPrimitives.WriteUInt64LittleEndian(Result.WritableSpan[1..], session);
        }

        var answer = status == OperationStatus.Completed ? new AnswerFrame { Id = Id, Status = status, Groups = GroupsOfResults, Body = Result.Span }
            : AnswerFrame.Of(Id, status, reason ?? new(RefusalKind.Overloaded, "the node has deferred it"));
        _limiter?.CountBytes(answer.Body.Length);
        Pace?.Take(Pace.TokensFor(answer.Body.Length), runtime.Now);
        var time = IsTransaction ? default : runtime.TimeOf(Group);
        (answer with { Time = time }).SendTo(Connection.Channel);
    }
}
