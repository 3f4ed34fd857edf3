using RaftKv.Engine;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.Scheduling;

namespace RaftKv.Tests.Jepsenish.Simulation.Network;

/// <summary>
/// Network between machines. Transports bytes in order with a delay per link. A cut link holds bytes back, like TCP, until it is restored
/// or the connection is closed. <see cref="WireTransport"/> loses, duplicates and reorders frames before they become bytes.
/// </summary>
internal sealed class Wire(Cluster cluster, SeededRandom random)
{
    private readonly HashSet<(ulong From, ulong To)> _cut = [];
    private readonly Dictionary<(ulong, ulong), int> _slowness = [];
    private readonly List<WireEnd> _held = [];

    /// <summary>Lost frames per thousand.</summary>
    public int LossPerMille { get; set; }

    /// <summary>Duplicated frames per thousand.</summary>
    public int DuplicatePerMille { get; set; }

    /// <summary>Frames per thousand that later ones overtake.</summary>
    public int ReorderPerMille { get; set; }

    /// <summary>Pieces per thousand with a changed bit.</summary>
    public int CorruptPerMille { get; set; }

    /// <summary>Snapshot chunks per thousand with a changed bit that the frame's checksum does not reveal.</summary>
    public int SpoilSnapshotsPerMille { get; set; }

    /// <summary>Appends per thousand that lose their last entries.</summary>
    public int ShortenAppendsPerMille { get; set; }

    public CatalogueLag CatalogueLag { get; } = new(cluster);

    /// <summary>The cluster.</summary>
    public Cluster Cluster => cluster;

    /// <summary>True if frames arrive once, in order and unchanged, except on cut links.</summary>
    public bool IsReliable =>
        (LossPerMille | DuplicatePerMille | ReorderPerMille | CorruptPerMille | SpoilSnapshotsPerMille | ShortenAppendsPerMille) == 0;

    /// <summary>True if both directions between two machines work at normal speed.</summary>
    public bool IsQuick(ulong one, ulong other) =>
        Passes(one, other) && Passes(other, one) && _slowness.GetValueOrDefault((one, other), 1) == 1 && !HasSlowNode(one, other);

    /// <summary>True if one direction works.</summary>
    public bool Passes(ulong from, ulong to) => !_cut.Contains((from, to));

    /// <summary>Cuts one direction.</summary>
    public void Cut(ulong from, ulong to) => _cut.Add((from, to));

    /// <summary>Restores one direction.</summary>
    public void Join(ulong from, ulong to)
    {
        _cut.Remove((from, to));
        Release();
    }

    /// <summary>Slows down a link in both directions; 1 restores its speed.</summary>
    public void Slow(ulong one, ulong other, int factor) => _slowness[(one, other)] = _slowness[(other, one)] = factor;

    /// <summary>Restores all links.</summary>
    public void Mend()
    {
        _cut.Clear();
        _slowness.Clear();
        LossPerMille = DuplicatePerMille = ReorderPerMille = CorruptPerMille = SpoilSnapshotsPerMille = ShortenAppendsPerMille = 0;
        Release();
    }

    /// <summary>Returns the current delay between two machines.</summary>
    public long Delay(ulong from, ulong to) =>
        random.Time(cluster.Options.MinDelay, cluster.Options.MaxDelay) * _slowness.GetValueOrDefault((from, to), 1)
        + (HasSlowNode(from, to) ? SimulationOptions.SlowNodeDelay : 0);

    /// <summary>Transports bytes to an endpoint after all earlier ones.</summary>
    public void Carry(WireEnd to, byte[] bytes)
    {
        var now = cluster.Scheduler.Now;
        to.UnderWay += bytes.Length;
        for (var start = 0; start < bytes.Length;)
        {
            var length = bytes.Length - start <= 16 || random.Chance(900) ? bytes.Length - start : random.Between(1, bytes.Length - start);
            var piece = bytes.AsSpan(start, length).ToArray();
            if (CorruptPerMille > 0 && random.Chance(CorruptPerMille))
                piece[random.Below(length)] ^= (byte)(1 << random.Below(8));
            start += length;
            to.LastArrival = Math.Max(to.LastArrival, now + Delay(to.Peer, to.Process.Machine.Number));
            cluster.Scheduler.After(to.LastArrival - now, () => Arrive(to, piece));
        }
    }

    private bool HasSlowNode(ulong one, ulong other) => cluster.Options.SlowNode == one || cluster.Options.SlowNode == other;

    private void Arrive(WireEnd to, byte[] piece)
    {
        if (to.IsClosed)
            return;
        if (to.HasHeldBytes || !Passes(to.Peer, to.Process.Machine.Number))
        {
            if (!to.HasHeldBytes)
                _held.Add(to);
            to.Hold(piece);
            return;
        }

        cluster.Scheduler.Note(piece);
        to.UnderWay -= piece.Length;
        to.Process.Run(() => to.Receive(piece));
    }

    /// <summary>Delivers held bytes. Bytes that arrive meanwhile follow them.</summary>
    private void Release()
    {
        foreach (var end in _held)
            cluster.Scheduler.After(Delay(end.Peer, end.Process.Machine.Number), () => Drain(end));
    }

    private void Drain(WireEnd end)
    {
        if (!end.IsClosed && !Passes(end.Peer, end.Process.Machine.Number))
            return;
        if (!_held.Remove(end))
            return;
        foreach (var piece in end.TakeHeld())
        {
            cluster.Scheduler.Note(piece);
            end.UnderWay -= piece.Length;
            end.Process.Run(() => end.Receive(piece));
        }
    }

    /// <summary>Connects two processes and starts the handshake. Returns false if the peer does not answer.</summary>
    public bool TryConnect(WireTransport from, ulong peer)
    {
        var self = from.Process.Machine.Number;
        if (cluster.Machine(peer).Process is not { IsAlive: true } other || !Passes(self, peer) || !Passes(peer, self))
            return false;
        var near = new WireEnd(from, peer, isDialler: true);
        var far = new WireEnd(other.Transport, self, isDialler: false);
        near.Other = far;
        far.Other = near;
        from.Add(near);
        other.Transport.Add(far);
        near.Begin();
        return true;
    }

    /// <summary>Closes the other endpoint too, if the link works.</summary>
    public void Closed(WireEnd end)
    {
        var (from, to) = (end.Process.Machine.Number, end.Peer);
        if (!Passes(from, to))
            return;
        var other = end.Other!;
        var at = Math.Max(other.LastArrival, cluster.Scheduler.Now + Delay(from, to));
        cluster.Scheduler.After(at - cluster.Scheduler.Now, () => other.Process.Run(() => other.Close("the other side closed it")));
    }
}
