using System.Buffers.Binary;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Engine.State.Commands.Batches;

/// <summary>
/// Encodes a <see cref="BatchCommand"/> at the end of a buffer: first the conditions, then the commands. The batch is complete
/// after each call. Other code must not write to the buffer between calls.
/// </summary>
public struct BatchBuilder
{
    private readonly PooledBuffer _into;
    private readonly int _body;
    private readonly int _envelope;
    private uint _conditions;
    private uint _commands;

    /// <summary>Begins a batch in <paramref name="into"/>.</summary>
    /// <param name="allOrNothing">True if a command that fails undoes the whole batch.</param>
    public BatchBuilder(PooledBuffer into, bool allOrNothing = false)
    {
        _into = into;
        _envelope = into.Length;
        into.WriteEnvelope(CommandKind.Batch);
        _body = into.Length;
        into.WriteByte(allOrNothing ? BatchCommand.AllOrNothingFlag : (byte)0);
        into.WriteUInt32(0);
        into.WriteUInt32(0);
    }

    public readonly int CommandCount => (int)_commands;

    /// <summary>Makes the batch a <see cref="SharedBatch"/>.</summary>
    public readonly void MarkShared()
    {
        _into.WritableSpan[_body] = SharedBatch.Flags;
        CommandEnvelope.RequireLevel(_into.WritableSpan[_envelope..], SharedBatch.Level);
    }

    /// <summary>
    /// Adds a condition: the key must have this revision (0: be absent). <see cref="BatchCommand.Present"/> and
    /// <see cref="BatchCommand.SameValue"/> are special revisions; only the latter has a value.
    /// </summary>
    /// <exception cref="InvalidOperationException">The batch already has a command.</exception>
    public void AddCondition(ReadOnlySpan<byte> key, ulong revision, ReadOnlySpan<byte> value = default)
    {
        if (_commands != 0)
            throw new InvalidOperationException("A batch's conditions must be added before its commands.");
        _into.WriteUInt64(revision);
        _into.WriteBytes(key);
        if (revision == BatchCommand.SameValue)
            _into.WriteBytes(value);
        BinaryPrimitives.WriteUInt32LittleEndian(_into.WritableSpan[(_body + 1)..], ++_conditions);
    }

    /// <summary>Adds a copy of an encoded command, without its session and sequence number.</summary>
    /// <param name="isRequired">True if the command undoes the whole batch when it fails: see
    /// <see cref="RequiredCommand"/>.</param>
    public void Add(ReadOnlySpan<byte> command, bool isRequired = false)
    {
        Invariant.That(command.Length >= CommandEnvelope.Size, "a command without an envelope");
        var kind = CommandEnvelope.Kind(command);
        if (isRequired)
            Add(CommandKind.Required, [(byte)kind], command[CommandEnvelope.Size..]);
        else
            Add(kind, command[CommandEnvelope.Size..]);
    }

    /// <summary>Adds a copy of a command.</summary>
    public void Add(CommandKind kind, ReadOnlySpan<byte> body) => Add(kind, [], body);

    private void Add(CommandKind kind, ReadOnlySpan<byte> inner, ReadOnlySpan<byte> body)
    {
        _into.WriteUInt32((uint)(1 + inner.Length + body.Length));
        _into.WriteByte((byte)kind);
        _into.Write(inner);
        _into.Write(body);
        CommandEnvelope.RequireLevel(_into.WritableSpan[_envelope..], FeatureLevel.Of(kind));
        BinaryPrimitives.WriteUInt32LittleEndian(_into.WritableSpan[(_body + 5)..], ++_commands);
    }
}
