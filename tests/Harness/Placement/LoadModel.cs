using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Placement;
using RaftKv.Consensus.Tenants;
using RaftKv.Consensus.Tenants.Balancing;

namespace RaftKv.Tests.Harness.Placement;

/// <summary>
/// A cluster that consists only of its plans: the real balancer, replica planner and choice of leaders, with computed reports. Moves take no
/// time. Callers are spread over all nodes, and a node without a replica sends its reads to the leader.
/// </summary>
internal sealed class LoadModel
{
    private const double RequestCost = 4096;

    private readonly Random _random;
    private readonly Balancer _balancer = new(new(), node => $"n{node}");
    private readonly Dictionary<uint, int> _movedAt = [];
    private uint _lastPartition;
    private int _minute;

    public LoadModel(int seed, int groups = 8, int nodes = 3)
    {
        _random = new Random(seed);
        Map = GroupMap.CreateFirst(groups, Math.Min(nodes, 3)).WithReplicationFactor(3);
        Nodes = nodes;
        _lastPartition = (uint)_random.Next(1_000_000);
    }

    public GroupMap Map { get; set; }

    public int Nodes { get; set; }

    public List<Tenant> Tenants { get; } = [];

    /// <summary>Part of the requests that are reads.</summary>
    public double Reads { get; set; } = 0.5;

    /// <summary>Largest relative difference between a measurement and the true load.</summary>
    public double Noise { get; set; } = 0.1;

    /// <inheritdoc cref="ReplicaReport.Busy"/>
    public double Busy { get; set; } = 0.3;

    /// <inheritdoc cref="ReplicaReport.ShardWork"/>
    public long ShardWork { get; set; }

    /// <summary>Bytes that each node can still store.</summary>
    public Func<ulong, long> RoomOf { get; set; } = _ => 1L << 50;

    /// <summary>The moves and splits so far.</summary>
    public List<BalanceStep> Steps { get; } = [];

    /// <summary>The latest wait; null if nothing waits.</summary>
    public BalanceWait? Wait { get; private set; }

    /// <summary>Adds a tenant. Its partitions are in the named groups, or else in those of the ring.</summary>
    public Tenant Add(double rate, long bytes = 0, int partitions = 1, uint? group = null)
    {
        var (first, ring) = (_lastPartition + 1, new HashRing(Map.Groups.Where(g => g.Weight > 0).Select(g => new WeightedGroup(g.Number)), 16));
        List<TenantPartition> placed =
            [.. Enumerable.Range(0, partitions).Select(_ => new TenantPartition(++_lastPartition, group ?? ring.GroupOf(_lastPartition)))];
        var record = new TenantRecord { Id = first, InitialPartitionCount = partitions, Partitions = placed };
        Tenants.Add(new Tenant($"t{Tenants.Count}", record) { Rate = rate, Bytes = bytes });
        return Tenants[^1];
    }

    /// <summary>Gives the tenants their shares of some requests a second by Zipf's law, in a drawn order.</summary>
    public void DrawRates(double total)
    {
        var order = Tenants.ToArray();
        _random.Shuffle(order);
        var sum = Enumerable.Range(1, order.Length).Sum(rank => 1.0 / rank);
        for (var i = 0; i < order.Length; i++)
            order[i].Rate = total / sum / (i + 1);
    }

    /// <summary>Lets minutes pass, and returns the number of moves and splits in them.</summary>
    public int Pass(int minutes)
    {
        var before = Steps.Count;
        for (var end = _minute + minutes; _minute < end; _minute++)
        {
            PlaceReplicas();
            _balancer.Add([.. Enumerable.Range(1, Nodes).Select(node => Report((ulong)node))], Map);
            for (var i = 0; i < 6 && Step(); i++)
                Wait = null;
        }

        return Steps.Count - before;
    }

    /// <summary>Returns the work of the busiest node in relation to the mean, or to that of the busiest partition if that is more.</summary>
    public double MeasureExcess()
    {
        var work = Enumerable.Range(1, Nodes).Select(node => Map.Groups.Where(g => g.Replicas.Contains((ulong)node))
            .SelectMany(g => PartitionsOf(g).Select(p => WorkOf(p.Tenant, g, (ulong)node))).ToList()).ToList();
        return work.Max(node => node.Sum()) / Math.Max(work.Average(node => node.Sum()), work.SelectMany(node => node).Max());
    }

