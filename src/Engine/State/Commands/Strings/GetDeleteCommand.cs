using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Commands.Strings;

/// <summary>Reads a record and removes it. Result: that of <see cref="GetCommand"/> for the removed record. Body: key.</summary>
public readonly ref struct GetDeleteCommand : IRecordCommand<GetDeleteCommand>
{
    internal static CommandDefinition Definition { get; } =
        CommandDefinition.ForRecord<GetDeleteCommand>(CommandKind.GetDelete, CommandTraits.InBatch | CommandTraits.NeedsNoSpace);

    public ReadOnlySpan<byte> Key { get; private init; }

    public static void Encode(PooledBuffer into, ReadOnlySpan<byte> key)
    {
        into.WriteEnvelope(CommandKind.GetDelete);
        into.Write(key);
    }

    /// <summary>Reads a body; every body is well-formed.</summary>
    public static bool TryRead(ReadOnlySpan<byte> body, out GetDeleteCommand command)
    {
        command = new GetDeleteCommand { Key = body };
        return true;
    }

    void ICommand<GetDeleteCommand>.Apply(CommandContext context)
    {
        if (context.Reply.RefusesSize(Key.Length, 0))
            return;
        context.Scratch.Clear();
        var found = context.Keys.TryRead(Key, ValueKind.Bytes, context.Scratch, out var record);
        if (found)
            context.Keys.Remove(Key);
        context.Reply.WriteRecord(found, record, context.Scratch.Span);
    }
}
