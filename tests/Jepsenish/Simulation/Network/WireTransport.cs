using System.Net;
using RaftKv.Consensus.Groups.Peers;
using RaftKv.Consensus.Raft.Messages;
using RaftKv.Consensus.Transport;
using RaftKv.Consensus.Transport.Introductions;
using RaftKv.Consensus.Transport.Liveness;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Simulation.Machines;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Network;

/// <summary>
/// Connections of a node over the simulated <see cref="Wire"/>. Follows the rules of <see cref="TcpTransport"/> for dialling, closing and
/// reconnecting, without its sockets, tasks and timers. Frames, handshake and registry are the real ones.
/// </summary>
internal sealed class WireTransport(Wire wire, Process process, SeededRandom random) : ITransport
{
    /// <summary>Nanoseconds per byte of a bulk frame.</summary>
    private const long BulkTime = 200;

    private readonly Dictionary<ulong, long> _bulkEndsAt = [];

    private readonly SortedSet<ulong> _peers = [];
    private readonly List<WireEnd> _ends = [];
    private readonly SortedDictionary<ulong, WireEnd> _active = [];
    private readonly Dictionary<ulong, int> _failures = [];

    // Dialling nodes that wait until the process on the previous connection has answered or the connection has ended.
    private readonly List<(WireEnd Before, WireEnd Dialler)> _probes = [];
    private readonly KeepAliveSchedule _schedule = new(OptionsOf(process), process.Machine.Clock.Now / Millisecond);
    private bool _started;
    private bool _ended;

    /// <summary>The options that belong to the nodes' election timeout.</summary>
    public TransportOptions Options { get; } = OptionsOf(process);

    /// <summary>Silences of peers that were alive.</summary>
    public SilenceHistory EndedSilences { get; } = new(OptionsOf(process));

    /// <summary>Monotonic clock of the machine in milliseconds.</summary>
    public long Milliseconds => process.Machine.Clock.Now / Millisecond;

    /// <summary>The network.</summary>
    public Wire Wire => wire;

    /// <summary>Process of this node.</summary>
    public Process Process => process;

    /// <summary>Rules for accepting peers.</summary>
    public HandshakeRules Rules { get; private set; } = null!;

    /// <summary>Receives events of peers.</summary>
    public ITransportHandler Handler { get; private set; } = null!;

    /// <summary>Connects the transport to the node when its identity is known.</summary>
    public ITransport Bind(OwnIdentity own, IPeerRegistry registry, PeerVersions versions, StartRegistry starts, ITransportHandler handler)
    {
        Rules = new HandshakeRules(own, registry, versions, starts);
        Handler = handler;
        return this;
    }

    /// <summary>True if the node is a known peer. The network knows its machine.</summary>
    public bool IsPeer(ulong number) => _peers.Contains(number);

    /// <inheritdoc/>
    public void SetPeer(PeerAddress address)
    {
        if (_peers.Add(address.Number) && _started && address.Number > process.Machine.Number)
            Dial(address.Number, 0);
    }

    /// <inheritdoc/>
    public Task RemovePeerAsync(ulong peer)
    {
        _peers.Remove(peer);
        foreach (var end in _ends.Where(e => e.Peer == peer).ToList())
            end.Close("the peer was removed");
        return Task.CompletedTask;
    }

    /// <summary>Starts dialling.</summary>
    public void Start()
    {
        _started = true;
        foreach (var peer in _peers.Where(p => p > process.Machine.Number))
            Dial(peer, 0);
        process.After(_schedule.Pause * Millisecond, Check);
    }

    /// <inheritdoc/>
    public bool Send(ulong peer, PooledBuffer frame, bool isBulk = false)
    {
        using (frame)
        {
            if (frame.Length > MaxFrameBytes)
                throw new SimulationViolationException(
                    $"node {process.Machine.Number} sends a frame of {frame.Length} bytes, {MaxFrameBytes} are allowed");
            if (_ended || !_active.TryGetValue(peer, out var end))
                return false;
            if (frame.Length > FreeBytes(peer) && end.Other!.UnderWay > 0)
                return false;
            process.Cluster.Oracles.OnSent(process, peer, frame.Span);
            if (wire.SpoilSnapshotsPerMille > 0)
                SpoilSnapshots(frame.WritableSpan);
            if (wire.CatalogueLag.Machine?.Number == peer)
            {
                SendToLagging(end, frame.Span.ToArray(), isBulk);
                return true;
            }

            if (wire.ShortenAppendsPerMille == 0)
            {
                Send(end, frame.Span, isBulk);
                return true;
            }

            using var shortened = ShortenAppends(frame.Span);
            Send(end, shortened.Span, isBulk);
            return true;
        }
    }

