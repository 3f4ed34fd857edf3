namespace RaftKv.Consensus.Groups.Clock;

/// <summary>
/// Clocks of one moment, stored in the data directory for the next start (<see cref="ClockMemory"/>). All times are
/// offsets in microseconds: the clock's time minus this node's monotonic time.
/// </summary>
/// <remarks>The offsets are not in the log: that would make idle groups write, and older versions could not open it.</remarks>
/// <param name="BootId">See <see cref="IClock.BootId"/>.</param>
/// <param name="Now">The monotonic clock when the record was made, in nanoseconds.</param>
/// <param name="Nodes">Offsets of the nodes' wall clocks, by node number. Nodes with an unknown clock are missing.</param>
/// <param name="Logs">Offset of the log time of each group that has a replica here, by group number.</param>
internal sealed record ClockRecord(ulong BootId, long Now, IReadOnlyDictionary<ulong, long> Nodes, IReadOnlyDictionary<uint, long> Logs)
{
    /// <summary>
    /// True if the other record has the same nodes and groups, and no offset differs by more than the tolerance.
    /// </summary>
    public bool IsCloseTo(ClockRecord other, long tolerance) => AreClose(Nodes, other.Nodes, tolerance) && AreClose(Logs, other.Logs, tolerance);

    private static bool AreClose<T>(IReadOnlyDictionary<T, long> these, IReadOnlyDictionary<T, long> those, long tolerance) =>
        these.Count == those.Count && these.All(pair => those.TryGetValue(pair.Key, out var offset) && Math.Abs(offset - pair.Value) <= tolerance);
}
