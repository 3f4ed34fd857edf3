using System.Buffers.Binary;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Commands.Batches;

/// <summary>
/// Numbers the messages that the scripts of a batch publish, so that each node can deliver them in the order of the commits. The last number (8) is
/// in <see cref="Keyspace.System"/>, under <c>sent/</c> and the partition (4).
/// Result: Ok and the first number, from 1. A vote gets 0, because its transaction could be aborted and leave a gap.
/// Body: number of messages (4), a key of the partition (length, bytes).
/// </summary>
public readonly ref struct NumberMessagesCommand : ICommand<NumberMessagesCommand>
{
    internal static CommandDefinition Definition { get; } = CommandDefinition.For<NumberMessagesCommand>(
        CommandKind.NumberMessages, CommandTraits.InBatch | CommandTraits.IgnoresTransactions | CommandTraits.NeedsNoSpace) with
    {
        ReadKeys = static body => TryRead(body, out var command) ? new CommandKeys(command.Key) : default,
    };

    public uint Count { get; private init; }

    public ReadOnlySpan<byte> Key { get; private init; }

    public static void Encode(PooledBuffer into, uint count, ReadOnlySpan<byte> key)
    {
        into.WriteEnvelope(CommandKind.NumberMessages);
        into.WriteUInt32(count);
        into.WriteBytes(key);
    }

    public static bool TryRead(ReadOnlySpan<byte> body, out NumberMessagesCommand command)
    {
        var reader = new ByteReader(body);
        var isValid = reader.TryReadUInt32(out var count) & reader.TryReadBytes(out var key) && reader.AtEnd;
        command = new NumberMessagesCommand { Count = count, Key = key };
        return isValid;
    }

    void ICommand<NumberMessagesCommand>.Apply(CommandContext context)
    {
        if (context.Staged.IsActive)
        {
            context.Reply.WriteNumber(0);
            return;
        }

        Span<byte> name = [.. "sent/"u8, 0, 0, 0, 0];
        BinaryPrimitives.WriteUInt32BigEndian(name[^sizeof(uint)..], context.PartitionNumber);
        var value = context.Scratch;
        value.Clear();
        var last = context.Staged.Read(Keyspace.System, name, value, out _) ? BinaryPrimitives.ReadInt64LittleEndian(value.Span) : 0;
        value.Clear();
        value.WriteInt64(last + Count);
        context.Records.WriteUncached(name, value.Span);
        context.Reply.WriteNumber(last + 1);
    }
}
