using RaftKv.Consensus.Groups;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;

namespace RaftKv.Redis.Execution;

/// <summary>
/// Receives the state machine commands of one RESP command or of a whole EXEC. A single command stays where it was
/// encoded; several become one batch.
/// Invariant: exactly one command is encoded between <see cref="BeginCommand"/> and the next call.
/// </summary>
internal sealed class CommandSink : IDisposable
{
    private readonly List<int> _starts = [];

    // Ranges of commands in an EXEC that succeed or fail together.
    private readonly List<(int From, int To)> _required = [];
    private readonly List<(int Start, int Length, ulong Revision)> _conditions = [];
    private readonly PooledBuffer _conditionKeys = new();
    private readonly PooledBuffer _scratch = new();
    private PooledBuffer _target = null!;

    /// <summary>
    /// True if all keys of the command or EXEC are in one partition. Otherwise each encoded command has a single key,
    /// so that it can be sent to the key's partition.
    /// </summary>
    public bool IsOnePartition { get; private set; } = true;

    public bool IsExec { get; private set; }

    public void Begin(PooledBuffer target, bool isOnePartition, bool isExec = false)
    {
        (IsOnePartition, IsExec) = (isOnePartition, isExec);
        _target = target;
        _target.Clear();
        _starts.Clear();
        _conditions.Clear();
        _conditionKeys.Clear();
        _required.Clear();
        IsAllOrNothing = HasDates = false;
        AuditAction = null;
    }

    /// <inheritdoc cref="Operation.HasDates"/>
    public bool HasDates { get; set; }

    /// <summary>Entry for the administration log; null if the command is not administrative.</summary>
    public string? AuditAction { get; set; }

    /// <summary>True if a failed command undoes the others. Has no effect inside an EXEC.</summary>
    public bool IsAllOrNothing { get; set; }

    /// <summary>False in a script, where a failure behind a command's first write ends the whole script. Reads should find it before.</summary>
    public bool CanUndo { get; init; } = true;

    /// <summary>True if a failed command undoes the whole EXEC.</summary>
    public bool HasRequired => _required.Count > 0;

    /// <summary>True if the commands are too long for one batch, which leaves out their envelopes.</summary>
    public bool IsTooLong => _target.Length - ((long)Count * CommandEnvelope.Size) > CommandLimits.CommandCeiling;

    /// <summary>Marks the commands of an EXEC from an index on: if one of them fails, the whole EXEC is undone.</summary>
    public void MarkRequiredFrom(int number) => _required.Add((number, Count));

    public int Count => _starts.Count;

    /// <summary>Bytes of the commands so far.</summary>
    public int Length => _target.Length;

    public int ConditionCount => _conditions.Count;

    /// <summary>Returns the buffer for the next command.</summary>
    public PooledBuffer BeginCommand()
    {
        _starts.Add(_target.Length);
        return _target;
    }

    /// <summary>Adds a condition: the key must have this revision (0: be absent), or nothing is changed.</summary>
    public void AddCondition(ReadOnlySpan<byte> key, ulong revision)
    {
        _conditions.Add((_conditionKeys.Length, key.Length, revision));
        _conditionKeys.Write(key);
    }

    /// <summary>Adds the keys of an encoded command to a request. False if they are not all in its partition.</summary>
    public static bool TryAddKeys(ReadOnlySpan<byte> command, ref RequestKeys keys)
    {
        foreach (var key in CommandTable.ReadKeys(CommandEnvelope.Kind(command), command[CommandEnvelope.Size..]))
        {
            if (!keys.TryAdd(key))
                return false;
        }

        return true;
    }

    /// <summary>Adds the keys of all conditions and commands, before <see cref="Complete"/>. False if they are in several partitions.</summary>
    public bool TryAddKeys(ref RequestKeys keys)
    {
        var isOnePartition = true;
        foreach (var (start, length, _) in _conditions)
            isOnePartition &= keys.TryAdd(_conditionKeys.Span.Slice(start, length));
        for (var i = 0; i < Count && isOnePartition; i++)
            isOnePartition = TryAddKeys(CommandAt(i), ref keys);
        return isOnePartition;
    }

    /// <summary>Appends the command for <see cref="MessageNumbers"/>, unless no command writes a key.</summary>
    public void NumberMessages(int messages)
    {
        for (var i = 0; i < Count; i++)
        {
            if (MessageNumbers.Encode(messages, CommandAt(i)) is not { } numbering)
                continue;
            BeginCommand().Write(numbering);
            return;
        }
    }

    /// <summary>Finishes the encoding. True if the result is a batch.</summary>
    /// <param name="mustBeBatch">True if even a single command has to be a batch.</param>
    public bool Complete(bool mustBeBatch = false)
    {
        if (_starts.Count == 1 && _conditions.Count == 0 && !IsExec && !mustBeBatch)
            return false;
        _scratch.Clear();
        _scratch.GetSpan(_target.Length);
        var batch = new BatchBuilder(_scratch, IsAllOrNothing && !IsExec);
        foreach (var (start, length, revision) in _conditions)
            batch.AddCondition(_conditionKeys.Span.Slice(start, length), revision);
        for (var (i, next) = (0, 0); i < _starts.Count; i++)
        {
            next += next < _required.Count && i >= _required[next].To ? 1 : 0;
            batch.Add(CommandAt(i), isRequired: next < _required.Count && i >= _required[next].From);
        }
        _target.Swap(_scratch);
        // Batches are rare and large. An idle connection does not keep their buffers.
        if (_scratch.Capacity > 64 << 10)
            _scratch.Dispose();
        if (_conditionKeys.Capacity > 64 << 10)
            _conditionKeys.Dispose();
        if (_starts.Capacity > 1024)
        {
            _starts.Clear();
            _conditions.Clear();
            _starts.Capacity = _conditions.Capacity = 0;
        }
        return true;
    }

    public void Dispose()
    {
        _conditionKeys.Dispose();
        _scratch.Dispose();
    }

    private ReadOnlySpan<byte> CommandAt(int index) => _target.Span[_starts[index]..(index + 1 < Count ? _starts[index + 1] : Length)];
}
