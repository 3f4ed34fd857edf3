using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;

namespace RaftKv.Engine.State.Commands.Locks;

/// <summary>
/// Read-only: returns the guards of a partition.
/// Result: Ok and the encoded <see cref="State.Locks.PartitionGuards"/>. Body: nothing for the guards of locks, or 1 (1) to get those
/// of record sets too. Only nodes with feature level 7 know the second form.
/// </summary>
public static class ListGuardsCommand
{
    private const byte WithSets = 1;

    internal static CommandDefinition Definition { get; } =
        new(CommandKind.ListGuards, CommandTraits.ReadOnly | CommandTraits.Query | CommandTraits.IgnoresTransactions, TryApply)
        {
            ForClients = static (ref _, body) => body is [] or [WithSets],
        };

    public static void Encode(PooledBuffer into) => into.WriteEnvelope(CommandKind.ListGuards);

    public static void EncodeWithSets(PooledBuffer into)
    {
        var envelope = into.Length;
        Encode(into);
        CommandEnvelope.RequireLevel(into.WritableSpan[envelope..], State.Locks.PartitionGuards.SetsLevel);
        into.WriteByte(WithSets);
    }

    private static bool TryApply(CommandContext context, ReadOnlySpan<byte> body)
    {
        if (body is not ([] or [WithSets]))
            return false;
        context.Reply.Write(ResultStatus.Ok);
        if (body.IsEmpty)
            context.Guards.Current.WriteLocks(context.Reply.Buffer);
        else
            context.Guards.Current.Write(context.Reply.Buffer);
        return true;
    }
}
