using Microsoft.Extensions.Logging;
using RaftKv.Consensus.Raft;

namespace RaftKv.Consensus.Groups.Status;

/// <summary>
/// Logs changes of leadership with their time and cause. Changes of many groups at once, as when a node dies, share one
/// line. Each shard has one, for its thread.
/// </summary>
/// <param name="nameOf">Returns the name of a node.</param>
/// <param name="startedAt">When the node started, monotonic nanoseconds.</param>
/// <remarks>
/// Invariant: a group is in at most one line for each interval. If it changes several times, only the last change is
/// logged (LeadershipLogTests).
/// </remarks>
internal sealed partial class LeadershipLog(ulong self, Func<ulong, string> nameOf, ILogger logger, long startedAt)
{
    /// <summary>
    /// Nanoseconds in which changes are collected for one line. Doubled each time while changes continue, up to the
    /// maximum.
    /// </summary>
    private const long ShortestInterval = 200_000_000, LongestInterval = 10_000_000_000;

    /// <summary>Nanoseconds without a leader after which a group is logged, and after which the line is repeated.</summary>
    private const long LeaderlessWarningAfter = 1_000_000_000, RepeatLeaderlessAfter = 60_000_000_000;

    /// <summary>
    /// Nanoseconds for which all answers must be late before a warning. In a shorter time this node itself may have
    /// paused.
    /// </summary>
    private const long LateFor = 5_000_000_000;

    /// <summary>Nanoseconds after which the warning about late answers is repeated.</summary>
    private const long RepeatLateAfter = 300_000_000_000;

    private const int FewAnswers = 5;

    private readonly Dictionary<uint, State> _groups = [];
    private readonly List<State> _changed = [];
    private readonly List<State> _leaderless = [];
    private long _interval = ShortestInterval;
    private long _writtenAt = long.MinValue / 2;

    private long _lateSince = long.MaxValue;
    private int _lateAnswers;
    private long _warnLateAt = long.MinValue;

    /// <summary>Nanoseconds in which other nodes must answer: <see cref="RaftOptions.ElectionTimeout"/>.</summary>
    public long ElectionTimeout { get; init; } = 300_000_000;

    /// <summary>
    /// Called with each change after which this node leads. Before it, the previous change of the group is passed again
    /// if another node led then: that node may have stopped before it could record the change.
    /// </summary>
    public Action<LeaderChange> Changed { get; init; } = static _ => { };

    /// <summary>Returns the names of the nodes without a connection, with commas. Empty if there are none.</summary>
    public Func<string> UnreachableNodes { get; init; } = static () => "";

    /// <summary>When <see cref="Tick"/> must be called next.</summary>
    public long NextDeadline { get; private set; } = long.MaxValue;

    /// <summary>Records that this node knows another leader of a group, or none.</summary>
    /// <param name="seenAt">Time of the old leader's last sign.</param>
    public void OnChanged(
        uint group, ulong leader, ulong term, bool isConnectedToOld, long now, bool isTransferred = false, long seenAt = long.MaxValue)
    {
        var state = GetOrAddState(group);
        if (state.Leader == leader && leader != 0)
            return;
        if (state.Leader != 0)
        {
            (state.LostAt, state.WarnAt) = (now, now + LeaderlessWarningAfter);
            state.Before = (state.Leader, state.Term, state.Without, state.Cause);
            // If the term is unchanged, the flag is about the election of the old leader.
            state.Cause = CauseOf(state, leader, term, isConnectedToOld, isTransferred && term > state.Term);
            state.TransferredTo = 0;
            // A leader that has not committed anything ends no gap.
            state.Lost ??= new LeaderChange(group, state.Term, state.Leader, 0, state.Cause.Kind, Math.Clamp(seenAt, state.FoundAt, now), now, 0, 0);
        }

        (state.Leader, state.Term) = (leader, term);
        if (leader == 0)
        {
            if (!_leaderless.Contains(state))
                _leaderless.Add(state);
            NextDeadline = Math.Min(NextDeadline, state.WarnAt);
            return;
        }

        state.FoundAt = now;
        state.Without = Math.Max(0, now - state.LostAt);
        // The same leader of the same term was unknown for a moment. For an operator nothing has changed.
        if (state.Before.Leader == leader && state.Before.Term == term && state.Without < LeaderlessWarningAfter)
        {
            (state.Without, state.Cause) = (state.Before.Without, state.Before.Cause);
            return;
        }

        if (!_changed.Contains(state))
            _changed.Add(state);
        if (now - _writtenAt > 2 * LongestInterval)
            _interval = ShortestInterval;
        NextDeadline = Math.Min(NextDeadline, now + _interval);
    }

