using System.Collections.Concurrent;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Engine;
using RaftKv.Hosting;
using RaftKv.Hosting.Node;
using RaftKv.Redis.Peers;

namespace RaftKv.AspNetCore.Hubs;

/// <summary>Carries the envelopes of all hubs over the node's connections to the other nodes. See docs/inside/signalr.md. Thread-safe.</summary>
/// <remarks>While the node searches its cluster, there are no other nodes, and hubs reach only their own connections.</remarks>
internal sealed class Backplane : IHostedLifecycleService, IDisposable
{
    private static readonly TimeSpan FlushTime = TimeSpan.FromSeconds(1), AttachInterval = TimeSpan.FromMilliseconds(20);

    /// <summary>The answer to each frame. A node without a backplane gives an empty one.</summary>
    private static readonly byte[] Understood = [1];

    private readonly Lock _gate = new();
    private readonly ConcurrentDictionary<string, Func<ulong, Envelope, bool>> _hubs = new(StringComparer.Ordinal);
    private readonly ConcurrentDictionary<ulong, Peer> _peers = new();
    private readonly RaftKvNode _node;
    private readonly ILoggerFactory _loggers;
    private readonly QuestionRouter.Handler _handler;
    private volatile NodeRuntime? _runtime;
    private QuestionRouter? _router;
    private ulong _self;
    private bool _isDisposed;

    public Backplane(ILoggerFactory loggers, RaftKvNode? node = null, UnreadMessages? unread = null)
    {
        _node = node ?? throw new InvalidOperationException(
            "RaftKv's backplane for SignalR needs a node in this process: call Services.AddRaftKv. A client without data cannot use it.");
        (_loggers, _handler) = (loggers, new(Answer, OnAnswer));
        Logger = new ForgivingLoggerFactory(loggers).CreateLogger<Backplane>();
        Unread = unread ?? UnreadMessages.OfProcess;
    }

    /// <summary>A logger that never throws.</summary>
    public ILogger Logger { get; }

    public UnreadMessages Unread { get; }

    /// <summary>The connection whose hub method runs.</summary>
    public AsyncLocal<string?> CallerId { get; } = new();

    /// <summary>Sets the handler of a hub's envelopes. It gets the sending node, and returns true if it has found the envelope's target.</summary>
    public void Register(string hub, Func<ulong, Envelope, bool> handle) => _hubs[hub] = handle;

    /// <summary>Queues an envelope for all other nodes.</summary>
    public void Broadcast(Envelope envelope)
    {
        var bytes = envelope.Encode();
        foreach (var peer in ListPeers())
            PeerOf(peer).Sender.Enqueue(bytes, null);
    }

    /// <summary>Like <see cref="Broadcast"/>. In a hub method, the task ends when the queues have room for its next message.</summary>
    public Task BroadcastAsync(Envelope envelope)
    {
        var (bytes, canWait) = (envelope.Encode(), CallerId.Value is not null);
        List<Task>? waits = null;
        foreach (var peer in ListPeers())
        {
            if (PeerOf(peer).Sender.Enqueue(bytes, null, canWait) is { } room)
                (waits ??= []).Add(room.Task);
        }

        return waits is null ? Task.CompletedTask : Task.WhenAll(waits);
    }

    /// <summary>Queues an envelope for one node, and returns its outcome.</summary>
    public Task<Delivery> AskAsync(ulong peer, Envelope envelope) => AskAsync(peer, envelope.Encode());

    /// <summary>Sends an envelope for one connection to all other nodes. Returns the node that has the connection; null if none has.</summary>
    /// <exception cref="IOException">No node has reported the connection, and some have not answered or cannot be asked yet.</exception>
    public async Task<ulong?> AskOwnerAsync(Envelope envelope, CancellationToken cancellationToken)
    {
        var bytes = envelope.Encode();
        if ((_runtime ?? Attach()) is null)
            throw new IOException($"Connection {envelope.Targets[0]} is not at this instance, whose node has not joined its cluster yet.");
        var asked = ListPeers().Select(async peer => (Peer: peer, Delivery: await AskAsync(peer, bytes))).ToList();
        ulong? silent = null;
        await foreach (var answered in Task.WhenEach(asked).WithCancellation(cancellationToken))
        {
            var (peer, delivery) = await answered;
            if (delivery == Delivery.Found)
                return peer;
            silent ??= delivery == Delivery.Unknown ? peer : null;
        }

        return silent is not { } node ? null : throw new IOException(
            $"The outcome is unknown: connection {envelope.Targets[0]} may be at node {_runtime!.Members.PastNameOf(node)}, which does not answer.");
    }

