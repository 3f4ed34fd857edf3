namespace RaftKv.Consensus.Groups.Clock;

/// <summary>
/// Tells wrong wall clocks from late reports. A node that starts or stands still sends and reads reports late, which looks like a wrong clock
/// until the next report. So a difference counts only when new reports have shown it in several rounds.
/// The first shard's thread writes, any thread reads.
/// </summary>
internal sealed class WrongClocks
{
    private const int RoundsToConfirm = 4;
    private const long Tolerance = WallClocks.LargestIgnoredError / 1000;

    private readonly HashSet<ulong> _reported = [];

    // Rounds that have shown a difference, for the nodes that have one. Replaced as a whole.
    private volatile Dictionary<ulong, int> _rounds = [];

    /// <summary>True if an error in milliseconds is too small to be reported.</summary>
    public static bool IsSmall(long error) => Math.Abs(error) < Tolerance;

    /// <summary>True if the node's clock has differed from the majority's time for several rounds.</summary>
    public bool Contains(ulong node) => _rounds.GetValueOrDefault(node) == RoundsToConfirm;

    /// <summary>Notes that the clock of a node was read in this round.</summary>
    public void OnReport(ulong node) => _reported.Add(node);

    /// <summary>Ends a round, about once a second.</summary>
    public void EndRound(WallClocks clocks)
    {
        Dictionary<ulong, int>? rounds = null;
        for (var i = 0; i < clocks.Members.Count; i++)
        {
            var node = clocks.Members[i];
            if (clocks.ErrorOf(node) is { } error && !IsSmall(error))
                (rounds ??= [])[node] = Math.Min(RoundsToConfirm, _rounds.GetValueOrDefault(node) + (IsShownAgain(clocks, node, error) ? 1 : 0));
        }

        if (rounds is not null || _rounds.Count > 0)
            _rounds = rounds ?? [];
        _reported.Clear();
    }

    /// <summary>True if this round has reports of the node and of a node with the majority's time, and they differ.</summary>
    private bool IsShownAgain(WallClocks clocks, ulong node, long error) =>
        _reported.Contains(node) && _reported.Any(other => clocks.ErrorOf(other) is { } right && IsSmall(right) && !IsSmall(error - right));
}
