using System.Collections.Concurrent;
using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting;
using RaftKv.Hosting.Remote;

namespace RaftKv.Tests.Harness;

/// <summary>The answer of a node: a result, or the reason why there is none.</summary>
public sealed record RawAnswer(OperationStatus Status, ResultStatus? Result, string Reason, byte[] Body);

/// <summary>A connection to a node's port for clients that sends any bytes, and repeats nothing.</summary>
public sealed class RawClient : IFrameChannel, IDisposable
{
    private readonly Lock _gate = new();
    private readonly ConcurrentDictionary<ulong, TaskCompletionSource<RawAnswer>> _awaited = new();
    private readonly Dictionary<uint, (ulong Session, ulong Sequence)> _sessions = [];
    private readonly TaskCompletionSource _greeted = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly TaskCompletionSource _closed = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private PortConnection _connection = null!;
    private ulong _lastId;
    private int _unread;

    /// <summary>Connects without a greeting.</summary>
    public RawClient(RaftKvNode node) => node.Running.Clients.Accept(this, "raw");

    private RawClient(ClientPort port) => port.Accept(this, "raw");

    /// <summary>The tenant that the requests name.</summary>
    public string Tenant { get; set; } = "";

    public PartitionRoute Route { get; set; }

    /// <summary>False to make the node believe that its answers are not read.</summary>
    public bool IsReading { get; set; } = true;

    /// <summary>The reason with which the node has dismissed the client; null until then.</summary>
    public string? Goodbye { get; private set; }

    /// <summary>True as soon as the node has decided to close the connection. <see cref="Closed"/> follows on another thread.</summary>
    public bool IsClosedByNode { get; private set; }

    public Task Closed => _closed.Task.WithPatience();

    /// <summary>Returns after the node has welcomed or dismissed the client.</summary>
    public static async Task<RawClient> ConnectAsync(RaftKvNode node, string tenant, string token)
    {
        var client = new RawClient(node) { Tenant = tenant, Route = (await ListRoutesAsync(node, tenant))[0] };
        new ClientHello("raw", tenant, token).SendTo(client);
        await client._greeted.Task.WithPatience();
        return client;
    }

    /// <summary>Returns the <see cref="Goodbye"/> with which a port answers a greeting; null for a welcome.</summary>
    internal static async Task<string?> GreetAsync(ClientPort port, string tenant, string token)
    {
        using var client = new RawClient(port);
        new ClientHello("raw", tenant, token).SendTo(client);
        await client._greeted.Task.WithPatience();
        return client.Goodbye;
    }

    public static async Task<List<PartitionRoute>> ListRoutesAsync(RaftKvNode node, string tenant) => tenant == "default"
        ? [PartitionRoute.Default]
        : [.. (await node.Parts.Catalogue.GetTenantAsync(tenant, default)).Record.Partitions.Select(p => new PartitionRoute(p.Group, p.Number))];

    public static byte[] Encode(Action<PooledBuffer> encode)
    {
        using var buffer = new PooledBuffer();
        encode(buffer);
        return buffer.Span.ToArray();
    }

    public Task<RawAnswer> ReadAsync(byte[] command, uint milliseconds = 60_000) => SendAsync(RequestType.Read, command, milliseconds);

    public Task<RawAnswer> ReadStaleAsync(byte[] command) => SendAsync(RequestType.StaleRead, command);

    public Task<RawAnswer> TransactAsync(byte[] batch) => SendAsync(RequestType.Transaction, batch);

    /// <summary>Sends a write with the identity that it has.</summary>
    public Task<RawAnswer> SendWriteAsync(byte[] command) => SendAsync(RequestType.Write, command);

    public async Task<ulong> OpenSessionAsync() => new CommandResult((await SendWriteAsync(Encode(OpenSessionCommand.Encode))).Body).Revision;

    /// <summary>Sends a write under the next number of a session.</summary>
    public async Task<RawAnswer> WriteAsync(byte[] command)
    {
        var (session, sequence) = _sessions.TryGetValue(Route.Group, out var known) ? known : (await OpenSessionAsync(), 1UL);
        _sessions[Route.Group] = (session, sequence + 1);
        CommandEnvelope.SetIdentity(command, session, sequence, sequence);
        return await SendWriteAsync(command);
    }

    /// <summary>Hands a frame to the node, and passes on the exception that would close the connection.</summary>
    public void Deliver(byte type, ReadOnlySpan<byte> payload)
    {
        lock (_gate)
        {
            if (_closed.Task.IsCompleted)
                throw new IOException("the connection has ended");
            _connection.OnHeard();
            _connection.OnFrame((ClientFrame)type, payload);
        }
    }

    /// <summary>Sends only the head of a frame. True if the node would read its payload.</summary>
    public bool Announce(int length) => _connection.TryAdmit(length);

    /// <summary>Lets time pass for the node's end of the connection.</summary>
    public void Skip(int seconds, bool isHeard)
    {
        for (var i = 0; i < seconds * ClientPort.TicksPerSecond; i++)
        {
            if (isHeard)
                _connection.OnHeard();
            _connection.OnTick(null);
        }
    }

    public void Dispose()
    {
        lock (_gate)
        {
            if (_closed.Task.IsCompleted)
                return;
            _connection.OnUnsentChanged(-_unread);
            _connection.OnClosed(null);
            _closed.SetResult();
        }
    }

    void IFrameChannel.Start(IFrameReceiver receiver) => _connection = (PortConnection)receiver;

    void IFrameChannel.Close()
    {
        IsClosedByNode = true;
        _ = Task.Run(Dispose);
    }

    /// <summary>Gets the frames of both directions, which their types tell apart.</summary>
    void IFrameChannel.Send(ClientFrame type, ReadOnlySpan<byte> head, ReadOnlySpan<byte> body)
    {
        byte[] payload = [.. head, .. body];
        switch (type)
        {
            case ClientFrame.Hello or ClientFrame.Request:
                Deliver((byte)type, payload);
                break;
            case ClientFrame.Welcome or ClientFrame.Goodbye:
                Goodbye = type == ClientFrame.Goodbye ? Encoding.UTF8.GetString(payload) : null;
                _greeted.TrySetResult();
                break;
            case ClientFrame.Votes:
                _ = Task.Run(() => Deliver((byte)ClientFrame.Proceed, payload.AsSpan(0, sizeof(ulong))));
                break;
            case ClientFrame.Answer:
                OnAnswer(AnswerFrame.Read(payload));
                break;
        }
    }

    private void OnAnswer(in AnswerFrame answer)
    {
        if (!IsReading)
        {
            Interlocked.Add(ref _unread, answer.Body.Length);
            _connection.OnUnsentChanged(answer.Body.Length);
        }

        if (_awaited.TryRemove(answer.Id, out var awaited))
            awaited.SetResult(
                new(answer.Status, answer.Result, answer.Refusal is null ? "" : Encoding.UTF8.GetString(answer.Body), [.. answer.Body]));
    }

    private Task<RawAnswer> SendAsync(RequestType type, byte[] command, uint milliseconds = 60_000)
    {
        if (Goodbye is not null)
            throw new IOException(Goodbye);
        var answer = _awaited[++_lastId] = new(TaskCreationOptions.RunContinuationsAsynchronously);
        CommandEnvelope.SetPartition(command, Route.Partition);
        new RequestFrame
        {
            Id = _lastId, Type = type, HasDates = Route != PartitionRoute.Catalogue, TimeoutMilliseconds = milliseconds, Group = Route.Group,
            Tenant = Encoding.UTF8.GetBytes(Tenant), Command = command,
        }.SendTo(this);
        return answer.Task.WithPatience();
    }
}