    /// <summary>Closes the connection to a peer on this side only.</summary>
    public void Reset(ulong peer)
    {
        if (_active.TryGetValue(peer, out var end))
            end.Close("reset");
    }

    /// <inheritdoc/>
    public int MaxFrameBytes => process.Cluster.FrameBytes;

    /// <inheritdoc/>
    public long FreeBytes(ulong peer) =>
        _active.TryGetValue(peer, out var end) ? Math.Max(0, process.Cluster.QueuedBytes - end.Other!.UnderWay) : 0;

    /// <inheritdoc/>
    public long QueuedBytes(ulong peer) => _active.TryGetValue(peer, out var end) ? end.Other!.UnderWay : 0;

    /// <inheritdoc/>
    public bool IsConnected(ulong peer) => _active.ContainsKey(peer);

    /// <inheritdoc/>
    public ValueTask DisposeAsync()
    {
        End(silently: false);
        return ValueTask.CompletedTask;
    }

    /// <summary>Ends the process, with or without informing its peers.</summary>
    public void End(bool silently)
    {
        if (_ended)
            return;
        _ended = true;
        foreach (var end in _ends.ToList())
        {
            end.Dispose();
            if (!silently)
                wire.Closed(end);
        }

        _ends.Clear();
        _active.Clear();
    }

    /// <summary>Adds a connection before its handshake.</summary>
    public void Add(WireEnd end) => _ends.Add(end);

    /// <summary>Accepts a dialling node. If a process with its identity is connected, that process is probed first.</summary>
    public void WelcomeOrProbe(WireEnd dialler)
    {
        if (!_active.TryGetValue(dialler.Peer, out var before) || before.Meeting.Extensions.Start == default)
        {
            dialler.Welcome();
            return;
        }

        _probes.Add((before, dialler));
        before.Send(FrameType.Probe, new byte[sizeof(ulong)]);
    }

    /// <summary>Handles the answer to a probe: the other process with the same identity is refused.</summary>
    public void OnAlive(WireEnd holder)
    {
        foreach (var dialler in TakeProbes(holder))
            dialler.Refuse(HandshakeRules.InUse(dialler.Meeting.Other, dialler.Meeting.Extensions.Start, holder.Meeting.Extensions));
    }

    /// <summary>Replaces the peer's connection after a complete handshake.</summary>
    public void Adopt(WireEnd end)
    {
        process.Cluster.Oracles.OnConnected(process);
        if (_active.TryGetValue(end.Peer, out var before))
            before.Close("replaced by a fresh connection");
        _active[end.Peer] = end;
        _failures[end.Peer] = 0;
        process.Cluster.Story.Tell(process.Machine, $"connected to n{end.Peer}");
        Handler.OnConnected(end.Peer);
        if (Rules.RememberStart(end.Meeting))
            Rules.SaveStarts();
    }

    /// <summary>
    /// Keeps a connection of which one side is provisional. It carries no frames and is replaced when the identity is final.
    /// </summary>
    public void Hold(WireEnd end)
    {
        process.Cluster.Story.Tell(process.Machine, $"agrees with n{end.Peer}");
        if (end.Meeting.Self.IsFinal || !Rules.Own.OnPeerAgreed(end.Meeting.Other, end.Meeting.Incarnations, end.Meeting.FoundingLevel))
            return;
        process.Cluster.Story.Tell(process.Machine, "its identity is final");
        foreach (var held in _ends.Where(e => e.IsReady && !e.Meeting.Self.IsFinal).ToList())
            held.Close("both sides are to introduce themselves again");
    }

    /// <summary>Handles the end of a connection.</summary>
    public void Remove(WireEnd end, string reason)
    {
        _ends.Remove(end);
        if (end.IsReady && !end.Meeting.CanExchangeFrames)
            Rules.Own.OnPeerLost(end.Peer);
        if (_ended || !_active.TryGetValue(end.Peer, out var active) || active != end)
            return;
        _active.Remove(end.Peer);
        process.Cluster.Story.Tell(process.Machine, $"lost the connection to n{end.Peer}: {reason}");
        Handler.OnDisconnected(end.Peer);
        foreach (var dialler in TakeProbes(end))
            dialler.Welcome();
    }

    private static TransportOptions OptionsOf(Process process) => new TransportOptions { Listen = new IPEndPoint(IPAddress.Loopback, 0) }
        .For(TimeSpan.FromMilliseconds(process.Cluster.Options.ElectionTimeout / Millisecond));

    private List<WireEnd> TakeProbes(WireEnd before)
    {
        List<WireEnd> diallers = [.. _probes.Where(p => p.Before == before && !p.Dialler.IsClosed).Select(p => p.Dialler)];
        _probes.RemoveAll(p => p.Before == before || p.Dialler.IsClosed);
        return diallers;
    }

