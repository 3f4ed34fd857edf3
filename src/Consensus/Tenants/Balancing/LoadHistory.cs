using RaftKv.Consensus.Groups;
using RaftKv.Engine.Store;

namespace RaftKv.Consensus.Tenants.Balancing;

/// <summary>The lasting load of a partition.</summary>
/// <param name="LeaderWork">Work per second at the leader of its group.</param>
/// <param name="FollowerWork">Work per second at each other replica.</param>
/// <param name="Bytes">Bytes of keys and values.</param>
internal readonly record struct PartitionLoad(double LeaderWork, double FollowerWork, long Bytes)
{
    /// <summary>Room that a second copy needs on each of its nodes.</summary>
    public StateSize Copy { get; init; }

    /// <summary>The most keys and elements that it has had.</summary>
    public (long Keys, long Elements) Counts { get; init; }

    /// <summary>The <see cref="ReplicaReport.Busy"/> of its leader, if it causes half of the work on that shard; otherwise 0.</summary>
    public double LeaderBusy { get; init; }

    public KeyUse Use { get; init; }
}

/// <summary>
/// The latest measurements of all partitions. A partition's load is their median, so a burst of two intervals has no effect. The measurements
/// belong to the partition, and stay valid when it moves.
/// </summary>
internal sealed class LoadHistory
{
    public const int Length = 5;

    private readonly Queue<Dictionary<uint, PartitionLoad>> _samples = [];

    public bool IsComplete => _samples.Count == Length;

    public void Clear() => _samples.Clear();

    /// <summary>Adds the reports of all nodes for one interval.</summary>
    /// <param name="defaultGroup">The group in which partition 0 has the keys of the default tenant.</param>
    public void Add(IEnumerable<LoadReport> reports, uint defaultGroup)
    {
        var sample = new Dictionary<uint, PartitionLoad>();
        foreach (var replicas in reports.SelectMany(report => report.Replicas).GroupBy(replica => replica.Group))
        {
            var followers = replicas.Count(replica => !replica.IsLeader);
            foreach (var replica in replicas)
            {
                foreach (var partition in replica.Partitions.Where(p => p.Number != 0 || replica.Group == defaultGroup))
                {
                    var sum = sample.GetValueOrDefault(partition.Number);
                    sample[partition.Number] = replica.IsLeader
                        ? AddLeader(sum, partition, 2 * partition.Work >= replica.ShardWork ? replica.Busy : 0)
                        : sum with { FollowerWork = sum.FollowerWork + ((double)partition.Work / followers) };
                }
            }
        }

        _samples.Enqueue(sample);
        if (_samples.Count > Length)
            _samples.Dequeue();
    }

    public PartitionLoad LoadOf(uint partition)
    {
        var loads = _samples.Select(sample => sample.GetValueOrDefault(partition)).ToArray();
        return new(Median(static l => l.LeaderWork), Median(static l => l.FollowerWork), (long)Median(static l => l.Bytes))
        {
            Copy = new(loads.Max(static l => l.Copy.DiskBytes), loads.Max(static l => l.Copy.IndexBytes)),
            LeaderBusy = Median(static l => l.LeaderBusy),
            Counts = (loads.Max(static l => l.Counts.Keys), loads.Max(static l => l.Counts.Elements)),
            Use = Array.Find(loads, one => 2 * loads.Count(other => other.Use == one.Use) > loads.Length).Use,
        };

        double Median(Func<PartitionLoad, double> value)
        {
            Span<double> values = stackalloc double[loads.Length];
            for (var i = 0; i < loads.Length; i++)
                values[i] = value(loads[i]);
            values.Sort();
            return values[loads.Length / 2];
        }
    }

    // A partition that has moved during the interval has had two leaders.
    private static PartitionLoad AddLeader(PartitionLoad sum, PartitionReport report, double busy) => sum with
    {
        LeaderWork = sum.LeaderWork + report.Work,
        Bytes = Math.Max(sum.Bytes, report.Bytes),
        // On disk, the header of a record is about as long as its key's index.
        Copy = report.Bytes > sum.Bytes ? new(report.Bytes + report.IndexBytes, report.IndexBytes) : sum.Copy,
        LeaderBusy = Math.Max(sum.LeaderBusy, busy),
        Counts = report.Bytes >= sum.Bytes ? (report.Keys, report.Elements) : sum.Counts,
        Use = report.Work > sum.LeaderWork ? report.Use : sum.Use,
    };
}