    private void PlaceReplicas()
    {
        Map = Map.With([.. Map.Groups.Select(g => g with
        {
            Load = GroupLoad.Next(
                g.Load, PartitionsOf(g).Sum(p => p.Tenant.PartitionBytes), PartitionsOf(g).Sum(p => Measure(p.Tenant, g, LeaderOf(g)))),
        })]);
        PlacementNode[] nodes = [.. Enumerable.Range(1, Nodes).Select(node => new PlacementNode((ulong)node, IsDraining: false, IsConnected: true))];
        while (ReplicaPlanner.Next(Map, nodes) is var next && next != Map)
        {
            Map = next.With([.. next.Groups.Select(g => g with { Former = [] })]);
            _balancer.Forget();
        }
    }

    /// <summary>Makes a tenant rest, as after a move or split that was taken back.</summary>
    public void Rest(Tenant tenant) => _movedAt[tenant.Record.Partitions[0].Number] = _minute;

    private bool Step()
    {
        var resting = _movedAt.Where(moved => _minute - moved.Value < 15).Select(moved => moved.Key).ToHashSet();
        var step = _balancer.Next(Map, Tenants.Select(t => (t.Name, t.Record)), resting);
        Wait = step as BalanceWait;
        if (step is PlannedMove { Move: var move })
        {
            var tenant = Tenants.Find(t => t.Name == move.Tenant)!;
            tenant.Record = tenant.Record.With(move.Index, tenant.Record.Partitions[move.Index] with { Group = move.To });
            _movedAt[move.Partition] = _minute;
        }
        else if (step is PlannedSplit split)
        {
            List<TenantPartition> parts = [.. Map.Groups.Take(split.Partitions).Select(g => new TenantPartition(++_lastPartition, g.Number))];
            Tenants.Find(t => t.Name == split.Tenant)!.Record = split.Record with { InitialPartitionCount = parts.Count, Partitions = parts };
        }
        else
        {
            return false;
        }

        _balancer.OnBegun(step, Map);
        Steps.Add(step);
        return true;
    }

    private LoadReport Report(ulong node) => new(node, IsManual: false, Shards: 2, MemoryRoom: 1L << 50, RoomOf(node),
    [
        .. Map.Groups.Where(g => g.Replicas.Contains(node)).Select(g => new ReplicaReport(g.Number, node == LeaderOf(g), Busy, ShardWork,
        [
            .. PartitionsOf(g).Select(p => new PartitionReport(
                p.Number, (long)Measure(p.Tenant, g, node), p.Tenant.Use, node == LeaderOf(g) ? p.Tenant.PartitionBytes : 0)),
        ])),
    ]);

    private IEnumerable<(Tenant Tenant, uint Number)> PartitionsOf(DataGroup group)
    {
        foreach (var tenant in Tenants)
        {
            for (var i = 0; i < tenant.Record.Partitions.Count; i++)
            {
                if (tenant.Record.Partitions[i].Group == group.Number)
                    yield return (tenant, tenant.Record.Partitions[i].Number);
            }
        }
    }

    private ulong LeaderOf(DataGroup group) => Map.PreferredLeaderOf(group.Number);

    private double Measure(Tenant tenant, DataGroup group, ulong node) =>
        WorkOf(tenant, group, node) * (1 + (Noise * ((2 * _random.NextDouble()) - 1)));

    private double WorkOf(Tenant tenant, DataGroup group, ulong node)
    {
        var readers = node == LeaderOf(group) ? Nodes - group.Replicas.Count + 1 : 1;
        return tenant.Rate / tenant.Record.Partitions.Count * RequestCost * (1 - Reads + (Reads * readers / Nodes));
    }

    public sealed class Tenant(string name, TenantRecord record)
    {
        public string Name => name;

        public TenantRecord Record { get; set; } = record;

        /// <summary>Requests a second.</summary>
        public double Rate { get; set; }

        public long Bytes { get; set; }

        public KeyUse Use { get; set; } = KeyUse.Scattered;

        public long PartitionBytes => Bytes / Record.Partitions.Count;

        public uint Group => Record.Partitions[0].Group;

        public void Pin() => Record = Record with { Partitions = [.. Record.Partitions.Select(p => p with { IsPinned = true })] };
    }
}
