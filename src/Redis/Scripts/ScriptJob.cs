using System.Runtime.ExceptionServices;
using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Engine.Buffers;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Scripts;

/// <summary>
/// A script, or an EXEC with scripts, on its way from a connection through a <see cref="ScriptLane"/> and back. It may run several times.
/// </summary>
/// <remarks>Invariant: a job is committed only when its reply has memory (ScriptTests).</remarks>
/// <param name="watched">The watched keys of an EXEC; null for a single command.</param>
internal sealed class ScriptJob(RespSession caller, ScriptStep[] steps, WatchedRevision[]? watched) : ScriptedCommand
{
    private readonly List<QueuedMessage> _messages = [];
    private long _messageBytes, _keptBytes;
    private RespOperation _operation = null!;
    private PendingOperations _pending = null!;

    /// <summary>The client. Its tenant and its rights do not change before the reply.</summary>
    public RespSession Session { get; } = caller;

    public ScriptClient Client { get; } = ScriptClient.Of(caller);

    public int Database { get; } = caller.Database;

    public IKeyRouter Router { get; } = caller.Keys;

    public int Protocol { get; } = caller.Writer.Protocol;

    public ScriptStep[] Steps => steps;

    public bool IsExec => watched is not null;

    public WatchedRevision[] Watched => watched ?? [];

    public ArraySegment<byte[]> DeclaredKeys { get; } = steps.Length == 1 ? steps[0].Keys : steps.SelectMany(static s => s.Keys).ToArray();

    public ReplyPlan FirstPlan => Plan;

    public override long ArgumentBytes { get; } = steps.Sum(static step => step.Bytes);

    public long SubmittedAt => _operation.Deadline - Session.Server.RequestTimeoutNanoseconds;

    /// <summary>Time by which the job must have begun.</summary>
    public long Deadline => Math.Max(_operation.Deadline, Client.Deadline);

    /// <summary>True if the job has exceeded the limits of a short run. It then runs in its tenant's lane for long jobs.</summary>
    public bool IsLong { get; private set; }

    /// <summary>True if its long run has exceeded a limit of the interpreter.</summary>
    public bool HasExceededLimit { get; set; }

    /// <summary>The refusal of a commit that the job has shared with others; null if there was none.</summary>
    public string? SharedRefusal { get; set; }

    public bool RunsAlone => IsLong || SharedRefusal is not null || Watched.Length > 0;

    /// <summary>The reply of the latest run, without those of <see cref="LocalSteps"/>.</summary>
    public PooledBuffer Reply => _operation.Result;

    /// <summary>The commands of an EXEC that the connection runs after the commit, each with its place in <see cref="Reply"/>.</summary>
    public List<(int Offset, ScriptStep Step)> LocalSteps { get; } = [];

    /// <summary>Memory of the messages that wait for the reply of the completed job.</summary>
    public override long Bytes => _keptBytes;

    public int MessageCount => _messages.Count;

    /// <summary>Number of commands in the latest run.</summary>
    public int Calls { get; set; }

    /// <summary>Bytes of these commands and their results.</summary>
    public long CallBytes { get; set; }

    /// <summary>True if any run has called a write.</summary>
    public bool HasWritten { get; set; }

    /// <summary>Time that all runs have spent in Lua.</summary>
    public TimeSpan LuaTime { get; set; }

    /// <summary>An exception that ends the client's connection; null if there was none.</summary>
    public Exception? Defect { get; set; }

    public override void Submit(RespOperation operation, PendingOperations pending)
    {
        (_operation, _pending) = (operation, pending);
        ScriptService.Of(Session).Lanes.Add(this);
    }

    /// <summary>Ends a short run, so that the job begins again as a long one.</summary>
    public void RequireLongRun()
    {
        if (IsLong)
            return;
        IsLong = true;
        throw new ScriptStopException(null);
    }

    /// <summary>Forgets the outcome of the latest run.</summary>
    public void Reset()
    {
        Reply.ClearAndTrim();
        LocalSteps.Clear();
        _messages.Clear();
        _messageBytes = 0;
    }

    /// <summary>Keeps messages, with their memory in bytes, until the connection writes the reply.</summary>
    public void AddMessages(IEnumerable<QueuedMessage> messages, long bytes)
    {
        _messages.AddRange(messages);
        _messageBytes += bytes;
    }

    /// <summary>Publishes the messages of the committed run at once: later commits wait for them, so they must not wait for a slow client.</summary>
    public void Publish(ref MessageNumbers numbers)
    {
        foreach (var message in _messages)
            message.Publish(Session, numbers.Take(Session));
    }

    /// <summary>False if the reply and the messages have no room, or an earlier job of the client is deferred.</summary>
    public bool TryReserveReply() => _pending.HasRoom(_operation, int.CreateSaturating(Reply.Length + _messageBytes));

    /// <summary>Replaces the outcome. The caller writes the reply with the returned writer.</summary>
    public RespWriter ReplaceReply()
    {
        Reset();
        return new RespWriter(Reply) { Protocol = Protocol };
    }

    /// <summary>Replaces the outcome, so that the connection submits the job again when its reply has room.</summary>
    public void Defer()
    {
        Reset();
        _operation.IsHeldBack = true;
    }

    /// <summary>Returns the job to its connection.</summary>
    public void Complete()
    {
        _keptBytes = _messageBytes;
        if (IsExec)
            _operation.Plan = Plan with { IsSlow = true };
        // The next job of the pipeline may take long.
        _operation.WakesConnection = true;
        _pending.OnCompleted(_operation);
    }

    public override void Finish(RespSession session)
    {
        session.CountOperations(Math.Max(0, Calls - steps.Length) + (int)LuaTime.TotalMilliseconds);
        session.CountBytes(CallBytes);
        foreach (var message in _messages)
        {
            session.CountBytes(message.Length);
            session.PauseAfterMessage(message.Length);
        }
    }

    protected override bool Continue(RespSession session, RespOperation operation, ref ResultCursor results)
    {
        if (Defect is not null)
            ExceptionDispatchInfo.Throw(Defect);
        Finish(session);
        var (written, room) = (0, (long)session.Server.Limits.MaxLocalReplyBytes);
        foreach (var (offset, step) in LocalSteps)
        {
            using var bytes = new PooledBuffer();
            session.Writer.Raw(Reply.Span[written..offset]);
            ExecReplies.WriteLocal(session, step.Command, RespArguments.Join(step.Arguments, bytes, []), ref room);
            written = offset;
        }

        session.Writer.Raw(Reply.Span[written..]);
        // A script chooses the codes of its own errors, and each code would be a series of the metrics.
        if (Reply.Span is [(byte)'-', .. var text])
        {
            var code = Encoding.ASCII.GetString(text[..Math.Min(text.IndexOfAny(" \r"u8), 16)]);
            session.Writer.LastError = code is Replies.QuotaCode or "TRYAGAIN" or "UNKNOWN" or "CLUSTERDOWN" or "OOM" or "WRONGTYPE" ? code : "ERR";
        }

        return true;
    }
}
