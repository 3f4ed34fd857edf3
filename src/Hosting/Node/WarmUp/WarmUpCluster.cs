using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Transport.Introductions;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.Strings;

namespace RaftKv.Hosting.Node;

/// <summary>
/// Three nodes in memory that lose their leaders while requests are under way. The cluster has a clock of its own, so it never waits, and runs
/// in the same way on a busy machine. Not thread-safe.
/// </summary>
internal sealed class WarmUpCluster : IClock, IDisposable
{
    private const long Millisecond = 1_000_000;
    private const int MaxSteps = 5_000;

    /// <summary>Steps from the submission of a forwarded write until its answer. One leader is lost after each number of them.</summary>
    private const int StepsOfWrite = 4;

    private readonly MemoryNetwork _network = new();
    private readonly List<WarmUpNode> _nodes = [];

    /// <summary>Ends the work before the next step.</summary>
    public CancellationToken Cancellation { get; init; }

    public long Now { get; private set; } = 1_000 * Millisecond;

    public long UnixMilliseconds => 1_700_000_000_000 + (Now / Millisecond);

    /// <summary>The identity of node 2, which dials node 3 and is dialled by node 1.</summary>
    public HandshakeRules Rules => _nodes[1].Transport.Rules;

    private ulong Leader => _nodes.Select(node => node.Runtime.Views[(int)PartitionRoute.Default.Group]).First(view => view.Leader != 0).Leader;

    /// <summary>Founds the cluster.</summary>
    public void Start()
    {
        List<RaftKvMember> members = [new("n1", "n1:1"), new("n2", "n2:1"), new("n3", "n3:1")];
        for (var number = 1; number <= members.Count; number++)
        {
            _nodes.Add(new WarmUpNode(number, members, _network, this));
            _network.Add(_nodes[^1].Transport);
        }

        Complete(Submit());
    }

    /// <summary>Replaces a lost leader several times, and then one that stops in order.</summary>
    public void FailOver()
    {
        for (var steps = 0; steps <= StepsOfWrite; steps++)
        {
            var leader = Leader;
            // In every other failover, one survivor loses the leader first. It campaigns in vain, and lacks entries afterwards.
            if (steps % 2 == 1)
                _network.Disconnect(_nodes[(int)leader % _nodes.Count].Transport, leader);
            var requests = Submit();
            Run(steps);
            _network.Isolate(leader);
            Run(1);
            Complete(Submit(except: leader));
            _network.Rejoin(leader);
            Complete(requests);
            Complete(Submit());
        }

        _nodes[(int)Leader - 1].Runtime.Shutdown.PrepareStop();
        Complete(Submit());
        // The nodes log the changes some time later.
        Run(250);
    }

    public void Dispose() => _nodes.ForEach(node => node.Dispose());

    /// <summary>Submits two writes and two reads to each node.</summary>
    private List<Request> Submit(ulong except = 0)
    {
        var requests = new List<Request>();
        foreach (var node in _nodes.Where(node => node.Transport.Number != except))
        {
            for (var i = 0; i < 4; i++)
            {
                var request = new Request { Kind = i % 2 == 0 ? OperationKind.Write : OperationKind.Read, Route = PartitionRoute.Default };
                if (request.Kind == OperationKind.Write)
                    PutCommand.Encode(request.Command, "key"u8, "value"u8);
                else
                    GetCommand.Encode(request.Command, "key"u8);
                requests.Add(request);
                node.Runtime.Submit(request);
            }

            using var value = new PooledBuffer();
            node.Runtime.TryReadLocal(PartitionRoute.Default, "key"u8, value, out _, out _);
        }

        return requests;
    }

    private void Complete(List<Request> requests)
    {
        for (var step = 0; requests.Find(request => request.Status != OperationStatus.Completed) is { } open; step++)
        {
            if (step == MaxSteps)
                throw new TimeoutException($"A request of the warm-up is {open.Status}: {open.Reason}");
            Run(1);
        }
    }

    private void Run(int steps)
    {
        for (var step = 0; step < steps; step++)
        {
            Cancellation.ThrowIfCancellationRequested();
            Now += Millisecond;
            _nodes.ForEach(node => node.RunTurn());
        }
    }

    private sealed class Request : Operation
    {
        protected internal override void OnCompleted()
        {
            // The cluster reads the status.
        }
    }
}