    public Task StartingAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StartAsync(CancellationToken cancellationToken)
    {
        if (Attach() is null)
            _ = AttachAfterSearchAsync(cancellationToken);
        return Task.CompletedTask;
    }

    public Task StartedAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StoppingAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StopAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    /// <summary>Sends the last messages, such as those of <c>OnDisconnectedAsync</c>. The web server has stopped, and the node stops next.</summary>
    public async Task StoppedAsync(CancellationToken cancellationToken)
    {
        var flushed = Task.WhenAll(_peers.Values.Select(static peer => peer.Sender.FlushAsync()));
        await flushed.WaitAsync(FlushTime, Ambient.Time, cancellationToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    /// <summary>Leaves the node to the next host: that of a test cluster outlives this one.</summary>
    public void Dispose()
    {
        lock (_gate)
        {
            _isDisposed = true;
            _router?.RemoveHubs(_handler);
        }
    }

    private async Task AttachAfterSearchAsync(CancellationToken cancellationToken)
    {
        // The start goes on after the node has begun to answer its peers, and has no task for that moment.
        var opened = _node.Lifecycle.OpenAsync(_loggers, cancellationToken);
        while (!opened.IsCompleted && Attach() is null)
            await opened.WaitAsync(AttachInterval, Ambient.Time, CancellationToken.None).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        // The node's own service reports a failed start.
        await opened.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        Attach();
    }

    /// <summary>Begins to receive once the node runs. Returns null until then.</summary>
    private NodeRuntime? Attach()
    {
        lock (_gate)
        {
            if (_runtime is null && !_isDisposed && _node.Lifecycle.HasStarted && _node.Runtime.Members.Find(_node.Name) is { } self)
            {
                _self = self.Number;
                _runtime = _node.Runtime;
                _router = QuestionRouter.Of(_runtime.Messages);
                _router.SetHubs(_handler);
            }

            return _runtime;
        }
    }

    private IEnumerable<ulong> ListPeers() =>
        (_runtime ?? Attach())?.Members.Members.Select(static member => member.Number).Where(number => number != _self) ?? [];

    private Peer PeerOf(ulong number) => _peers.GetOrAdd(
        number,
        static (peer, own) => new(new(own._runtime!, own._self, peer, own.Logger), new(own._runtime!.Messages, own._self, peer, own.Handle)),
        this);

    private Task<Delivery> AskAsync(ulong peer, byte[] envelope)
    {
        var delivery = new TaskCompletionSource<Delivery>(TaskCreationOptions.RunContinuationsAsynchronously);
        PeerOf(peer).Sender.Enqueue(envelope, delivery);
        return delivery.Task;
    }

    private byte[] Answer(ReadOnlySpan<byte> question)
    {
        var frame = new BackplaneFrame(question);
        if (frame.IsBatch)
            PeerOf(frame.Sender).Receiver.OnBatch(frame.Id, frame.Body);
        else if (frame.IsReceipt)
            PeerOf(frame.Sender).Sender.OnReceipt(frame.Id, frame.Body);
        else
            return [];
        return Understood;
    }

    private void OnAnswer(ulong peer, ulong id, ReadOnlySpan<byte> answer)
    {
        if (answer.IsEmpty)
            PeerOf(peer).Sender.OnReceipt(id, []);
    }

    private bool Handle(ulong peer, ArraySegment<byte> bytes)
    {
        try
        {
            var envelope = Envelope.Decode(bytes);
            return _hubs.TryGetValue(envelope.Hub, out var handle) && handle(peer, envelope);
        }
#pragma warning disable CA1031 // on the thread pool it would end the process
        catch (Exception e)
#pragma warning restore CA1031
        {
            HubLog.Defect(Logger, e);
            return false;
        }
    }

    private sealed record Peer(PeerSender Sender, PeerReceiver Receiver);
}