    /// <summary>The leader of a group has made its first commit: the group accepts writes again.</summary>
    /// <param name="lastRunEnd">End of this node's previous run, if all nodes had stopped; null if it is not known.</param>
    public void OnFirstCommit(uint group, long now, long? lastRunEnd = null)
    {
        var state = GetOrAddState(group);
        var lost = lastRunEnd is { } end ? new LeaderChange(group, 0, 0, 0, "stop", Math.Min(end, startedAt), startedAt, 0, 0) : state.Lost;
        state.Lost = null;
        // The first leader that this node knows replaces no other, and one that was unknown for a moment is no new one.
        if (lost is null || lost.Term == state.Term)
            return;
        var change = lost with { Term = state.Term, NewLeader = state.Leader, ElectedAt = state.FoundAt, CommittedAt = now };
        if (state.Leader != self)
        {
            state.Observed = change;
            return;
        }

        if (state.Observed is { } observed)
            Changed(observed);
        state.Observed = null;
        Changed(change);
    }

    /// <summary>Records that this node transfers a leadership to another node; 0 when the transfer has ended.</summary>
    public void OnTransfer(uint group, ulong target) => GetOrAddState(group).TransferredTo = target;

    /// <summary>
    /// Records an answer to a vote or a heartbeat. If all answers take longer than the election timeout, no node leads
    /// for long.
    /// </summary>
    public void OnAnswer(bool isLate, long now)
    {
        if (!isLate)
        {
            _lateSince = long.MaxValue;
            return;
        }

        if (_lateSince == long.MaxValue)
            (_lateSince, _lateAnswers) = (now, 0);
        if (++_lateAnswers < FewAnswers || now - _lateSince < LateFor || now < _warnLateAt)
            return;
        _warnLateAt = now + RepeatLateAfter;
        LogLateAnswers(ElectionTimeout / 1_000_000);
    }

    /// <summary>Forgets a group that has left this node.</summary>
    public void Forget(uint group)
    {
        if (!_groups.Remove(group, out var state))
            return;
        _changed.Remove(state);
        _leaderless.Remove(state);
    }

    public void Tick(long now)
    {
        if (now >= NextDeadline)
            WriteLines(now);
    }

    /// <summary>
    /// Separate from <see cref="Tick"/>, which every turn calls: the closures below allocate when the method is
    /// entered.
    /// </summary>
    private void WriteLines(long now)
    {
        NextDeadline = long.MaxValue;
        foreach (var line in _changed.Where(s => s.Leader != 0).GroupBy(s => (s.Leader, s.Cause)))
            LogLeads(nameOf(line.Key.Leader), Groups(line), Range(line.Min(s => s.Term), line.Max(s => s.Term), "term"),
                line.Max(s => s.Without) / 1_000_000, line.Key.Cause.Text);
        if (_changed.Count > 0)
            (_writtenAt, _interval) = (now, Math.Min(2 * _interval, LongestInterval));
        _changed.Clear();
        _leaderless.RemoveAll(s => s.Leader != 0);
        var due = _leaderless.Where(s => now >= s.WarnAt).ToList();
        var away = due.Count > 0 && UnreachableNodes() is { Length: > 0 } nodes ? $"; no connection to {nodes}" : "";
        foreach (var line in due.GroupBy(s => s.Cause))
            LogLeaderless(Groups(line), line.Max(s => now - s.LostAt) / 1_000_000, line.Key.Text, away);
        due.ForEach(s => s.WarnAt = now + RepeatLeaderlessAfter);
        if (_leaderless.Count > 0)
            NextDeadline = _leaderless.Min(s => s.WarnAt);
    }

