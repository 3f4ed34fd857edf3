using RaftKv.Engine;
using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting.Remote;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Simulation.Machines;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Remote;

/// <summary>One end of a connection between a client and a node. As with TCP, frames can arrive after their sender has closed.</summary>
internal sealed class SimulatedChannel : IFrameChannel
{
    private readonly ClientMachine _machine;
    private readonly IProcess _process;

    // The frames on their way to this end. One without a payload stands for the end of the connection.
    private readonly List<(long Arrival, ClientFrame Type, byte[]? Payload)> _coming = [];
    private IFrameReceiver? _receiver;
    private bool _isClosed, _isDelivering;

    /// <summary>Creates the client's end.</summary>
    public SimulatedChannel(ClientMachine machine, IProcess client, IProcess node)
    {
        _machine = machine;
        _process = client;
        Node = node.Name;
        Other = new SimulatedChannel(this, node);
    }

    private SimulatedChannel(SimulatedChannel client, IProcess node)
    {
        _machine = client._machine;
        _process = node;
        Node = node.Name;
        Other = client;
    }

    public SimulatedChannel Other { get; }

    /// <summary>Name of the connection's node.</summary>
    public string Node { get; }

    /// <summary>Time before which nothing arrives at this end.</summary>
    public long StalledUntil { get; set; }

    private Scheduler Scheduler => _machine.Cluster.Scheduler;

    public void Start(IFrameReceiver receiver)
    {
        _receiver = receiver;
        DeliverLater();
    }

    public void Send(ClientFrame type, ReadOnlySpan<byte> head, ReadOnlySpan<byte> body = default)
    {
        if (_isClosed || !_process.IsAlive)
            return;
        byte[] payload = [.. head, .. body];
        if (_machine.Cluster.Story.IsTold && type is not (ClientFrame.Ping or ClientFrame.Status))
            _machine.Cluster.Story.Tell($"{this}: {type} {Describe(type, payload)}");
        Other.Add(type, payload);
        _machine.OnSent(this, type);
    }

    public void Close()
    {
        if (_process.IsAlive)
            Reset();
    }

    /// <summary>Closes this end, also after the end of its process.</summary>
    public void Reset()
    {
        if (_isClosed)
            return;
        _isClosed = true;
        Other.Add(default, null);
        _process.After(0, () => _receiver?.OnClosed(null));
    }

    /// <summary>Ends the connection before any of the frames that are on their way to this end.</summary>
    public void LoseFrames(SeededRandom random) => _coming.Insert(random.Below(_coming.Count + 1), (Scheduler.Now, default, null));

    public override string ToString() => $"{_process.Name} -> {Other._process.Name}";

    private static string Describe(ClientFrame type, byte[] payload) => type switch
    {
        ClientFrame.Request when RequestFrame.Read(payload) is { Command: var command } request =>
            $"{request.Id}, {request.Type} {CommandEnvelope.Kind(command)} in group {request.Group}, "
            + $"id {CommandEnvelope.Session(command):x}.{CommandEnvelope.Sequence(command)}",
        ClientFrame.Answer when AnswerFrame.Read(payload) is var answer => $"{answer.Id}, {answer.Status} {answer.Result}{answer.Refusal}",
        _ => "",
    };

    private void Add(ClientFrame type, byte[]? payload)
    {
        _coming.Add((Scheduler.Now + _machine.Trip(), type, payload));
        DeliverLater();
    }

    private void DeliverLater()
    {
        if (_isDelivering || _isClosed || _receiver is null || _coming.Count == 0)
            return;
        _isDelivering = true;
        _process.After(Math.Max(0, Math.Max(_coming[0].Arrival, StalledUntil) - Scheduler.Now), () =>
        {
            if (!_isClosed && StalledUntil <= Scheduler.Now)
                Deliver(_coming[0].Type, _coming[0].Payload);
            _isDelivering = false;
            DeliverLater();
        });
    }

    private void Deliver(ClientFrame type, byte[]? payload)
    {
        if (payload is null)
        {
            Reset();
        }
        else if (!_receiver!.TryAdmit(payload.Length))
        {
            StalledUntil = Scheduler.Now + Millisecond;
        }
        else
        {
            _coming.RemoveAt(0);
            Scheduler.Note(payload);
            _receiver.OnHeard();
            _receiver.OnFrame(type, payload);
        }
    }
}
