using System.Collections.Concurrent;
using RaftKv.Consensus.Groups;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting;
using RaftKv.Hosting.Backup;
using RaftKv.Tests.Harness;

namespace RaftKv.Tests.Unit.Hosting.Backup;

/// <summary>A node whose coordinator of cuts is interrupted between a Cut and its resumption.</summary>
/// <param name="node">The node.</param>
/// <param name="beforeResume">Runs once, before any group gets a ResumeCut.</param>
internal sealed class InterposedCutNode(RaftKvNode node, Func<Task> beforeResume) : RelayExecutor(node.Runtime)
{
    private readonly Lazy<Task> _beforeResume = new(beforeResume);
    private readonly ConcurrentBag<int> _failedAttempts = [];

    /// <summary>Number of Cut commands that were sent.</summary>
    public int Cuts { get; private set; }

    /// <summary>Number of attempts in which a Cut or a ResumeCut has failed, if the number of groups is constant.</summary>
    public int FailedAttempts => _failedAttempts.Distinct().Count();

    /// <summary>Runs before a group gets a read.</summary>
    public Func<uint, Task> BeforeRead { get; init; } = static _ => Task.CompletedTask;

    /// <summary>Runs with each command and its result, which it can change.</summary>
    public Action<PooledBuffer, PooledBuffer>? AfterAnswer { get; init; }

    /// <summary>Feature level that the node believes the cluster to have; null for the true one.</summary>
    public int? KnownLevel { get; init; }

    public override int FeatureLevel => KnownLevel ?? base.FeatureLevel;

    public ClusterCuts CreateCuts() => new(this, node.Running.Number, () => node.Runtime.Groups, node.DefaultTenant.Client.Level);

    protected override async Task<Operation> RelayAsync(Operation operation, long timeout)
    {
        var command = operation.Command;
        if (CommandEnvelope.Kind(command.Span) == CommandKind.Cut)
            Cuts++;
        if (CommandEnvelope.Kind(command.Span) == CommandKind.ResumeCut)
            await _beforeResume.Value;
        if (operation.Kind == OperationKind.Read)
            await BeforeRead(operation.Group);
        var ended = await SendCopyAsync(operation, timeout);
        if (CommandEnvelope.Kind(command.Span) is CommandKind.Cut or CommandKind.ResumeCut
            && (ended.Status != OperationStatus.Completed || new CommandResult(ended.Result.Span).Status != ResultStatus.Ok))
            _failedAttempts.Add((Cuts - 1) / (node.Runtime.Groups.Groups.Count + 1));
        AfterAnswer?.Invoke(command, ended.Result);
        return ended;
    }
}
