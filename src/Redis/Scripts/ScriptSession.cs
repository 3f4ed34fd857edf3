using System.Globalization;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;
using RaftKv.Hosting.Requests;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Scripts;

/// <summary>
/// Executes Redis commands for a job, as a connection does for its client. It uses each command's own encoder and reply format, with the
/// predicted results between them.
/// </summary>
internal sealed class ScriptSession(ScriptService service, ScriptAttempt attempt) : IDisposable
{
    private const string NotAllowed = "ERR This Redis command is not allowed from script";

    /// <summary>Memory for each byte that a step keeps: the bytes may double before it reserves again, and its reply copies them.</summary>
    private const int StepCopies = 16;

    private const int MaxKeysOfCall = 16;

    private readonly CommandSink _sink = new() { CanUndo = false };
    private readonly PooledBuffer _reply = new(), _arguments = new(), _visible = new();
    private readonly List<ArgumentRange> _ranges = [];
    private readonly List<ScriptCall> _calls = [];

    // Holds a command and its result for the reply format. It belongs to no connection, and is never submitted.
    private readonly RespOperation _operation = new(null!)
    {
        ReserveStep = bytes =>
        {
            attempt.Memory.AddTemporary(StepCopies * bytes);
            return true;
        },
    };

    private RespSession _session = null!;
    private ScriptJob _job = null!;

    public void Begin(ScriptJob job)
    {
        _job = job;
        attempt.Clock.BeginJob();
        _session ??= new RespSession(service.Server, job.Session.Clients, 0, "", "");
        _session.ActFor(job.Session);
        _session.Channel.Connect(_reply);
    }

    public void Select(int database) => _session.Select(database);

    /// <summary>True if the client's role allows a command; null for an unknown command.</summary>
    public bool? IsAllowed(string[] arguments) => service.Commands.Find(RespArguments.Join(arguments, _arguments, _ranges)) is { } command
        ? _session.DescribeMissingRole(command) is null : null;

    /// <summary>Returns the reply of a command, which is valid until the next call.</summary>
    /// <param name="step">The script that calls, or the command itself.</param>
    /// <param name="called">The command that the script has called; null if the step is the command.</param>
    /// <param name="isSeen">False if only an error matters to the caller.</param>
    public async ValueTask<ReadOnlyMemory<byte>> ExecuteAsync(ScriptStep step, string[]? called, int protocol, bool isSeen)
    {
        _reply.Clear();
        _session.Writer.Protocol = protocol;
        if (RespSession.NeedsRoutes(_session.Keys))
            await LoadRoutesAsync().ConfigureAwait(false);
        var error = Encode(step,
            called is null ? RespArguments.Join(step.Arguments, _arguments, _ranges) : RespArguments.Join(called, _arguments, _ranges));
        while (error is null && _reply.Length == 0 && (error = ReadCalls()) is null)
        {
            isSeen = isSeen || _operation.Plan.Steps is not null || !_calls.TrueForAll(CanAssume);
            BeginResult();
            foreach (var call in _calls)
            {
                await attempt.AddAsync(call, isSeen).ConfigureAwait(false);
                if (isSeen && (error = AddResult(call, attempt.Predictor.Result)) is not null)
                    break;
            }

            _job.CallBytes += _operation.Command.Length + _operation.Result.Length;
            if (error is not null)
                break;
            if (isSeen)
                WriteReplyOrNextStep();
            else
                _session.Writer.Integer(0);
        }

        if (error is null)
            return _reply.Memory;
        // Such a command may be the condition of its EXEC, as LOCK.WITH is.
        if (error == NotAllowed && step.Script is null)
        {
            var abort = $"EXECABORT '{step.Command.Name}' cannot be in a transaction with a script; nothing was changed";
            throw new ScriptStopException(abort) { IsFinal = true };
        }

        _session.Writer.Error(error);
        return _reply.Memory;
    }

    public void Dispose()
    {
        _session?.Dispose();
        _sink.Dispose();
        _reply.Dispose();
        _arguments.Dispose();
        _visible.Dispose();
        _operation.Release();
    }

    /// <summary>True for the usual writes for which Ok, NotFound and ConditionFailed are never errors.</summary>
    private static bool CanAssume(ScriptCall call) => CommandEnvelope.Kind(call.Command)
        is CommandKind.Put or CommandKind.Delete or CommandKind.Expire or CommandKind.Increment or CommandKind.ElementPut or CommandKind.ElementRemove
        or CommandKind.HashIncrement or CommandKind.ListPush or CommandKind.ListPop or CommandKind.ListMove or CommandKind.ListTrim
        or CommandKind.ListRemove or CommandKind.SortedSetAdd or CommandKind.SortedSetRemove or CommandKind.SortedSetRemoveRange
        or CommandKind.StreamAdd or CommandKind.StreamTrim;

