using RaftKv.Consensus.Transport;
using RaftKv.Consensus.Transport.Introductions;
using RaftKv.Consensus.Transport.Liveness;
using RaftKv.Engine.Buffers;
using RaftKv.Tests.Jepsenish.Simulation.Machines;

namespace RaftKv.Tests.Jepsenish.Simulation.Network;

/// <summary>One endpoint of a connection, with the real <see cref="FrameReader"/> and <see cref="HandshakeRules"/>.</summary>
/// <remarks>TLS draws random numbers of its own and needs sockets. Empty frames take the place of its messages, under the real time limit.</remarks>
internal sealed class WireEnd(WireTransport transport, ulong peer, bool isDialler) : IDisposable
{
    private const int SmallBuffer = 2048, LargeBuffer = 64 << 10;

    /// <summary>Answers for which the dialling node waits before it introduces itself: the server's part of TLS, Challenge and Proven.</summary>
    private const int TlsRoundTrips = 3;

    private readonly FrameReader _reader = new(SmallBuffer, Introduction.MaxBytes);
    private readonly Queue<byte[]> _held = new();
    private readonly SilenceDetector _silence = new(transport.Options, transport.Milliseconds) { History = transport.EndedSilences };
    private long _begunAt = transport.Milliseconds;
    private int _tlsRoundTripsLeft = transport.Process.Cluster.Options.HasTlsRoundTrips ? TlsRoundTrips : 0;

    /// <summary>The other endpoint.</summary>
    public WireEnd? Other { get; set; }

    /// <summary>Number of the peer.</summary>
    public ulong Peer => peer;

    /// <summary>Process of this endpoint.</summary>
    public Process Process => transport.Process;

    /// <summary>True after the handshake.</summary>
    public bool IsReady { get; private set; }

    /// <summary>Identities of both sides after the handshake.</summary>
    public HandshakeResult Meeting { get; private set; }

    /// <summary>True after the endpoint was closed.</summary>
    public bool IsClosed { get; private set; }

    /// <summary>Number of bytes on the way to this endpoint.</summary>
    public long UnderWay { get; set; }

    /// <summary>Arrival time of the last piece on the way.</summary>
    public long LastArrival { get; set; }

    /// <summary>True if bytes wait for a cut link.</summary>
    public bool HasHeldBytes => _held.Count > 0;

    /// <summary>Holds bytes back.</summary>
    public void Hold(byte[] piece) => _held.Enqueue(piece);

    /// <summary>Returns the held bytes.</summary>
    public byte[][] TakeHeld()
    {
        byte[][] all = [.. _held];
        _held.Clear();
        return all;
    }

    /// <summary>Starts the handshake on the dialling side, or continues it after a round trip of TLS.</summary>
    public void Begin()
    {
        if (_tlsRoundTripsLeft > 0)
        {
            Send(FrameType.Proof, default);
            return;
        }

        // The dialling node has a time limit of its own for the introductions. The accepting node has one for everything.
        _begunAt = transport.Milliseconds;
        Meeting = new HandshakeResult(transport.Rules.Own.Current, transport.Rules.Own.Current);
        using var hello = transport.Rules.CreateIntroduction(Meeting.Self, peer);
        Send(FrameType.Hello, hello.Span);
    }

    /// <summary>Sends a frame.</summary>
    public void Send(FrameType type, ReadOnlySpan<byte> payload)
    {
        var bytes = new byte[FrameHeader.Size + payload.Length];
        FrameHeader.Write(bytes, type, payload);
        payload.CopyTo(bytes.AsSpan(FrameHeader.Size));
        transport.Wire.Carry(Other!, bytes);
    }

    /// <summary>Handles received bytes.</summary>
    public void Receive(byte[] piece)
    {
        if (IsClosed)
            return;
        _silence.OnReceived(transport.Milliseconds);
        try
        {
            for (var taken = 0; ;)
            {
                while (!IsClosed && _reader.TryRead(out var type, out var payload))
                    Take(type, payload);
                if (IsClosed || taken == piece.Length)
                    return;
                var free = _reader.FreeSpace;
                var count = Math.Min(free.Length, piece.Length - taken);
                piece.AsMemory(taken, count).CopyTo(free);
                _reader.Advance(count);
                taken += count;
            }
        }
        catch (FrameException e)
        {
            Close(e.Message);
        }
        catch (RaftKv.Engine.Io.DiskFullException e)
        {
            Close(e.Message);
        }
        catch (IOException)
        {
            // A registry that cannot be written ends the process.
            Process.Machine.Death = Machines.Death.Kill;
        }
        catch (RefusalException e) when (e.IsByPeer)
        {
            Close(e.Message);
            if (e.IsPermanent)
                transport.Handler.OnRefused(peer, e.Code, e.Message);
        }
        catch (RefusalException e)
        {
            Refuse(e);
        }
    }

