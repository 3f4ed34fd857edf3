using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Histories;
using RaftKv.Tests.Jepsenish.Simulation.Machines;

namespace RaftKv.Tests.Jepsenish.Simulation.Order;

/// <summary>One write of an <see cref="OrderCaller"/>: an INCR, or a batch that increments two keys.</summary>
internal sealed class Increment(IProcess process, int number, IReadOnlyList<string> keys) : Operation
{
    private readonly List<long> _answers = [];
    private string? _end;
    private long _endedAt;

    public IReadOnlyList<string> Keys => keys;

    public long SubmittedAt { get; } = process.Cluster.Scheduler.Now;

    /// <summary>True if no fault and no restore excuses a failure.</summary>
    public required bool MustSucceed { get; init; }

    /// <summary>Number of the latest restore that had succeeded at the submission; 0 for none.</summary>
    public required int Restore { get; init; }

    /// <summary>Unknown until the write ends, and for ever if its process ends first.</summary>
    public EventType Outcome { get; private set; } = EventType.Info;

    public bool IsPending => _end is null && process.IsAlive;

    /// <summary>Returns the value that an acknowledged write gave to one of its keys.</summary>
    public long AnswerFor(string key) => _answers[key == keys[0] ? 0 : 1];

    /// <summary>Encodes and submits the write, which has its address.</summary>
    public void Submit(long timeout)
    {
        Kind = OperationKind.Write;
        Deadline = process.Clock.Now + timeout;
        if (keys is [var only])
            IncrementCommand.Encode(Command, Encoding.UTF8.GetBytes(only), 1);
        else
            EncodeBatch();
        Tell();
        process.Executor.Submit(this);
    }

    public override string ToString() => FormattableString.Invariant(
        $"write {number} of {string.Join(" and ", keys)}, submitted at {SubmittedAt / 1e9:F6}, partition {Route.Partition} of group {Group}")
        + (_end is null ? "" : FormattableString.Invariant($", ended at {_endedAt / 1e9:F6}: {_end}"));

    protected internal override void OnCompleted()
    {
        // A suspended turn can go on after the end of its process.
        if (!process.IsAlive)
            return;
        if (_end is not null)
            process.Cluster.Problem ??= new SimulationViolationException($"order: a write ends twice: {this}");
        _endedAt = process.Cluster.Scheduler.Now;
        if (Status == OperationStatus.Completed)
        {
            Read(new CommandResult(Result.Span));
        }
        else
        {
            Outcome = Status == OperationStatus.Unavailable ? EventType.Fail : EventType.Info;
            _end = $"{Status}, {Reason}";
        }

        process.Cluster.History.Count(keys.Count == 1 ? "ordered incr" : "ordered batch", Outcome);
        Tell();
    }

    private void EncodeBatch()
    {
        using var command = new PooledBuffer();
        var batch = new BatchBuilder(Command, allOrNothing: true);
        foreach (var key in keys)
        {
            command.Clear();
            IncrementCommand.Encode(command, Encoding.UTF8.GetBytes(key), 1);
            batch.Add(command.Span);
        }
    }

    private void Read(CommandResult result)
    {
        if (result.Status != ResultStatus.Ok)
        {
            Outcome = EventType.Fail;
            _end = result.Status.ToString();
            return;
        }

        if (keys.Count == 1)
        {
            _answers.Add(result.Number);
        }
        else
        {
            for (var items = result.Batch; items.MoveNext();)
                _answers.Add(items.Current.Number);
        }

        Outcome = EventType.Ok;
        _end = string.Join(" and ", _answers);
    }

    private void Tell()
    {
        if (process.Cluster.Story.IsTold)
            process.Cluster.Story.Tell($"order at {process.Name}: {this}");
    }
}
