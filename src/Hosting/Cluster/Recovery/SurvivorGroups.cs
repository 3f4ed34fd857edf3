using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Machine;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Cluster;

/// <summary>Reads and changes the data groups of a node that runs alone during its recovery.</summary>
internal sealed class SurvivorGroups(NodeRuntime runtime, TimeSpan timeout, CancellationToken cancellationToken)
{
    private readonly GroupRequests _requests = new(runtime, timeout);

    public GroupMap Map => runtime.Groups;

    /// <summary>Collects items from the state machines, each on the thread of its shard.</summary>
    public async Task<List<T>> CollectAsync<T>(Func<StateMachine, IEnumerable<T>> read)
    {
        var items = new List<T>();
        foreach (var shard in runtime.Shards)
        {
            var found = new TaskCompletionSource<List<T>>(TaskCreationOptions.RunContinuationsAsynchronously);
            shard.Inbox.Post(() =>
                found.SetResult([.. shard.Context.Replicas.Where(r => r.Group != NodeConfiguration.MetaGroup).SelectMany(r => read(r.Machine))]));
            if (await Task.WhenAny(found.Task, runtime.Failure).WaitAsync(cancellationToken).ConfigureAwait(false) != found.Task)
                throw new RaftKvStartException(await runtime.Failure.ConfigureAwait(false));
            items.AddRange(await found.Task.ConfigureAwait(false));
        }

        return items;
    }

    /// <summary>Applies a command; durable on return.</summary>
    /// <exception cref="RaftKvException">The group does not answer, or refuses the command.</exception>
    public async Task<GroupAnswer> ApplyAsync(PartitionRoute route, Action<PooledBuffer> encode)
    {
        var answer = await _requests.SendAsync(route, OperationKind.Write, encode, cancellationToken).ConfigureAwait(false);
        return answer.Status == ResultStatus.Ok
            ? answer
            : throw new RaftKvException($"group {route.Group} has answered {answer.Status} to the repair of partition {route.Partition}");
    }
}