    /// <summary>Tells the peer the reason of a refusal.</summary>
    public void Refuse(RefusalException e)
    {
        using var refusal = new PooledBuffer();
        e.Write(refusal);
        Send(FrameType.Refused, refusal.Span);
        Close(e.Message);
        if (e.OwnFault is { } fault)
            transport.Handler.OnRefused(peer, fault, e.Message);
    }

    /// <summary>Accepts the dialling node. No other process with its identity answers.</summary>
    public void Welcome()
    {
        using var welcome = transport.Rules.CreateIntroduction(Meeting.Self, peer);
        Send(FrameType.Welcome, welcome.Span);
    }

    /// <summary>Sends keep-alives and detects silence like a real connection. Returns true if the peer may soon be given up.</summary>
    public bool CheckLiveness(KeepAliveSchedule schedule)
    {
        if (!IsReady)
        {
            if (schedule.Now - _begunAt >= (long)transport.Options.HandshakeTimeout.TotalMilliseconds)
                Close("the handshake took too long");
            return false;
        }

        if (schedule.IsDue)
            Send(FrameType.KeepAlive, default);
        if (_silence.Check(schedule.Now, schedule.Elapsed) is { } silence)
            Close(silence);
        if (_silence.IsOverdue)
            _silence.OnSilenceConfirmed();
        return _silence.IsOverdue;
    }

    /// <summary>Closes the connection.</summary>
    public void Close(string reason)
    {
        if (IsClosed)
            return;
        Dispose();
        transport.Wire.Closed(this);
        transport.Remove(this, reason);
    }

    /// <summary>Ends with the process, without informing the peer.</summary>
    public void Dispose()
    {
        IsClosed = true;
        _reader.Dispose();
    }

    private void Take(FrameType type, PooledBuffer? payload)
    {
        var bytes = payload is null ? default : payload.Span;
        switch (type)
        {
            case FrameType.Data when IsReady && Meeting.CanExchangeFrames:
                transport.Handler.OnFrame(peer, payload ?? new());
                return;
            case FrameType.KeepAlive when IsReady && payload is null:
                _silence.OnKeepAlive();
                return;
            case FrameType.Proof when !isDialler && _tlsRoundTripsLeft > 0:
                _tlsRoundTripsLeft--;
                Send(FrameType.Proven, default);
                break;
            case FrameType.Proven when isDialler && _tlsRoundTripsLeft > 0:
                _tlsRoundTripsLeft--;
                Begin();
                break;
            case FrameType.Hello when !isDialler && !IsReady:
                Meeting = transport.Rules.CheckHello(bytes, transport.IsPeer);
                transport.WelcomeOrProbe(this);
                break;
            case FrameType.Probe when IsReady:
                Send(FrameType.Alive, bytes);
                break;
            case FrameType.Alive when IsReady:
                transport.OnAlive(this);
                break;
            case FrameType.Welcome when isDialler && !IsReady:
                Meeting = transport.Rules.CheckWelcome(bytes, Meeting.Self, peer);
                Send(FrameType.Ready, default);
                Ready();
                break;
            case FrameType.Ready when !isDialler && !IsReady:
                Ready();
                break;
            case FrameType.Refused when !IsReady:
                throw RefusalException.Read(bytes);
            default:
                payload?.Dispose();
                throw new FrameException($"a frame of type {(byte)type} has no place here");
        }

        payload?.Dispose();
    }

    private void Ready()
    {
        IsReady = true;
        // Smaller limits can end during a run, so only the sender checks them.
        _reader.AllowLargeFrames(LargeBuffer, SimulationOptions.RealFrameBytes);
        if (Meeting.CanExchangeFrames)
            transport.Adopt(this);
        else
            transport.Hold(this);
    }
}
