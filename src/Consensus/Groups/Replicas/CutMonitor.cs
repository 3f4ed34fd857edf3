using Microsoft.Extensions.Logging;
using RaftKv.Consensus.Raft;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Cuts;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;

namespace RaftKv.Consensus.Groups.Replicas;

/// <summary>
/// Opens the frozen state of a cut on this replica, and ends it: when its reader is done or silent, or when the disk is nearly full, because
/// an open cut keeps the store's log from shrinking. Used by the shard's thread only.
/// </summary>
/// <remarks>Invariant: no cut stays open without its reader (CutMonitorTests).</remarks>
internal sealed partial class CutMonitor(Replica replica, ReplicaContext context)
{
    /// <summary>Nanoseconds after which a cut ends that its reader has not kept open. Less would end backups to a slow disk or link.</summary>
    public const long IdleTime = 120_000_000_000;

    /// <summary>Nanoseconds after which a cut ends that was not resumed. Its coordinator may not know that it exists.</summary>
    private const long ConfirmTime = 5_000_000_000;

    /// <summary>Nanoseconds between two checks of the open cuts.</summary>
    private const long CheckInterval = 1_000_000_000;

    /// <summary>Nanoseconds between two measurements of the kept keys. They grow only with writes, so an idle group needs no turn for it.</summary>
    private const long MeasureInterval = 10_000_000_000;

    // Time at which each open cut ends.
    private readonly Dictionary<ulong, long> _endsAt = [];

    // Memory of the kept keys when they were last measured.
    private long _keptBytes;
    private long _nextMeasurement = long.MinValue;

    /// <summary>Memory of the changes since earlier cuts, at the last measurement.</summary>
    public long KeptBytes => _keptBytes;

    /// <summary>Monotonic time of the next <see cref="Tick"/>.</summary>
    public long NextDeadline { get; private set; } = long.MaxValue;

    private GroupCuts Cuts => replica.Machine.Cuts;

    /// <summary>An entry was applied.</summary>
    public void OnApplied(in LogEntry entry, ReadOnlySpan<byte> result)
    {
        var command = entry.Payload.Span;
        if (ResumeCutCommand.TryReadCommand(command, out var resumed))
        {
            if (result[0] == (byte)ResultStatus.Ok)
                Extend(resumed);
            else
                End(resumed, CutEnd.Unknown);
        }

        if (result[0] != (byte)ResultStatus.Ok)
            return;
        if (CutCommand.TryReadCommand(command, out var reader, out _))
        {
            if (reader == replica.Node || replica.Core.Configuration.MemberOn(reader) == 0)
                Begin(entry.Index);
        }
        else if (UpdateCutCommand.TryReadCommand(command, out var update))
        {
            Update(update);
        }
    }

    /// <summary>Ends the cuts that are not read, or all if the disk is nearly full.</summary>
    public void Tick(long now)
    {
        if (now >= _nextMeasurement && Cuts.KeptCount > 0)
            LimitKeptKeys();
        if (now < NextDeadline)
            return;
        foreach (var cut in Cuts.Open)
        {
            if (replica.IsStoreShort || now >= _endsAt.GetValueOrDefault(cut))
                End(cut, replica.IsStoreShort ? CutEnd.NoSpace : CutEnd.Idle);
        }

        NextDeadline = Cuts.Open.Count == 0 ? long.MaxValue : now + CheckInterval;
    }

    /// <summary>Like <see cref="EndAll"/>, but the readers learn that memory is short.</summary>
    public void FreeMemory()
    {
        foreach (var cut in Cuts.Open)
            End(cut, CutEnd.NoMemory);
        for (var kept = Cuts.KeptCount; kept > 0; kept--)
            Cuts.Forget(0);
        _keptBytes = 0;
    }

    /// <summary>Ends all cuts and forgets the keys of earlier ones: <see cref="GroupCuts.EndAll"/>.</summary>
    public void EndAll()
    {
        _endsAt.Clear();
        _keptBytes = 0;
        Cuts.EndAll();
    }

    private void Begin(ulong index)
    {
        Cuts.Begin();
        _endsAt[index] = context.Now + ConfirmTime;
        NextDeadline = Math.Min(NextDeadline, context.Now + CheckInterval);
    }

    private void Update(UpdateCutCommand update)
    {
        if (update.StaysOpen)
        {
            Extend(update.Index);
            return;
        }

        if (update.KeptAs != 0)
            Cuts.Keep(update.Index, update.KeptAs);
        if (update.Forgotten != 0)
            Cuts.Forget(update.Forgotten);
        _keptBytes = Cuts.MeasureKeptBytes();
        End(update.Index, CutEnd.Unknown);
    }

    /// <summary>While the shard is above its limit, forgets the oldest cut of the group whose kept keys need the most memory.</summary>
    private void LimitKeptKeys()
    {
        (_keptBytes, _nextMeasurement) = (Cuts.MeasureKeptBytes(), context.Now + MeasureInterval);
        var limit = context.Configuration.MaxKeptCutBytes;
        while (context.Replicas.Sum(r => r.Cuts._keptBytes) > limit)
        {
            var largest = context.Replicas.MaxBy(r => r.Cuts._keptBytes)!;
            largest.Machine.Cuts.Forget(0);
            largest.Cuts._keptBytes = largest.Machine.Cuts.MeasureKeptBytes();
            LogChangesLost(context.Logger, limit >> 20, largest.Group);
        }
    }

    [LoggerMessage(380, LogLevel.Warning, "the changes since earlier backups need more than {mebibytes} MiB of memory, so the archive's next backup "
        + "can have all records of group {group}. If this repeats, shorten archiveInterval or give the node more memory")]
    private static partial void LogChangesLost(ILogger logger, long mebibytes, uint group);

    private void Extend(ulong index)
    {
        if (_endsAt.ContainsKey(index))
            _endsAt[index] = context.Now + IdleTime;
    }

    private void End(ulong index, CutEnd reason)
    {
        _endsAt.Remove(index);
        Cuts.End(index, reason);
    }
}
