using System.Text;
using RaftKv.Engine;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;
using RaftKv.Redis.Scripts.Interpreter;

namespace RaftKv.Redis.Scripts;

/// <summary>Runs the steps of jobs within an attempt, and holds each job to the limits of a short or a long run.</summary>
/// <param name="assumes">True if a write whose result a script drops needs no prediction.</param>
internal sealed partial class ScriptHost(ScriptService service, ScriptAttempt attempt, bool assumes) : IScriptHost, IDisposable
{
    private const int ShortCalls = 1000;

    /// <summary>Nanoseconds: the time of a short run with its calls, and the time after which a run lets other work use its thread.</summary>
    private const long ShortRun = 250_000_000, Slice = 2_000_000;

    private readonly ScriptLimits _longLimits = new() { Clock = service.Requests.Clock };
    private readonly ScriptLimits _shortLimits =
        new() { Clock = service.Requests.Clock, Time = TimeSpan.FromMilliseconds(50), MemoryBytes = 4 << 20 };
    private readonly ScriptSession _session = new(service, attempt);
    private ScriptJob _job = null!;
    private ScriptStep _step = null!;
    private long _luaBytes, _began, _sliceBegan = service.Server.Executor.Now;

    /// <summary>Runs a job, and leaves its reply in it.</summary>
    /// <exception cref="ScriptStopException">The job's calls must not be committed.</exception>
    public async ValueTask RunAsync(ScriptJob job, CancellationToken cancellation)
    {
        (_job, _began, job.Calls, job.CallBytes) = (job, service.Server.Executor.Now, 0, 0);
        _session.Begin(job);
        attempt.Predictor.BeginJob(job.SubmittedAt);
        var (writer, database) = (new RespWriter(job.Reply), job.Database);
        if (job.IsExec)
            writer.Array(job.Steps.Length);
        foreach (var step in job.Steps)
        {
            _step = step;
            _session.Select(database);
            await PaceAsync().ConfigureAwait(false);
            if (step.Error is { } error)
                writer.Error(error);
            else if (step.Script is not null)
                writer.Raw(await RunScriptAsync(step, cancellation).ConfigureAwait(false));
            else if (step.Command.EncodeInMulti is not null)
                writer.Raw((await CallAsync(command: null, job.Protocol, isSeen: true).ConfigureAwait(false)).Span);
            else
                job.LocalSteps.Add((job.Reply.Length, step));
            if (step.Command.IsSelect && Replies.ReadDatabase(step.Arguments[1], out var selected) is null)
                database = selected;
            attempt.Memory.AddTemporary(job.Reply.Capacity);
        }
    }

    public ValueTask<ReadOnlyMemory<byte>> CallAsync(string[] command, int protocol, CancellationToken cancellation) =>
        CallAsync(command, protocol, isSeen: true);

    public ValueTask<ReadOnlyMemory<byte>> CallUnseenAsync(string[] command, int protocol, CancellationToken cancellation) =>
        CallAsync(command, protocol, isSeen: !assumes);

    public bool TryReserve(long bytes)
    {
        if (!attempt.Memory.TryAdd(bytes))
            return false;
        _luaBytes += bytes;
        return true;
    }

    public bool? IsAllowed(string[] command) => _session.IsAllowed(command);

    public void Log(int level, string message) => LogOfScript(service.Server.Logger, _job.Session.Tenant, message);

    public void Dispose() => _session.Dispose();

    [LoggerMessage(69, LogLevel.Debug, "a script of tenant {tenant} logs: {message}")]
    private static partial void LogOfScript(ILogger logger, string tenant, string message);

    private async ValueTask<ReadOnlyMemory<byte>> CallAsync(string[]? command, int protocol, bool isSeen)
    {
        _job.Calls++;
        await PaceAsync().ConfigureAwait(false);
        return await _session.ExecuteAsync(_step, command, protocol, isSeen).ConfigureAwait(false);
    }

    private async ValueTask<byte[]> RunScriptAsync(ScriptStep step, CancellationToken cancellation)
    {
        attempt.Memory.Add(_luaBytes = ScriptLimits.InitialBytes);
        var limits = _job.IsLong ? _longLimits : _shortLimits;
        ScriptResult result;
        try
        {
            result = await step.Script!.RunAsync(step.Keys, step.Values, this, limits, _job.Protocol, cancellation).ConfigureAwait(false);
        }
        finally
        {
            await service.Lanes.Garbage.CollectIfShortAsync(_luaBytes).ConfigureAwait(false);
        }

        attempt.Memory.Remove(_luaBytes);
        _job.LuaTime += result.Time;
        if (_job.IsLong)
            _job.Client.HasExceededLimit = _job.HasExceededLimit = result.End == ScriptEnd.ExceededLimit;
        if (result.End != ScriptEnd.ExceededLimit)
            return result.Reply;
        _job.RequireLongRun();
        throw new ScriptStopException(Encoding.Latin1.GetString(result.Reply.AsSpan(1..^2)));
    }

    private Task PaceAsync()
    {
        var now = service.Server.Executor.Now;
        if (now >= attempt.Deadline)
            throw new ScriptStopException(ScriptAttempt.TimedOut) { IsFinal = true };
        if (_job.Calls > ShortCalls || now - _began > ShortRun)
            _job.RequireLongRun();
        if (now - _sliceBegan < Slice)
            return Task.CompletedTask;
        _sliceBegan = now;
        var turn = new PoolTurn();
        service.Requests.Clock.Continue(turn);
        return turn.Task;
    }
}

/// <summary>A task that completes on the thread pool, once a clock has been told to continue it.</summary>
internal sealed class PoolTurn : TaskCompletionSource, IPoolWork
{
    void IPoolWork.Run() => SetResult();
}
