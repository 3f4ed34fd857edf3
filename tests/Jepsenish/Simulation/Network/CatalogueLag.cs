using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Peers;
using RaftKv.Consensus.Raft.Messages;
using RaftKv.Engine.Buffers;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Simulation.Machines;

namespace RaftKv.Tests.Jepsenish.Simulation.Network;

/// <summary>Holds back the entries of the meta group on their way to one machine, and on request the answers to its writes.</summary>
internal sealed class CatalogueLag(Cluster cluster)
{
    private readonly Queue<Action> _held = new();
    private int _lags;
    private bool _holdsAnswers;

    /// <summary>The machine whose catalogue lags; null for none.</summary>
    public Machine? Machine { get; private set; }

    /// <summary>Begins a lag. It ends after a second at the latest, because the meta group may need the machine for its quorum.</summary>
    public void Begin(Machine machine, bool holdsAnswers)
    {
        var lag = ++_lags;
        Machine = machine;
        _holdsAnswers = holdsAnswers;
        cluster.Story.Tell(machine, holdsAnswers ? "order: its catalogue and its answers lag" : "order: its catalogue lags");
        cluster.Scheduler.After(SimulatedTime.Second, () =>
        {
            if (lag == _lags)
                End();
        });
    }

    public void End()
    {
        if (Machine is null)
            return;
        cluster.Story.Tell(Machine, "order: its catalogue catches up");
        Machine = null;
        while (_held.TryDequeue(out var send))
            send();
    }

    /// <summary>Sends a frame for the lagging machine: what lags at the end of the lag, and the rest now.</summary>
    public void Send(byte[] frame, Action<byte[]> send)
    {
        if (_holdsAnswers && frame is [(byte)FrameKind.ForwardAnswer, ..])
        {
            _held.Enqueue(() => send(frame));
            return;
        }

        if (frame is not [(byte)FrameKind.Raft, ..])
        {
            send(frame);
            return;
        }

        using var passing = new PooledBuffer();
        var position = 1;
        for (var start = 1; start < frame.Length && MessageCodec.TryRead(frame, ref position, out var group, out var message); start = position)
        {
            var bytes = frame[start..position];
            if (group == NodeConfiguration.MetaGroup && message is AppendEntries)
                _held.Enqueue(() => send([frame[0], .. bytes]));
            else
                passing.Write(bytes);
        }

        if (passing.Length > 0)
            send([frame[0], .. passing.Span]);
    }
}
