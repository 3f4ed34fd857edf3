using System.Globalization;
using Microsoft.Extensions.Logging;

namespace RaftKv.Consensus.Groups.Clock;

/// <summary>The wall clocks of all nodes as this node knows them. The first shard's thread writes, any thread reads.</summary>
/// <remarks>
/// Invariant: <see cref="Reference"/> is a time that the clocks of a majority have reached. A minority of clocks that
/// are ahead does not change it. Clocks that are behind change it only if the correct, known clocks are no majority. A
/// late report counts as a clock that is behind (WallClocksTests).
/// Invariant: neither a late report nor a thread that stands still causes a warning (WallClocksTests).
/// </remarks>
internal sealed partial class WallClocks
{
    /// <summary>Errors of a wall clock below this are not logged, microseconds.</summary>
    public const long LargestIgnoredError = 1_000_000;

    private const long SmallestJump = 500_000;

    /// <summary>Microseconds between the reads of the two clocks above which they are read again.</summary>
    private const long LongestRead = 100_000;

    private const int MaxReads = 5;

    private readonly WrongClocks _wrong = new();
    private readonly IClock _clock;
    private readonly ILogger _logger;
    private readonly NodeConfiguration _configuration;
    private volatile Table _table = new([], []);
    private long _reference = LogClock.Unknown;
    private long _updatedAt;
    private bool _allKnown;
    private bool _isWrong;

    /// <param name="members">The nodes whose clocks count.</param>
    /// <param name="last">The record of this node's previous run; null if there is none.</param>
    public WallClocks(NodeConfiguration configuration, Membership members, IClock clock, ILogger logger, ClockRecord? last = null)
    {
        (_configuration, _clock, _logger) = (configuration, clock, logger);
        Memory = new ClockMemory(last, this, clock);
        SetMembers(members);
        UpdateOwn(clock.Now);
    }

    /// <summary>
    /// Offset of the majority's wall time from this node's monotonic clock, in microseconds.
    /// <see cref="LogClock.Unknown"/> until a majority is known.
    /// </summary>
    public long Reference => Volatile.Read(ref _reference);

    /// <summary>True if the clocks of all nodes are known.</summary>
    public bool AreAllKnown => Volatile.Read(ref _allKnown);

    /// <summary>This node's wall clock, milliseconds since the Unix epoch.</summary>
    public long Own => Math.Clamp(_clock.UnixMilliseconds, 0, LogClock.LastMillisecond);

    /// <summary>
    /// The clocks of the previous run. The log time of a group continues from there if no running node knows it.
    /// </summary>
    public ClockMemory Memory { get; }

    /// <summary>The nodes whose clocks count.</summary>
    public IReadOnlyList<ulong> Members => _table.Nodes;

    /// <summary>
    /// Returns the offset of a node's wall clock from this node's monotonic clock, in microseconds;
    /// <see cref="LogClock.Unknown"/> if it is not known.
    /// </summary>
    public long OffsetOf(ulong node) => _table.OffsetOf(node);

    /// <summary>
    /// Returns the milliseconds by which a node's wall clock is ahead of the majority's time; null if either is
    /// unknown.
    /// </summary>
    public long? ErrorOf(ulong node)
    {
        var reference = Reference;
        var offset = _table.OffsetOf(node);
        return reference == LogClock.Unknown || offset == LogClock.Unknown ? null : (offset - reference) / 1000;
    }

    /// <summary>Returns <see cref="ErrorOf"/> for operators; null while a late report can be the reason for a large error.</summary>
    public long? ConfirmedErrorOf(ulong node) => ErrorOf(node) is { } error && (WrongClocks.IsSmall(error) || _wrong.Contains(node)) ? error : null;

    /// <summary>
    /// Returns the milliseconds by which the majority's time is ahead of a log time; null if the log time is unknown. Without a
    /// majority of clocks it is 0: a node can reach its leader and no other node.
    /// </summary>
    /// <param name="logTimeOffset">See <see cref="LogClock.Offset"/>.</param>
    public long? LeadOver(long logTimeOffset)
    {
        var reference = Reference;
        return logTimeOffset == LogClock.Unknown ? null : reference == LogClock.Unknown ? 0 : (reference - logTimeOffset) / 1000;
    }

    /// <summary>Sets the nodes whose clocks count.</summary>
    public void SetMembers(Membership members)
    {
        var before = _table;
        ulong[] nodes = [.. members.Members.Select(m => m.Number)];
        _table = new Table(nodes, [.. nodes.Select(before.OffsetOf)]);
        Recompute();
    }

