using RaftKv.Consensus.Groups;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;
using RaftKv.Redis.Channels;

namespace RaftKv.Redis.Execution;

/// <summary>
/// The numbers that the batch of an EXEC or of scripts has got for its messages. <see cref="MessageOrder"/> delivers the messages of a partition in
/// the order of these numbers, which is that of the commits. The default value has no numbers.
/// </summary>
internal struct MessageNumbers(PartitionRoute route, long next)
{
    public static bool AreSupported(IOperationExecutor executor) => executor.FeatureLevel >= ExpectedCommand.OrderLevel;

    /// <summary>Returns the command that numbers messages in the partition of an encoded command; null if that writes no key.</summary>
    public static byte[]? Encode(int messages, ReadOnlySpan<byte> command)
    {
        var kind = CommandEnvelope.Kind(command);
        var keys = CommandTable.ReadKeys(kind, command[CommandEnvelope.Size..]).GetEnumerator();
        if (kind.IsReadOnly() || !keys.MoveNext())
            return null;
        using var encoded = new PooledBuffer();
        NumberMessagesCommand.Encode(encoded, (uint)messages, keys.Current);
        return encoded.Span.ToArray();
    }

    /// <summary>Returns the numbers of a batch that has ended. It has none without that command, after a failure, and as a transaction.</summary>
    public static MessageNumbers Of(Operation commit)
    {
        if (commit.IsTransaction || commit.Result.Span is not [(byte)ResultStatus.Ok, ..]
            || !BatchCommand.TryRead(commit.Command.Span[CommandEnvelope.Size..], out var batch))
            return default;
        var results = new CommandResult(commit.Result.Span).Batch;
        foreach (var (kind, _) in batch)
        {
            if (results.MoveNext() && kind == CommandKind.NumberMessages && results.Current.Status == ResultStatus.Ok)
                return new(commit.Route, results.Current.Number);
        }

        return default;
    }

    /// <summary>Returns the place of the next message.</summary>
    public MessagePlace? Take(RespSession sender) => sender.PlaceOfMessage(((ulong)route.Group << 32) | route.Partition, next == 0 ? 0 : next++);
}
