using Microsoft.Extensions.Logging;
using RaftKv.Engine.State;

namespace RaftKv.Consensus.Groups.Turns;

/// <summary>Steps of a shard's thread, as they appear in the log.</summary>
internal enum TurnStep : byte
{
    Asleep,
    ReceivingEvents,
    RunningTimers,
    ProcessingGroup,
    ApplyingEntry,
    ServingRead,
    SendingMessages,
    ServingSockets,
    WritingLog,
}

/// <summary>
/// Logs which step has held up a shard's thread. Meanwhile its groups send no heartbeats, and other nodes elect leaders.
/// The shard's thread notes each step, which costs one store; another thread calls <see cref="Check"/> regularly.
/// </summary>
/// <remarks>
/// Invariant: a step that never ends is logged, too (TurnWatchTests).
/// Invariant: a process that stood still as a whole logs no step (TurnWatchTests).
/// </remarks>
/// <param name="electionTimeout">In nanoseconds.</param>
internal sealed partial class TurnWatch(int shard, long electionTimeout, ILogger logger)
{
    /// <summary>Nanoseconds without a log entry after one.</summary>
    private const long LogInterval = 10_000_000_000;

    // Written by the shard's thread.
    private long _turn;
    private long _step;
    private long _idleTime;

    // Used by the checking thread only.
    private long _checkedAt = long.MinValue;
    private long _seenTurn = -1;
    private long _seenSince;
    private long _heldUpFor;
    private long _longestStep;
    private int _votes;
    private long _notBefore = long.MinValue;

    /// <summary>Nanoseconds between two checks.</summary>
    public long Interval { get; } = electionTimeout / 8;

    /// <summary>Nanoseconds for which the thread has waited for events; 0 in a simulation. From any thread.</summary>
    public long IdleTime => Volatile.Read(ref _idleTime);

    /// <summary>Nanoseconds from which a turn is logged: when it has ended, or after <see cref="LongestSilence"/>.</summary>
    private long Limit { get; } = electionTimeout / 2;

    private long LongestSilence { get; } = 2 * electionTimeout;

    public void BeginTurn()
    {
        Volatile.Write(ref _turn, _turn + 1);
        Enter(TurnStep.ReceivingEvents);
    }

    /// <summary>The thread begins a step.</summary>
    /// <param name="command">The kind of the command; 0 if there is none.</param>
    public void Enter(TurnStep step, uint group = 0, CommandKind command = 0) =>
        Volatile.Write(ref _step, (long)step | ((long)command << 8) | ((long)group << 16));

    /// <summary>The thread waits for events.</summary>
    public void Sleep()
    {
        Volatile.Write(ref _turn, _turn + 1);
        Enter(TurnStep.Asleep);
    }

    public void AddIdleTime(long nanoseconds) => Volatile.Write(ref _idleTime, _idleTime + nanoseconds);

    /// <summary>Logs a turn that takes long. Returns false if the thread has slept since the last check.</summary>
    public bool Check(long now)
    {
        var (turn, step) = (Volatile.Read(ref _turn), Volatile.Read(ref _step));
        var stoodStill = now - _checkedAt > 4 * Interval;
        _checkedAt = now;
        if (turn == _seenTurn && (TurnStep)(byte)step == TurnStep.Asleep)
            return false;
        if (turn != _seenTurn || stoodStill)
        {
            if (!stoodStill)
                LogIfLong(now);
            (_seenTurn, _seenSince, _heldUpFor, _longestStep, _votes) = (turn, now, 0, step, 1);
            return true;
        }

        // Majority vote of Boyer and Moore: the step that was seen in most checks remains.
        if (step != _longestStep && --_votes < 0)
            (_longestStep, _votes) = (step, 0);
        _votes += step == _longestStep ? 1 : 0;
        _heldUpFor = now - _seenSince;
        if (_heldUpFor >= LongestSilence)
            LogIfLong(now);
        return true;
    }

    private void LogIfLong(long now)
    {
        if (_heldUpFor < Limit || now < _notBefore)
            return;
        _notBefore = now + LogInterval;
        LogHeldUp(shard, _heldUpFor / 1_000_000, Describe(_longestStep));
    }

    private static string Describe(long step)
    {
        var (command, group) = ((CommandKind)(byte)(step >> 8), (uint)(step >> 16));
        return (TurnStep)(byte)step switch
        {
            TurnStep.ReceivingEvents => "receiving requests and messages",
            TurnStep.RunningTimers => "running timers and checkpoints",
            TurnStep.ProcessingGroup => $"processing group {group}",
            TurnStep.ApplyingEntry => command == 0 ? $"applying an entry of group {group}" : $"applying a command {command} of group {group}",
            TurnStep.ServingRead => $"serving a read {command} of group {group}",
            TurnStep.SendingMessages => "sending messages",
            TurnStep.ServingSockets => "serving connections",
            TurnStep.WritingLog => "writing the log",
            _ => "falling asleep",
        };
    }

    [LoggerMessage(2, LogLevel.Warning,
        "shard {shard} has sent no heartbeats for at least {milliseconds} ms, because its thread was busy with one step: {step}")]
    private partial void LogHeldUp(int shard, long milliseconds, string step);
}
