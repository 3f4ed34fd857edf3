namespace RaftKv.Consensus.Groups;

/// <summary>
/// Visits all partitions of a tenant, one after the other. It sends nothing and never waits. For each step, the caller calls
/// <see cref="Address"/>, encodes a command that begins behind <see cref="ResumeKey"/>, and submits it. Then:
/// <list type="bullet">
/// <item>after <see cref="Operation.IsPartitionDivided"/>, the caller repeats the step;</item>
/// <item>if the partition has more keys, it calls <see cref="ResumeAfter"/>;</item>
/// <item>otherwise it calls <see cref="MoveNext"/>.</item>
/// </list>
/// Invariant: the answered steps cover each key exactly once, whichever partitions are split and whenever (PartitionWalkTests).
/// </summary>
/// <remarks>If the tenant is replaced by one with other partitions, the walk begins again. Not thread-safe.</remarks>
/// <param name="keys">The tenant's router.</param>
/// <param name="layout">A layout that the router has returned. <see cref="IKeyRouter.Refresh"/> loads one.</param>
/// <param name="from">The position of an earlier walk to continue; null for the beginning.</param>
public sealed class PartitionWalk(IKeyRouter keys, KeyLayout layout, WalkPosition? from = null)
{
    // End of the partition of the latest step.
    private int _end;

    /// <summary>The layout of the latest step.</summary>
    public KeyLayout Layout { get; private set; } = layout;

    public WalkPosition Position { get; private set; } = from ?? WalkPosition.Beginning;

    /// <summary>The last visited key of the addressed partition; null if the step begins at its first key.</summary>
    public byte[]? ResumeKey => Position.Started is [var range, ..] ? range.LastKey : null;

    /// <summary>Addresses an operation to the first partition that has unvisited keys, by the router's present layout.</summary>
    public void Address(Operation operation)
    {
        ArgumentNullException.ThrowIfNull(operation);
        var index = Locate();
        operation.AddressPartition(keys, Layout, index);
    }

    /// <summary>Like <see cref="Address"/>, for a caller that addresses the step itself. Returns an index in <see cref="Layout"/>.</summary>
    public int Locate()
    {
        var latest = keys.Layout ?? Layout;
        if (latest.Tenant != Layout.Tenant || !Position.Fits(latest))
            Position = WalkPosition.Beginning;
        Layout = latest;
        var index = latest.IndexAt(Position.Start);
        _end = latest.StartOf(index + 1);
        return index;
    }

    /// <summary>True if the addressed partition holds the keys with a hash, or held them before it was split.</summary>
    public bool Covers(ulong hash)
    {
        KeyLayout? latest;
        uint partition;
        // The routes may change while they are read.
        do
        {
            latest = keys.Layout;
            partition = keys.RouteOf(hash).Partition;
        }
        while (!ReferenceEquals(latest, keys.Layout));
        return latest?.IndexOf(partition) is >= 0 and var index && latest.StartOf(index) >= Position.Start && latest.StartOf(index) < _end;
    }

    /// <summary>Records that the addressed partition was visited up to a key, inclusive.</summary>
    public void ResumeAfter(ReadOnlySpan<byte> key) => Position = new(Position.Start, [new(_end, key.ToArray()), .. LongerRanges()]);

    /// <summary>Records that the addressed partition was visited to its end. Returns false if it was the last.</summary>
    public bool MoveNext()
    {
        Position = new(_end, [.. LongerRanges()]);
        return Layout.IndexAt(_end) >= 0;
    }

    /// <summary>Visits the partitions again, from a <see cref="WalkPosition.Start"/> of this walk.</summary>
    public void RestartAt(int start) => Position = new(start, []);

    private IEnumerable<StartedRange> LongerRanges() => Position.Started.Where(range => range.End > _end);
}