    /// <summary>True for commands that RaftKv lacks, and with which Redis lets no script manage the server either.</summary>
    private static bool IsRedisAdministration(RespArguments a) => a.Is(0, "ACL"u8) || a.Is(0, "CLUSTER"u8) || a.Is(0, "DEBUG"u8);

    /// <summary>Encodes a command into the operation, or writes its reply if it needs no group. Returns an error, or null.</summary>
    private string? Encode(ScriptStep step, RespArguments a)
    {
        if ((_session.LastCommand = service.Commands.Find(a)) is not { } command)
            return IsRedisAdministration(a) ? NotAllowed : "ERR Unknown Redis command called from script";
        if (step.Script is not null && DescribeRefusal(step, command, a) is { } refusal)
            return refusal;
        if (command.EncodeInMulti is not { } encode)
        {
            if (command.Name == "time")
                WriteTime(step);
            else
                command.Handle!(_session, a);
            return null;
        }

        // A queue removes each old job with a DEL of a few keys. As one call, that costs less, but ties the predictions for these keys together.
        var keys = new RequestKeys(_session.Keys);
        var isOneCall = _job.IsLong && command.Name is "del" or "unlink" && a.Count <= 1 + MaxKeysOfCall && command.TryAddKeys(a, ref keys);
        _sink.Begin(_operation.Command, isOnePartition: isOneCall, isExec: true);
        var plan = encode(_session, a, _sink);
        if (plan.Error is not null || _sink.ConditionCount > 0)
            return plan.Error ?? NotAllowed;
        if (plan.Messages is { } messages)
        {
            var bytes = 128 + _arguments.Length;
            attempt.Memory.Add(bytes);
            _job.AddMessages(messages, bytes);
            _session.Writer.Integer(messages[0].CountLocalSubscribers(_session));
            return null;
        }

        (_operation.Plan, _operation.HasDates) = (plan.AsBatch(_sink.Count != 1 && _sink.Complete()), _sink.HasDates);
        return null;
    }

    private void WriteTime(ScriptStep step)
    {
        var keys = _session.Keys;
        var time = attempt.Clock.Read(keys.RouteOf(step.Keys.Count > 0 ? keys.HashOf(step.Keys[0]) : 0).Group);
        _session.Writer.Array(2);
        _session.Writer.Bulk((time / 1_000_000).ToString(CultureInfo.InvariantCulture));
        _session.Writer.Bulk((time % 1_000_000).ToString(CultureInfo.InvariantCulture));
    }

    private string? DescribeRefusal(ScriptStep step, RespCommand command, RespArguments a)
    {
        var limits = service.Server.Limits;
        if (!command.AcceptsCount(a.Count))
            return "ERR Wrong number of args calling Redis command from script";
        // MULTI refuses these only because they have several steps, conditions or much work.
        if ((command.Flags & (CommandFlags.NoScript | CommandFlags.NoMulti)) != 0
            && command.Name is not ("keys" or "setbit" or "bitfield" or "bitop" or "msetnx" or "lcs"))
            return NotAllowed;
        if (command.WaitsWhen?.Invoke(a) is true)
            return $"ERR {command.Name} command is not allowed with BLOCK option from scripts";
        if (step.IsReadOnly && command.NeedsWriteAccess)
            return "ERR Write commands are not allowed from read-only scripts.";
        if (command.LongestKeyLength(a) is var length && length > limits.MaxKeyBytes)
            return $"ERR the key has {length} bytes; the limit is {limits.MaxKeyBytes} bytes";
        for (var i = 0; i < a.Count; i++)
        {
            if (a[i].Length > limits.MaxValueBytes)
                return $"ERR an argument has {a[i].Length} bytes; the limit is {limits.MaxValueBytes} bytes";
        }

        // Unlike in MULTI, each step of a sort or a search sees the earlier commands.
        var isComputed = command is { Name: "sort" or "sort_ro" } or { Group: "geo" };
        return _session.DescribeMissingRole(command) ?? (isComputed ? null : command.DescribeRefusalInMulti(_session, a));
    }

