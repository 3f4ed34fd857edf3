using RaftKv.Engine.State;
using RaftKv.Redis.Channels;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Server.Http;

namespace RaftKv.Tests.Unit.Server.Resp;

/// <summary>Three nodes, each with its own keys. Their questions and answers wait until <see cref="Run"/>.</summary>
internal sealed class RespNodes : IDisposable
{
    private const string End = "$3\r\nend\r\n";

    private readonly MemoryExecutorMode _mode;
    private readonly RespFixture[] _nodes;
    private readonly List<(int To, Action Deliver)> _messages = [];

    public RespNodes(MemoryExecutorMode mode = MemoryExecutorMode.Inline)
    {
        _mode = mode;
        _nodes = [.. Enumerable.Range(0, 3).Select(Create)];
    }

    /// <summary>Clock of the questions. A question to all nodes is overdue after two ticks.</summary>
    public ManualClock Clock { get; } = new();

    /// <summary>Nodes that are not connected.</summary>
    public HashSet<int> Dead { get; } = [];

    /// <summary>Nodes that are connected and receive nothing.</summary>
    public HashSet<int> Stalled { get; } = [];

    /// <summary>Nodes that announce the feature level of version 0.5.</summary>
    public HashSet<int> Earlier { get; } = [];

    /// <summary>The questions that have been delivered.</summary>
    public List<(int To, byte[] Question)> Delivered { get; } = [];

    public RespFixture this[int node] => _nodes[node];

    /// <summary>Replaces a node with one that has nothing in memory.</summary>
    public void Restart(int node)
    {
        _nodes[node].Dispose();
        _nodes[node] = Create(node);
    }

    public void Run()
    {
        while (TakeNext() is { } deliver)
            deliver();
    }

    /// <summary>Delivers messages until a condition holds. For work that continues on the thread pool.</summary>
    public Task RunUntilAsync(Func<bool> condition) => Wait.UntilAsync(() =>
    {
        Run();
        return condition();
    });

    /// <summary>Sends inline commands, and returns their replies on one line, without the lengths of strings.</summary>
    public async Task<string> DoAsync(RespFixture.Client client, params string[] commands)
    {
        var replies = client.Send($"{string.Join("\r\n", commands)}\r\nECHO end\r\n");
        await RunUntilAsync(() => (replies += client.Received()).EndsWith(End, StringComparison.Ordinal) && !client.IsRunning);
        return string.Join(' ', replies[..^End.Length].Split("\r\n", StringSplitOptions.RemoveEmptyEntries).Where(line => line[0] != '$'));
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

    private RespFixture Create(int node) => new(_mode, schedule: static item => item.Execute(), channels: new ChannelHub(static _ => { })
    {
        Nodes = new NodeQuestions(() => PeersOf(node), (peers, id, question) => Send(node, peers, id, question), TimeSpan.FromSeconds(1.5), Clock)
        {
            LevelOf = peer => Earlier.Contains((int)peer) ? 5 : FeatureLevel.Current,
            HasOtherMembers = static () => true,
        },
    });

    private ulong[] PeersOf(int node) => [.. Enumerable.Range(0, 3).Where(i => i != node && !Dead.Contains(i)).Select(i => (ulong)i)];

    private Action? TakeNext()
    {
        lock (_messages)
        {
            var next = _messages.FindIndex(m => !Stalled.Contains(m.To) && !Dead.Contains(m.To));
            if (next < 0)
                return null;
            var deliver = _messages[next].Deliver;
            _messages.RemoveAt(next);
            return deliver;
        }
    }

    private bool Send(int from, ulong[] peers, ulong id, ReadOnlyMemory<byte> question)
    {
        lock (_messages)
            _messages.AddRange(peers.Select(peer => ((int)peer, (Action)(() => Answer(peer)))));
        return true;

        void Answer(ulong peer)
        {
            Delivered.Add(((int)peer, question.ToArray()));
            _nodes[from].Server.Context.Channels.Nodes.OnAnswer(peer, id, _nodes[peer].Server.Context.AnswerNode(question.Span));
        }
    }
}
