using RaftKv.Redis.Channels;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Server.Http;

namespace RaftKv.Tests.Unit.Server.Resp;

/// <summary>Three nodes, each with its own keys. Their questions and answers wait until <see cref="Run"/>.</summary>
internal sealed class RespNodes : IDisposable
{
    private readonly RespFixture[] _nodes;
    private readonly List<(int To, Action Deliver)> _messages = [];

    public RespNodes(MemoryExecutorMode mode = MemoryExecutorMode.Inline) => _nodes = [.. Enumerable.Range(0, 3).Select(i => new RespFixture(
        mode, schedule: static item => item.Execute(), channels: new ChannelHub(static _ => { })
        {
            Nodes = new NodeQuestions(() => PeersOf(i), (peers, id, question) => Send(i, peers, id, question), TimeSpan.FromSeconds(1.5), Clock),
        }))];

    /// <summary>Clock of the questions. A question to all nodes is overdue after two ticks.</summary>
    public ManualClock Clock { get; } = new();

    /// <summary>Nodes that are not connected.</summary>
    public HashSet<int> Dead { get; } = [];

    /// <summary>Nodes that are connected and receive nothing.</summary>
    public HashSet<int> Stalled { get; } = [];

    public RespFixture this[int node] => _nodes[node];

    public void Run()
    {
        while (_messages.FindIndex(m => !Stalled.Contains(m.To) && !Dead.Contains(m.To)) is var next and >= 0)
        {
            var deliver = _messages[next].Deliver;
            _messages.RemoveAt(next);
            deliver();
        }
    }

    /// <summary>Sends inline commands, delivers all messages between the nodes, and returns the replies.</summary>
    public string Do(RespFixture.Client client, string commands)
    {
        var replies = client.Send($"{commands}\r\n");
        Run();
        return replies + client.Received();
    }

    public void Dispose()
    {
        foreach (var node in _nodes)
            node.Dispose();
    }

    private ulong[] PeersOf(int node) => [.. Enumerable.Range(0, 3).Where(i => i != node && !Dead.Contains(i)).Select(i => (ulong)i)];

    private bool Send(int from, ulong[] peers, ulong id, ReadOnlyMemory<byte> question)
    {
        foreach (var peer in peers)
            _messages.Add(((int)peer, () => Answer(peer)));
        return true;

        void Answer(ulong peer) =>
            _nodes[from].Server.Context.Channels.Nodes.OnAnswer(peer, id, _nodes[peer].Server.Context.AnswerNode(question.Span));
    }
}