    private void SendToLagging(WireEnd end, byte[] frame, bool isBulk) => wire.CatalogueLag.Send(frame, part =>
    {
        if (!_ended && !end.IsClosed)
            Send(end, part, isBulk);
    });

    private void Send(WireEnd end, ReadOnlySpan<byte> frame, bool isBulk)
    {
        if (random.Chance(wire.LossPerMille))
            return;
        if (random.Chance(wire.ReorderPerMille))
        {
            Later(end, frame.ToArray(), random.Chance(600) ? 10 * Millisecond : 2 * Second);
            return;
        }

        if (isBulk)
            SendBulk(end, frame.ToArray());
        else
            end.Send(FrameType.Data, frame);
        if (random.Chance(wire.DuplicatePerMille))
            Later(end, frame.ToArray(), random.Chance(500) ? Millisecond : 500 * Millisecond);
    }

    /// <summary>Sends bulk frames one after the other, with other frames in between.</summary>
    private void SendBulk(WireEnd end, byte[] frame)
    {
        var now = process.Scheduler.Now;
        _bulkEndsAt[end.Peer] = Math.Max(now, _bulkEndsAt.GetValueOrDefault(end.Peer)) + (frame.Length * BulkTime);
        process.After(_bulkEndsAt[end.Peer] - now, () =>
        {
            if (!end.IsClosed)
                end.Send(FrameType.Data, frame);
        });
    }

    private PooledBuffer ShortenAppends(ReadOnlySpan<byte> frame)
    {
        var shortened = new PooledBuffer(frame.Length);
        if (frame[0] != (byte)FrameKind.Raft)
        {
            shortened.Write(frame);
            return shortened;
        }

        shortened.Write([frame[0]]);
        var bytes = frame.ToArray();
        for (var position = 1; position < bytes.Length;)
        {
            var start = position;
            if (!MessageCodec.TryRead(bytes, ref position, out var group, out var message))
                throw new SimulationViolationException($"node {process.Machine.Number} sends what nobody can read");
            if (message is AppendEntries { Entries.Count: > 0 } append && random.Chance(wire.ShortenAppendsPerMille))
                MessageCodec.Write(shortened, group,
                    append with { Entries = [.. append.Entries.Take(random.Chance(500) ? 0 : random.Below(append.Entries.Count))] });
            else
                shortened.Write(bytes.AsSpan(start, position - start));
        }

        return shortened;
    }

    /// <summary>
    /// Changes snapshot data before the frame's checksum is computed, as a memory error would. The data is at the end of its message.
    /// </summary>
    private void SpoilSnapshots(Span<byte> frame)
    {
        if (frame[0] != (byte)FrameKind.Raft)
            return;
        var bytes = frame.ToArray();
        for (var position = 1; position < bytes.Length;)
        {
            if (!MessageCodec.TryRead(bytes, ref position, out _, out var message))
                return;
            if (message is not SnapshotChunk { Data.Length: > 0 } piece || !random.Chance(wire.SpoilSnapshotsPerMille))
                continue;
            var dataEnd = position - (piece.DiskBytes == 0 ? 0 : 2 * sizeof(long));
            frame[dataEnd - random.Between(1, piece.Data.Length)] ^= (byte)(1 << random.Below(8));
        }
    }

    private void Later(WireEnd end, byte[] frame, long atMost) => process.After(random.Time(0, atMost), () =>
    {
        if (!end.IsClosed)
            end.Send(FrameType.Data, frame);
    });

    private void Dial(ulong peer, long pause) => process.After(pause, () =>
    {
        if (_ended || !IsPeer(peer))
            return;
        if (_ends.Exists(e => e.Peer == peer))
        {
            Dial(peer, 20 * Millisecond);
            return;
        }

        var failures = _failures.GetValueOrDefault(peer);
        _failures[peer] = failures + 1;
        // One round trip before the connection is established.
        process.After(wire.Delay(process.Machine.Number, peer), () =>
        {
            // On a slow link the previous attempt may have succeeded meanwhile. A node has one connection to each peer.
            if (!_ends.Exists(e => e.Peer == peer))
                wire.TryConnect(this, peer);
        });
        var backoff = Math.Min((long)Options.MinBackoff.TotalMilliseconds << Math.Min(failures, 20),
            (long)Options.MaxBackoff.TotalMilliseconds) * Millisecond;
        Dial(peer, random.Time(backoff / 2, backoff) + wire.Cluster.Options.MaxDelay);
    });

    private void Check()
    {
        if (_ended)
            return;
        _schedule.BeginCheck(Milliseconds);
        var isAnyOverdue = false;
        foreach (var end in _ends.ToList())
            isAnyOverdue |= end.CheckLiveness(_schedule);
        _schedule.EndCheck(isAnyOverdue);
        process.After(_schedule.Pause * Millisecond, Check);
    }
}
