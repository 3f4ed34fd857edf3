using System.Buffers;
using System.IO.Pipelines;
using System.Text;
using System.Text.Json.Nodes;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.SignalR;
using Microsoft.AspNetCore.SignalR.Protocol;
using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Web;

/// <summary>A hub connection over a pipe, together with its client. The client reads only when the test asks for a message.</summary>
#pragma warning disable CA1001 // its source of tokens holds no timer
internal sealed class HubPeer : HubConnectionContext, IInvocationBinder
#pragma warning restore CA1001
{
    private readonly CancellationTokenSource _aborted = new();
    private readonly HubLifetimeManager<Hub> _hub;
    private readonly Pipe _pipe;

    public HubPeer(string id, HubLifetimeManager<Hub> hub)
        : this(id, hub, new(new(readerScheduler: PipeScheduler.Inline, writerScheduler: PipeScheduler.Inline, useSynchronizationContext: false)))
    {
    }

    private HubPeer(string id, HubLifetimeManager<Hub> hub, Pipe pipe)
        : base(new DefaultConnectionContext(id) { Transport = new Duplex(pipe.Reader, pipe.Writer) }, new(), NullLoggerFactory.Instance) =>
        (_hub, _pipe, Protocol) = (hub, pipe, new JsonHubProtocol());

    public override CancellationToken ConnectionAborted => _aborted.Token;

    /// <summary>True if each write throws.</summary>
    public bool IsBroken { get; set; }

    /// <summary>SignalR's own method would leave the simulation.</summary>
    public override void Abort() => _aborted.Cancel();

    public override ValueTask WriteAsync(SerializedHubMessage message, CancellationToken cancellationToken = default) =>
        IsBroken ? throw new IOException("broken") : base.WriteAsync(message, cancellationToken);

    public Task DisconnectAsync()
    {
        Abort();
        return _hub.OnDisconnectedAsync(this);
    }

    public async Task<JsonNode> ReadAsync()
    {
        while (true)
        {
            var unread = (await _pipe.Reader.ReadAsync().AsTask().WithPatience()).Buffer;
            if (unread.PositionOf((byte)0x1e) is { } end)
            {
                var text = Encoding.UTF8.GetString(unread.Slice(0, end));
                _pipe.Reader.AdvanceTo(unread.GetPosition(1, end));
                return JsonNode.Parse(text)!;
            }

            _pipe.Reader.AdvanceTo(unread.Start, unread.End);
        }
    }

    /// <summary>Returns the methods of the messages before the one with the method "end".</summary>
    public async Task<string> ReadToEndAsync()
    {
        var methods = new List<string>();
        while ((string)(await ReadAsync())["target"]! is not "end" and var method)
            methods.Add(method);
        return string.Join(' ', methods);
    }

    /// <summary>Reads a call, and returns its id.</summary>
    public async Task<string> ReadCallAsync() => (string)(await ReadAsync())["invocationId"]!;

    /// <summary>Answers a call as SignalR's dispatcher passes it on.</summary>
    /// <param name="member">The member "result" or "error", as JSON.</param>
    public Task AnswerAsync(string call, string member)
    {
        var bytes = new ReadOnlySequence<byte>(Encoding.UTF8.GetBytes($"{{\"type\":3,\"invocationId\":\"{call}\",{member}}}\u001e"));
        Assert.True(Protocol.TryParseMessage(ref bytes, this, out var message));
        return _hub.SetConnectionResultAsync(ConnectionId, (CompletionMessage)message);
    }

    public Type GetReturnType(string invocationId) => _hub.TryGetReturnType(invocationId, out var type) ? type : typeof(object);

    public IReadOnlyList<Type> GetParameterTypes(string methodName) => [];

    public Type GetStreamItemType(string streamId) => typeof(object);

    private sealed record Duplex(PipeReader Input, PipeWriter Output) : IDuplexPipe;
}
