using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;

namespace RaftKv.Engine.State.Commands.Sets;

/// <summary>
/// Reads a combination of sets, like Redis SINTER, SUNION, SDIFF and SINTERCARD.
/// Result: Ok and the members, an <see cref="ElementList"/> in byte order; or Ok and their number.
/// Body: 0 to list the members, or the number up to which they are counted (8), then a <see cref="SetCombination"/>.
/// </summary>
public readonly ref struct SetCombineCommand : ICommand<SetCombineCommand>
{
    internal static CommandDefinition Definition { get; } = CommandDefinition.For<SetCombineCommand>(
        CommandKind.SetCombine, CommandTraits.ReadOnly | CommandTraits.Query | CommandTraits.InBatch) with
    {
        ReadKeys = static body => TryRead(body, out var command) ? new CommandKeys(command.Combination.Keys) : default,
        EstimateCost = static (records, body) => TryRead(body, out var command) ? command.Combination.EstimateCost(records) : 0,
    };

    private long CountsUpTo { get; init; }

    private SetCombination Combination { get; init; }

    /// <summary>Appends a command without keys to <paramref name="into"/>. <see cref="AddKey"/> must add at least one.</summary>
    /// <param name="countsUpTo">0 to list the members; else the result is their number, and at most this one.</param>
    public static void Encode(PooledBuffer into, SetOperator operation, long countsUpTo = 0)
    {
        into.WriteEnvelope(CommandKind.SetCombine);
        into.WriteInt64(countsUpTo);
        into.WriteByte((byte)operation);
    }

    /// <summary>Adds a set to the command at the end of <paramref name="into"/>.</summary>
    public static void AddKey(PooledBuffer into, ReadOnlySpan<byte> key) => into.WriteBytes(key);

    public static bool TryRead(ReadOnlySpan<byte> body, out SetCombineCommand command)
    {
        command = default;
        var reader = new ByteReader(body);
        if (!reader.TryReadInt64(out var countsUpTo) || countsUpTo < 0 || !SetCombination.TryRead(reader.Rest, out var combination))
            return false;
        command = new SetCombineCommand { CountsUpTo = countsUpTo, Combination = combination };
        return true;
    }

    void ICommand<SetCombineCommand>.Apply(CommandContext context)
    {
        if (Combination.Compute(context, CountsUpTo > 0 ? CountsUpTo : long.MaxValue) is not { } members)
            return;
        if (CountsUpTo > 0)
        {
            context.Reply.WriteNumber(Math.Min(members.Count, CountsUpTo));
            return;
        }

        context.Reply.Write(ResultStatus.Ok);
        SetCombination.Write(context.Reply.Buffer, members);
    }
}
