using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;

namespace RaftKv.Engine.State.Commands.Keys;

/// <summary>
/// Reads a value of any kind in its stored form, for example for <see cref="PutAnyCommand"/> in another partition. A large collection gets the
/// form of a small one.
/// Result: that of <c>GetCommand</c>; WrongKind for a lock.
/// Body: key.
/// </summary>
public readonly ref struct GetAnyCommand : IRecordCommand<GetAnyCommand>
{
    internal static CommandDefinition Definition { get; } =
        CommandDefinition.ForRecord<GetAnyCommand>(CommandKind.GetAny, CommandTraits.ReadOnly | CommandTraits.Query | CommandTraits.InBatch) with
        {
            EstimateCost = static (records, body) => records.GetCopiedLength(body),
        };

    public ReadOnlySpan<byte> Key { get; private init; }

    public static void Encode(PooledBuffer into, ReadOnlySpan<byte> key)
    {
        into.WriteEnvelope(CommandKind.GetAny);
        into.Write(key);
    }

    /// <summary>Reads a body; every body is well-formed.</summary>
    public static bool TryRead(ReadOnlySpan<byte> body, out GetAnyCommand command)
    {
        command = new GetAnyCommand { Key = body };
        return true;
    }

    void ICommand<GetAnyCommand>.Apply(CommandContext context)
    {
        if (context.Reply.RefusesSize(Key.Length, 0))
            return;
        context.Scratch.Clear();
        var found = context.Keys.TryReadAny(Key, context.Scratch, out var record);
        if (CollectionHead.TryRead(record.Kind, context.Scratch.Span, out _))
        {
            context.Collection.Open(record, context.Scratch.Span);
            context.Scratch.Clear();
            if (!context.Collection.TryWriteWhole(context.Scratch))
                return;
        }

        context.Reply.WriteRecord(found, record, context.Scratch.Span);
    }
}