    private State GetOrAddState(uint group)
    {
        if (!_groups.TryGetValue(group, out var state))
            _groups.Add(group, state = new State(group) { LostAt = startedAt, WarnAt = startedAt + LeaderlessWarningAfter });
        return state;
    }

    private Cause CauseOf(State state, ulong next, ulong term, bool isConnected, bool isTransferred)
    {
        var old = state.Leader;
        if (old == self && state.TransferredTo != 0)
            return new("transfer", $"this node transferred it to {nameOf(state.TransferredTo)}");
        if (old == self)
        {
            return next != 0 ? new("resignation", "this node gave it up")
                : term > state.Term ? new("election", "another node started an election")
                : new("quorum", "this node lost its quorum");
        }

        // The old leader may have stopped right after the transfer.
        if (isTransferred)
            return new("transfer", $"{nameOf(old)} transferred it");
        if (!isConnected)
            return new("connection", $"the connection to {nameOf(old)} was lost");
        return next == 0 ? new("heartbeat", $"{nameOf(old)} sent no heartbeats, or another node started an election")
            : new("resignation", $"{nameOf(old)} gave it up");
    }

    private static string Groups(IEnumerable<State> states) => GroupNames.Of(states.Select(s => s.Group));

    private static string Range(ulong from, ulong through, string noun) => from == through ? $"{noun} {from}" : $"{noun}s {from} to {through}";

    [LoggerMessage(10, LogLevel.Information, "{leader} leads {groups} in {terms}, after {milliseconds} ms without a leader: {cause}")]
    private partial void LogLeads(string leader, string groups, string terms, long milliseconds, string cause);

    [LoggerMessage(11, LogLevel.Warning, "{groups} without a leader for {milliseconds} ms: {cause}{away}")]
    private partial void LogLeaderless(string groups, long milliseconds, string cause, string away);

    [LoggerMessage(12, LogLevel.Warning,
        "the other nodes' answers arrive later than the election timeout of {milliseconds} ms, so elections are slow or fail: raise "
            + "electionTimeoutMs (ElectionTimeout) on all nodes to several times what an answer takes")]
    private partial void LogLateAnswers(long milliseconds);

    /// <summary>Why a group lost its leader.</summary>
    /// <param name="Kind">A word for metrics.</param>
    /// <param name="Text">A sentence for the log.</param>
    private readonly record struct Cause(string Kind, string Text);

    private sealed class State(uint group)
    {
        public uint Group => group;

        public ulong Leader { get; set; }

        public ulong Term { get; set; }

        public long LostAt { get; set; }

        /// <summary>When this node knew the leader.</summary>
        public long FoundAt { get; set; }

        /// <summary>
        /// The loss of the last leader that had committed an entry, with that leader's term, until the group accepts writes
        /// again. Null if it does.
        /// </summary>
        public LeaderChange? Lost { get; set; }

        /// <summary>The last change, if another node leads since.</summary>
        public LeaderChange? Observed { get; set; }

        /// <summary>When the next warning is due while the group has no leader.</summary>
        public long WarnAt { get; set; }

        public long Without { get; set; }

        public ulong TransferredTo { get; set; }

        /// <summary>The previous leader, with the values for its log line.</summary>
        public (ulong Leader, ulong Term, long Without, Cause Cause) Before { get; set; }

        public Cause Cause { get; set; } = new("start", "this node has started");
    }
}
