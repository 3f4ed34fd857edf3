using RaftKv.Engine.Budgets;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;

namespace RaftKv.Consensus.Groups.Turns;

/// <summary>
/// An entry or a query that runs in slices. It has its own buffers, because the log's cache and the request may release theirs meanwhile.
/// </summary>
internal sealed class LongCommand : IDisposable
{
    public LongCommand(StateMachine machine, ReadOnlySpan<byte> command)
    {
        Machine = machine;
        Command.Write(command);
    }

    public StateMachine Machine { get; }

    public PooledBuffer Command { get; } = new();

    /// <summary>Reads a long entry when it begins. Until then, <see cref="Command"/> has only its envelope. Null for a whole command.</summary>
    public Func<ReadOnlyMemory<byte>>? ReadEntry { get; set; }

    public PooledBuffer Result { get; } = new();

    /// <summary>The allotment of a query, which ends with the command; null for an entry.</summary>
    public MemoryAccount.Allotment? Memory { get; set; }

    /// <summary>False for a query.</summary>
    public required bool IsEntry { get; init; }

    /// <summary>Runs the command, on another thread.</summary>
    public required Action<LongCommand> Run { get; init; }

    /// <summary>Called on the shard's thread when <see cref="Run"/> has ended, unless the command is cancelled or settled.</summary>
    public required Action<LongCommand> OnEnded { get; set; }

    /// <summary>Called after each slice of this command, or of another one while it waits.</summary>
    public Action? OnProgress { get; set; }

    /// <summary>The exception that <see cref="Run"/> has thrown, or null.</summary>
    public Exception? Failure { get; set; }

    /// <summary>True if <see cref="Run"/> has itself charged the entry and passed on its result, as for a short command.</summary>
    public bool IsSettled { get; set; }

    public uint Group => Machine.State.Group;

    /// <summary>The partition whose tenant pays for the time.</summary>
    public required uint Payer { get; set; }

    /// <summary>Nanoseconds that are charged so far.</summary>
    public long ChargedTime { get; set; }

    public CommandKind Kind => CommandEnvelope.Kind(Command.Span);

    /// <summary>Replaces the envelope of a long entry by the whole entry.</summary>
    public void CopyEntry()
    {
        if (ReadEntry is null)
            return;
        Command.Clear();
        Command.Write(ReadEntry().Span);
        ReadEntry = null;
    }

    public void Dispose()
    {
        Command.Dispose();
        Result.Dispose();
        Memory?.Dispose();
    }
}
