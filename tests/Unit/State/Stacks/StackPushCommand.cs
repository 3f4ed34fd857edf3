using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;

namespace RaftKv.Tests.Unit.State.Stacks;

/// <summary>
/// Puts an item on a stack, or creates the stack. A stack is stored as its items (length, bytes each), from the top down.
/// Result: Ok, or TooLarge.
/// Body: key (length, bytes), item (the rest).
/// </summary>
internal readonly ref struct StackPushCommand : IRecordCommand<StackPushCommand>
{
    internal static CommandDefinition Definition { get; } = CommandDefinition.ForRecord<StackPushCommand>(StackTables.Push, CommandTraits.InBatch);

    public ReadOnlySpan<byte> Key { get; private init; }

    public ReadOnlySpan<byte> Item { get; private init; }

    public static void Encode(PooledBuffer into, ReadOnlySpan<byte> key, ReadOnlySpan<byte> item)
    {
        into.WriteEnvelope(StackTables.Push);
        into.WriteBytes(key);
        into.Write(item);
    }

    public static bool TryRead(ReadOnlySpan<byte> body, out StackPushCommand command)
    {
        var reader = new ByteReader(body);
        var read = reader.TryReadBytes(out var key);
        command = new StackPushCommand { Key = key, Item = reader.Rest };
        return read;
    }

    void ICommand<StackPushCommand>.Apply(CommandContext context)
    {
        if (context.Reply.RefusesSize(Key.Length, 0))
            return;
        var items = context.Scratch;
        items.Clear();
        items.WriteBytes(Item);
        context.Keys.TryRead(Key, StackTables.Kind, items, out var before);
        if (context.Reply.RefusesSize(0, items.Length))
            return;
        context.Keys.Write(Key, StackTables.Kind, Expiry.Keep, before, items.Span);
        context.Reply.Write(ResultStatus.Ok);
    }
}