    /// <summary>Lists the calls of the operation. A later step needs no conditions, because the commit checks the reads before it.</summary>
    private string? ReadCalls()
    {
        _calls.Clear();
        var command = _operation.Command.Span;
        if (!_operation.Plan.IsBatch)
            return TryAddCall(CommandEnvelope.Kind(command), command[CommandEnvelope.Size..]);
        _ = BatchCommand.TryRead(command[CommandEnvelope.Size..], out var batch);
        foreach (var (kind, body) in batch)
        {
            if (TryAddCall(kind, body) is { } error)
                return error;
        }

        return null;
    }

    private string? TryAddCall(CommandKind kind, ReadOnlySpan<byte> body)
    {
        if (!ExpectedCommand.Allows(kind))
            return NotAllowed;
        var command = new byte[CommandEnvelope.Size + body.Length];
        CommandEnvelope.SetKind(command, kind);
        body.CopyTo(command.AsSpan(CommandEnvelope.Size));
        if (_session.IsReader && !ReaderView.Allows(command))
            return Refusal.Secret.ToRedisError();
        // The other jobs of an attempt may write, which would create the database.
        if (_session.Keys is ReaderDatabase { MayBeMissing: true })
            _job.RequireLongRun();
        if (attempt.CreateCall(_session, command, _operation.HasDates, hasSteps: _operation.Plan.Steps is not null) is not { } call)
            return kind is CommandKind.Scan or CommandKind.Count or CommandKind.KeyAt ? Replies.NotTogetherInExec : Replies.KeysApart;
        // A listing conflicts with any new key in its range, and would fail the other jobs of the attempt.
        if (!call.Address.HaveSingleHash && !call.HasKeys)
            _job.RequireLongRun();
        _job.HasWritten |= call.IsWrite;
        _calls.Add(call);
        return null;
    }

    private void BeginResult()
    {
        _operation.Result.Clear();
        if (!_operation.Plan.IsBatch)
            return;
        CommandResult.Write(_operation.Result, ResultStatus.Ok);
        _operation.Result.WriteUInt32((uint)_calls.Count);
    }

    /// <summary>Returns an error if the call fails a command whose calls take effect together; otherwise null.</summary>
    private string? AddResult(ScriptCall call, ReadOnlySpan<byte> result)
    {
        // The commit checks the whole result, so only the script gets the filtered one.
        if (_session.IsReader && !call.HasKeys)
        {
            _visible.Clear();
            _visible.Write(result);
            if (!ReaderView.TryFilter(call.Command, _visible))
                return Refusal.Secret.ToRedisError();
            result = _visible.Span;
        }

        var isWhole = _sink.IsAllOrNothing || _operation.Plan.Steps is ReadThenWrite { IsWriting: true };
        if (isWhole && _calls.Count > 1 && new CommandResult(result) is { Status: not (ResultStatus.Ok or ResultStatus.NotFound) } failure)
        {
            if (!call.IsWrite && _calls.IndexOf(call) is var earlier && _calls.FindIndex(0, earlier, static other => other.IsWrite) < 0)
                return Replies.Describe(failure);
            // The earlier writes of the command cannot be undone alone.
            _job.RequireLongRun();
            throw new ScriptStopException($"{Replies.Describe(failure)}; the script has changed nothing");
        }

        var bytes = (long)_operation.Result.Length + result.Length;
        if (bytes > CommandLimits.ResultCeiling)
            throw new ScriptStopException("ERR " + CommandLimits.Describe(CeilingKind.Result));
        attempt.Memory.AddTemporary((4 * bytes) + _operation.StepBytes + (_operation.Plan.WorkBytes?.Invoke(bytes) ?? 0));
        if (_operation.Plan.IsBatch)
            _operation.Result.WriteUInt32((uint)result.Length);
        _operation.Result.Write(result);
        _operation.Route = call.Address.Route;
        return null;
    }

    private void WriteReplyOrNextStep()
    {
        var results = new ResultCursor(_operation, _operation.Plan.IsBatch);
        _operation.Plan.Write!(_session, _operation, _operation.Plan, ref results);
    }

    private async Task LoadRoutesAsync()
    {
        var (turn, failure) = (new PoolTurn(), (Refusal?)null);
        _session.Keys.Refresh(attempt.Deadline, refusal =>
        {
            failure = refusal;
            service.Requests.Clock.Continue(turn);
        });
        await turn.Task.ConfigureAwait(false);
        if (failure is not null)
            throw new ScriptStopException(failure.ToRedisError()) { IsFinal = true };
    }
}
