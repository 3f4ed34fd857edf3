using RaftKv.Engine.Store;

namespace RaftKv.Consensus.Tenants.Balancing;

/// <summary>The memory and disk space that the nodes have had left in their latest reports.</summary>
internal sealed class NodeRooms
{
    private readonly Queue<Dictionary<ulong, StateSize>> _samples = [];
    private Dictionary<ulong, StateSize> _latest = [];

    public void Add(IEnumerable<LoadReport> reports)
    {
        _samples.Enqueue(_latest = reports.ToDictionary(report => report.Node, report => new StateSize(report.DiskRoom, report.MemoryRoom)));
        if (_samples.Count > LoadHistory.Length)
            _samples.Dequeue();
    }

    /// <summary>Takes the room of a copy from a node, until its next report.</summary>
    public void Reserve(ulong node, StateSize copy)
    {
        var room = _latest.GetValueOrDefault(node);
        _latest[node] = new(room.DiskBytes - copy.DiskBytes, room.IndexBytes - copy.IndexBytes);
    }

    /// <summary>Lowers the room of a node to that of a report which may be newer than the latest sample.</summary>
    public void Limit(LoadReport report)
    {
        var room = _latest.GetValueOrDefault(report.Node);
        _latest[report.Node] = new(Math.Min(room.DiskBytes, report.DiskRoom), Math.Min(room.IndexBytes, report.MemoryRoom));
    }

    public bool HasRoom(ulong node, StateSize copy, int copies) => Fits(_latest.GetValueOrDefault(node), copy, copies);

    public bool HasHadRoom(ulong node, StateSize copy, int copies) => _samples.Any(sample => Fits(sample.GetValueOrDefault(node), copy, copies));

    private static bool Fits(StateSize room, StateSize copy, int copies) =>
        room.DiskBytes > 0 && room.DiskBytes >= copies * copy.DiskBytes && room.IndexBytes >= copies * copy.IndexBytes;
}
