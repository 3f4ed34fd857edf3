using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.State.Locks;

namespace RaftKv.Engine.State.Commands.Locks;

/// <summary>
/// Sets or removes the guard of a record set in one partition: only the set's own kinds of commands may change the keys with its prefix.
/// Result: Ok; NotFound if there is no guard to remove; TooLarge beyond <see cref="PartitionGuards.MaxSets"/> or
/// <see cref="PartitionGuards.MaxBytes"/>.
/// Body: 1 to set the guard or 0 to remove it (1), the prefix (the rest, not empty).
/// </summary>
public static class GuardSetCommand
{
    internal static CommandDefinition Definition { get; } = new(CommandKind.GuardSet, CommandTraits.NeedsNoMemory, TryApply)
    {
        ForClients = static (ref check, body) => IsWellFormed(body) && check.CheckKey(body[1..]),
        IsRemoval = static body => body is [0, ..],
    };

    public static void Encode(PooledBuffer into, ReadOnlySpan<byte> prefix, bool isGuarded)
    {
        into.WriteEnvelope(CommandKind.GuardSet);
        into.WriteByte(isGuarded ? (byte)1 : (byte)0);
        into.Write(prefix);
    }

    private static bool IsWellFormed(ReadOnlySpan<byte> body) => body is [0 or 1, _, ..];

    private static bool TryApply(CommandContext context, ReadOnlySpan<byte> body)
    {
        if (!IsWellFormed(body))
            return false;
        if (context.Reply.RefusesSize(body.Length - 1, 0))
            return true;
        var (before, isGuarded) = (context.Guards.Current, body[0] == 1);
        if (before.HasSet(body[1..]) == isGuarded)
            return context.Reply.Write(isGuarded ? ResultStatus.Ok : ResultStatus.NotFound);
        var after = before.WithSet(body[1..], isGuarded);
        var fits = !isGuarded || after.Sets.Count <= PartitionGuards.MaxSets;
        return context.Reply.Write(fits && context.Guards.TryWrite(after, context.Revision) ? ResultStatus.Ok : ResultStatus.TooLarge);
    }
}
