using RaftKv.Consensus.Groups.Turns;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Machine;
using RaftKv.Engine.Store;
using RaftKv.Tests.Harness.State;
using Xunit;

namespace RaftKv.Tests.Unit.State;

/// <summary>Runs a command as a shard does: as an attempt, and in slices if that is interrupted.</summary>
internal sealed class SlicedRun(int sliceWork)
{
    private readonly CommandThread _thread = new(isRealTime: false, static () => { });

    public int SliceWork { get; set; } = sliceWork;

    /// <summary>Number of slices of the last command; 0 if its attempt was enough.</summary>
    public int Slices { get; private set; }

    /// <summary>Called after the attempt, and after each slice.</summary>
    public Action? OnPause { get; set; }

    /// <summary>Like <see cref="CommandSample.RunCommand"/>.</summary>
    public byte[] Run(CommandDriver group, CommandSample sample)
    {
        Slices = 0;
        var command = sample.Encoded();
        using var result = new PooledBuffer();
        if (CommandEnvelope.Kind(command).IsReadOnly())
        {
            Query(group.Machine, command, result);
            return result.Span.ToArray();
        }

        if (sample.HasIdentity)
            CommandEnvelope.SetIdentity(command, CommandSample.Session, 9, 0);
        var position = new AppliedPosition(group.Index + 1, group.Term, 0);
        var isApplied = group.Machine.TryApply(position, sample.Time, command, result, SliceWork);
        OnPause?.Invoke();
        using var open = group.State.OpenCommand();
        if (!isApplied)
            RunSlices(group.Machine, () => group.Machine.Apply(position, sample.Time, command, result));
        return result.Span.ToArray();
    }

    private void Query(StateMachine machine, byte[] command, PooledBuffer result)
    {
        var fetched = new FetchedRecords();
        var progress = QueryProgress.NeedsRecords;
        while (progress == QueryProgress.NeedsRecords)
        {
            using var open = machine.State.OpenCommand();
            progress = machine.AttemptQuery(command, result, fetched, SliceWork);
            OnPause?.Invoke();
            if (progress == QueryProgress.NeedsSlices)
                RunSlices(machine, () => progress = machine.RunQuery(command, result, fetched));
            foreach (var part in fetched.TakeMissing(machine.State, 1))
            {
                part.Read(static () => false);
                fetched.Add(part);
            }
        }

        fetched.Release();
        if (progress == QueryProgress.HasListedKeys)
            machine.CompleteLongQuery(command, result);
    }

    private void RunSlices(StateMachine machine, Action command)
    {
        machine.BeginSlices(_thread, SliceWork);
        _thread.Begin(command);
        while (!_thread.HasEnded)
        {
            _thread.RunSlice();
            Slices++;
            OnPause?.Invoke();
        }

        machine.EndSlices();
        Assert.Null(_thread.Failure);
    }
}
