using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;

namespace RaftKv.Tests.Unit.State.Stacks;

/// <summary>Reads the top item of a stack. Result: that of <c>GetCommand</c>, with the item as the value. Body: key.</summary>
internal readonly ref struct StackPeekCommand : IRecordCommand<StackPeekCommand>
{
    internal static CommandDefinition Definition { get; } =
        CommandDefinition.ForRecord<StackPeekCommand>(StackTables.Peek, CommandTraits.ReadOnly | CommandTraits.Query | CommandTraits.InBatch);

    public ReadOnlySpan<byte> Key { get; private init; }

    public static void Encode(PooledBuffer into, ReadOnlySpan<byte> key)
    {
        into.WriteEnvelope(StackTables.Peek);
        into.Write(key);
    }

    public static bool TryRead(ReadOnlySpan<byte> body, out StackPeekCommand command)
    {
        command = new StackPeekCommand { Key = body };
        return true;
    }

    void ICommand<StackPeekCommand>.Apply(CommandContext context)
    {
        if (context.Reply.RefusesSize(Key.Length, 0))
            return;
        context.Scratch.Clear();
        var found = context.Keys.TryRead(Key, StackTables.Kind, context.Scratch, out var header);
        new ByteReader(context.Scratch.Span).TryReadBytes(out var top);
        context.Reply.WriteRecord(found, header, top);
    }
}