    /// <summary>Reads this node's own clock, about once a second. Logs a warning if the clock was set, or is wrong.</summary>
    public void UpdateOwn(long now)
    {
        var (offset, before) = ((Own * 1000) - (now / 1000), _table.OffsetOf(_configuration.Self));
        // The thread may have stood still since the caller has read the monotonic clock.
        if (before == LogClock.Unknown || Math.Abs(offset - before) > LongestRead)
            offset = ReadOwnOffset();
        _table.Set(_configuration.Self, offset);
        var allowed = SmallestJump + ((now - _updatedAt) / 1000 / 1000 * _configuration.Raft.DriftPerMille);
        _updatedAt = now;
        var hasJumped = before != LogClock.Unknown && Math.Abs(offset - before) > allowed;
        if (hasJumped)
            LogJump(Direction(offset - before), Seconds(offset - before));
        Recompute();
        _wrong.OnReport(_configuration.Self);
        _wrong.EndRound(this);
        LogOwnError(isConfirmed: hasJumped || _wrong.Contains(_configuration.Self));
    }

    /// <summary>Records the wall clock of a peer, as the peer has sent it.</summary>
    public void OnReport(ulong peer, long unixMilliseconds, long now)
    {
        if (peer == _configuration.Self || unixMilliseconds is < 0 or > LogClock.LastMillisecond)
            return;
        _table.Set(peer, (unixMilliseconds * 1000) - (now / 1000));
        _wrong.OnReport(peer);
        Recompute();
    }

    /// <summary>
    /// Returns the greatest value that a majority of clocks has reached. Sorts the values; unknown ones are the
    /// smallest.
    /// </summary>
    private static long ReachedByMajority(Span<long> offsets)
    {
        offsets.Sort();
        // Of n ascending values, a majority (n/2 + 1) has reached the one with n/2 values behind it.
        return offsets[offsets.Length - (offsets.Length / 2) - 1];
    }

    private void Recompute()
    {
        var offsets = _table.Offsets;
        Span<long> sorted = stackalloc long[offsets.Length];
        offsets.CopyTo(sorted);
        var reference = ReachedByMajority(sorted);
        Volatile.Write(ref _reference, reference);
        Volatile.Write(ref _allKnown, sorted[0] != LogClock.Unknown);
    }

    private long ReadOwnOffset()
    {
        for (var reads = 1; ; reads++)
        {
            var (before, wall, after) = (_clock.Now / 1000, Own * 1000, _clock.Now / 1000);
            if (after - before <= LongestRead || reads == MaxReads)
                return wall - after;
        }
    }

    private void LogOwnError(bool isConfirmed)
    {
        if (ErrorOf(_configuration.Self) * 1000 is not { } error || Math.Abs(error) >= LargestIgnoredError == _isWrong || !(_isWrong || isConfirmed))
            return;
        _isWrong = !_isWrong;
        if (_isWrong)
            LogWrong(Seconds(error), error > 0 ? "ahead of" : "behind");
        else
            LogRight();
    }

    private static string Direction(long microseconds) => microseconds > 0 ? "forward" : "back";

    private static string Seconds(long microseconds) => (Math.Abs(microseconds) / 1e6).ToString("F3", CultureInfo.InvariantCulture);

    [LoggerMessage(70, LogLevel.Warning,
        "this node's wall clock was set {direction} by {seconds} s; times to live use monotonic clocks and do not change")]
    private partial void LogJump(string direction, string seconds);

    [LoggerMessage(71, LogLevel.Warning,
        "this node's wall clock is {seconds} s {direction} the clocks of a majority of the nodes; it is ignored until it agrees with them")]
    private partial void LogWrong(string seconds, string direction);

    [LoggerMessage(72, LogLevel.Information, "this node's wall clock agrees with a majority of the nodes again")]
    private partial void LogRight();

    /// <summary>
    /// Offset of each member's wall clock from this node's monotonic clock, in microseconds. Other threads read while
    /// the first shard's thread writes.
    /// </summary>
    private sealed class Table(ulong[] nodes, long[] offsets)
    {
        public ulong[] Nodes => nodes;

        public long[] Offsets => offsets;

        public long OffsetOf(ulong node) => Array.IndexOf(nodes, node) is >= 0 and var i ? Volatile.Read(ref offsets[i]) : LogClock.Unknown;

        public void Set(ulong node, long offset)
        {
            if (Array.IndexOf(nodes, node) is >= 0 and var i)
                Volatile.Write(ref offsets[i], offset);
        }
    }
}
