using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Machine;

/// <summary>Lets the disk read the records of the next entries at once. Applied one by one, each would wait for its own read.</summary>
public static class ColdRecords
{
    /// <summary>A longer entry reads the rest of its records in slices, which do not hold up the shard.</summary>
    private const int MaxRecords = 1024;

    /// <summary>Requests the records of the keys that an encoded command will read, and returns their number. Changes nothing.</summary>
    public static int Request(IGroupState state, ReadOnlySpan<byte> command)
    {
        var count = 0;
        if (command.Length < CommandEnvelope.Size)
            return count;
        if (!CommandBatches.TryRead(command, out var batches))
        {
            // Other writes read their records at least for the undo log.
            var body = command[CommandEnvelope.Size..];
            if (CommandEnvelope.Kind(command).ToPlain() != CommandKind.Put || (PutCommand.TryRead(body, out var put) && put.ReadsRecord))
                RequestKeys(CommandEnvelope.Partition(command), CommandEnvelope.Kind(command), body);
            return count;
        }

        while (count < MaxRecords && batches.TryReadNext(out var partition, out var batch))
        {
            var parts = batch.Parts;
            for (var i = 0u; i < batch.ConditionCount && BatchCommand.TryReadCondition(ref parts, out _, out var key); i++)
                RequestKey(partition, key);
            foreach (var (kind, body) in batch)
                RequestKeys(partition, kind, body);
        }

        return count;

        void RequestKeys(uint partition, CommandKind kind, ReadOnlySpan<byte> body)
        {
            if (count == MaxRecords)
                return;
            foreach (var key in CommandTable.ReadKeys(kind, body))
                RequestKey(partition, key);
        }

        void RequestKey(uint partition, ReadOnlySpan<byte> key)
        {
            if (count == MaxRecords)
                return;
            count++;
            state.RequestFromDisk(new Space(partition, Keyspace.User), key);
        }
    }
}
