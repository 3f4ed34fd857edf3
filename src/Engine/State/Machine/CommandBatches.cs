using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Engine.State.Machine;

/// <summary>
/// Reads the batches of an encoded command, each with its partition: a batch has one, a transaction over several partitions has
/// one for each.
/// </summary>
public ref struct CommandBatches
{
    private readonly uint _partition;
    private readonly BatchCommand _batch;
    private ByteReader _batches;
    private bool _isSingle;

    private CommandBatches(uint partition, BatchCommand batch)
    {
        _partition = partition;
        _batch = batch;
        _isSingle = true;
    }

    private CommandBatches(ByteReader batches) => _batches = batches;

    /// <summary>Reads a command; false if it has no batches or is malformed.</summary>
    public static bool TryRead(ReadOnlySpan<byte> command, out CommandBatches batches)
    {
        batches = default;
        var kind = CommandEnvelope.Kind(command);
        var body = command[CommandEnvelope.Size..];
        if (kind == CommandKind.Batch)
        {
            if (!BatchCommand.TryRead(body, out var batch))
                return false;
            batches = new CommandBatches(CommandEnvelope.Partition(command), batch);
            return true;
        }

        if (CommandTable.Find(kind)?.ReadBatches is not { } read || !PartitionBatches.TryRead(read(body), out var several))
            return false;
        batches = new CommandBatches(several.Batches);
        return true;
    }

    /// <summary>True if an encoded command is a <see cref="SharedBatch"/>, or has the parts of one for a group.</summary>
    public static bool IsShared(ReadOnlySpan<byte> command)
    {
        var kind = CommandEnvelope.Kind(command);
        var body = command[CommandEnvelope.Size..];
        if (kind is not (CommandKind.GroupBatch or CommandKind.PrepareTransaction))
            return kind == CommandKind.Batch && body is [SharedBatch.Flags, ..];
        var batches = new ByteReader(CommandTable.Find(kind)!.ReadBatches!(body));
        return batches.TryReadLength(out _) && batches.TryReadUInt64(out _) && batches.Rest is [SharedBatch.Flags, ..];
    }

    public bool TryReadNext(out uint partition, out BatchCommand batch)
    {
        if (!_isSingle)
            return PartitionBatches.TryReadNext(ref _batches, out partition, out batch);
        partition = _partition;
        batch = _batch;
        _isSingle = false;
        return true;
    }
}
