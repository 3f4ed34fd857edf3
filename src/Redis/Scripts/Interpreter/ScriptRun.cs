using System.Runtime.ExceptionServices;
using System.Text;
using System.Threading.Tasks.Sources;
using Lua;
using Lua.Runtime;

namespace RaftKv.Redis.Scripts.Interpreter;

/// <summary>
/// Drives one run of a script. The script suspends itself for a command that must wait and after each turn, and <see cref="RunAsync"/> resumes it.
/// Invariant: Lua code runs only inside <see cref="RunSlice"/>, so its time and allocations are all counted.
/// Invariant: a run that must end is never resumed. No exception passes through Lua code, so <c>pcall</c> cannot catch it (ScriptLimitTests).
/// </summary>
internal sealed partial class ScriptRun : IValueTaskSource<int>
{
    // A smaller run may stay reachable from the pools of LuaCSharp.
    private const int SmallRunBytes = 128 * 1024;

    [ThreadStatic]
    private static ScriptRun? _current;

    private readonly CompiledScript _script;
    private readonly CancellationToken _cancellation;
    private ManualResetValueTaskSourceCore<int> _resumption;
    private Task<ReadOnlyMemory<byte>>? _pendingReply;
    private Exception? _failure;
    private Task<(ScriptEnd End, byte[] Reply)>? _main;

    public ScriptRun(CompiledScript script, IScriptHost host, ScriptLimits limits, CancellationToken cancellation)
    {
        (_script, Host, _cancellation) = (script, host, cancellation);
        Budget = new(State, host, limits, cancellation);
        Budget.ExpectText(script.SourceLength);
        LuaInternals.SetStringMetatable(State, LuaGlobals.StringMetatable);
    }

    /// <summary>The run of this thread's slice. All runs share the library functions, which keep their state here.</summary>
    public static ScriptRun Current => _current!;

    public LuaState State { get; } = LuaInternals.CreateState();

    public ScriptBudget Budget { get; }

    public IScriptHost Host { get; }

    public LibraryState Libraries { get; } = new();

    /// <summary>The reply to the last <see cref="SendAsync"/>.</summary>
    public ReadOnlyMemory<byte> LastReply { get; private set; }

    public async ValueTask<ScriptResult> RunAsync(IReadOnlyList<byte[]> keys, IReadOnlyList<byte[]> arguments, int protocol)
    {
        try
        {
            var hasWaited = false;
            while (true)
            {
                // Another scheduler, like a synchronization context, would move the interpreter's continuations out of the slice.
                if (TaskScheduler.Current != TaskScheduler.Default)
                    await Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
                RunSlice(keys, arguments, protocol, hasWaited);
                if (_failure is not null)
                    ExceptionDispatchInfo.Throw(_failure);
                if (_main!.IsCompleted)
                {
                    var (end, reply) = await _main;
                    return new(end, reply, Budget.Time);
                }

                // Task.Yield uses the pool's global queue, so the run waits behind the other work.
                hasWaited = Budget.IsTurnOver || _pendingReply is { IsCompleted: false };
                if (Budget.IsTurnOver)
                    await Task.Yield();
                if (_pendingReply is not null)
                    (LastReply, _pendingReply) = (await _pendingReply.ConfigureAwait(false), null);
            }
        }
        catch (Exception e) when (e is ScriptLimitException or OutOfMemoryException)
        {
            var limit = e as ScriptLimitException ?? ScriptLimitException.NoMemory();
            return new(ScriptEnd.ExceededLimit, Encoding.ASCII.GetBytes($"-{limit.Message}. script: {_script.Sha}\r\n"), Budget.Time);
        }
        finally
        {
            if (Budget.Allocated + _script.Size > SmallRunBytes)
            {
                State.Stack.Clear();
                LuaInternals.EmptyCallPool();
            }
            else if (!State.IsRunning)
                State.Dispose();
        }
    }

    /// <summary>Completes when <see cref="LastReply"/> is the reply to the command. The work of the host belongs to no slice.</summary>
    public ValueTask<int> SendAsync(string[] command, bool isReplyUnseen)
    {
        Budget.EndSlice();
        var reply = isReplyUnseen
            ? Host.CallUnseenAsync(command, Libraries.Protocol, _cancellation)
            : Host.CallAsync(command, Libraries.Protocol, _cancellation);
        if (!reply.IsCompletedSuccessfully)
        {
            _pendingReply = reply.AsTask();
            return SuspendAsync();
        }

        LastReply = reply.Result;
        Budget.BeginSlice(hasWaited: false);
        return YieldIfDueAsync();
    }

    public ValueTask<int> YieldIfDueAsync() => Budget.IsTurnOver ? SuspendAsync() : default;

    /// <summary>Ends the run with an exception. The returned task never completes.</summary>
    public ValueTask<int> AbandonAsync(Exception failure)
    {
        _failure = failure;
        return SuspendAsync();
    }

    int IValueTaskSource<int>.GetResult(short token) => _resumption.GetResult(token);

    ValueTaskSourceStatus IValueTaskSource<int>.GetStatus(short token) => _resumption.GetStatus(token);

    void IValueTaskSource<int>.OnCompleted(Action<object?> continuation, object? state, short token, ValueTaskSourceOnCompletedFlags flags) =>
        _resumption.OnCompleted(continuation, state, token, ValueTaskSourceOnCompletedFlags.None);

    private ValueTask<int> SuspendAsync()
    {
        _resumption.Reset();
        return new(this, _resumption.Version);
    }

    private void RunSlice(IReadOnlyList<byte[]> keys, IReadOnlyList<byte[]> arguments, int protocol, bool hasWaited)
    {
        var context = SynchronizationContext.Current;
        SynchronizationContext.SetSynchronizationContext(null);
        (_current, _sliceDepth) = (this, Budget.Nesting.Depth);
        try
        {
            Budget.BeginSlice(hasWaited);
            if (_main is null)
                _main = EvaluateAsync(keys, arguments, protocol);
            else
                _resumption.SetResult(0);
        }
        finally
        {
            _current = null;
            SynchronizationContext.SetSynchronizationContext(context);
            // A command that waits has ended the slice.
            if (_pendingReply is null)
                Budget.EndSlice();
        }
    }

    private async Task<(ScriptEnd, byte[])> EvaluateAsync(IReadOnlyList<byte[]> keys, IReadOnlyList<byte[]> arguments, int protocol)
    {
        (Libraries.Keys, Libraries.Arguments) = (TableOf(keys), TableOf(arguments));
        var writer = new ReplyEncoder(this, protocol);
        State.Stack.Push(new LuaClosure(State, _script.Code, LuaGlobals.Table));
        var error = await TryCallAsync(0);
        if (error is null)
            await writer.WriteAsync(State.Stack.Count > 0 ? State.Stack[0] : default);
        else
            writer.WriteFailure(error, _script.Sha);
        return (error is null ? ScriptEnd.Returned : ScriptEnd.Failed, writer.Output.ToArray());
    }

    private LuaTable TableOf(IReadOnlyList<byte[]> values)
    {
        var table = Budget.NewTable(values.Count, 0);
        for (var i = 0; i < values.Count; i++)
            table[i + 1] = Budget.NewText(values[i]);
        return table;
    }
}
