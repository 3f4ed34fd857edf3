using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;

namespace RaftKv.Engine.State.Commands.SortedSets;

/// <summary>
/// Lists or counts a union, an intersection or a difference, like Redis ZUNION and ZINTERCARD.
/// Result: Ok, the number of members (8), and unless they are only counted the members in the order of their scores (<see cref="MemberList"/>).
/// Body: count limit (8), <see cref="Combination"/>.
/// </summary>
public readonly ref struct SortedSetCombineCommand : ICommand<SortedSetCombineCommand>
{
    internal static CommandDefinition Definition { get; } = CommandDefinition.For<SortedSetCombineCommand>(
        CommandKind.SortedSetCombine, CommandTraits.ReadOnly | CommandTraits.Query | CommandTraits.InBatch) with
    {
        ReadKeys = static body => TryRead(body, out var command) ? new CommandKeys(command.Combination.Keys) : default,
        EstimateCost = static (records, body) => TryRead(body, out var command) ? command.Combination.EstimateCost(records, isStored: false) : 0,
    };

    /// <summary>Negative to list the members. Else they are counted up to this number; with 0 only the kinds of the keys are checked.</summary>
    public long CountLimit { get; private init; }

    private Combination Combination { get; init; }

    /// <summary>Appends a command without sources to <paramref name="into"/>. <see cref="AddSource"/> must add at least one.</summary>
    /// <param name="weights">A factor for the scores of each source, or none.</param>
    public static void Encode(
        PooledBuffer into, CombineOperation operation, ScoreAggregate aggregate = default, ReadOnlySpan<double> weights = default,
        long countLimit = -1)
    {
        into.WriteEnvelope(CommandKind.SortedSetCombine);
        into.WriteInt64(countLimit);
        Combination.Write(into, operation, aggregate, weights);
    }

    /// <summary>Adds a source to this command or a <see cref="SortedSetStoreCombinedCommand"/> at the end of <paramref name="into"/>.</summary>
    public static void AddSource(PooledBuffer into, ReadOnlySpan<byte> key) => into.WriteBytes(key);

    /// <summary>Reads the members in a result that is Ok.</summary>
    /// <exception cref="InvalidDataException">It is no such result.</exception>
    public static MemberList ReadMembers(CommandResult result) =>
        result.Body.Length >= sizeof(long) ? new MemberList(result.Body[sizeof(long)..]) : throw CommandResult.InvalidResult();

    public static bool TryRead(ReadOnlySpan<byte> body, out SortedSetCombineCommand command)
    {
        command = default;
        var reader = new ByteReader(body);
        if (!reader.TryReadInt64(out var countLimit) || !Combination.TryRead(reader, hasTarget: false, out var combination))
            return false;
        command = new SortedSetCombineCommand { CountLimit = countLimit, Combination = combination };
        return true;
    }

    void ICommand<SortedSetCombineCommand>.Apply(CommandContext context)
    {
        var (isListed, limit) = (CountLimit < 0, CountLimit < 0 ? long.MaxValue : CountLimit);
        if (Combiner.Combine(context, Combination, limit, needsScores: isListed) is not { } members)
            return;
        context.Reply.WriteNumber(Math.Min(members.Count, limit));
        if (!isListed)
            return;
        foreach (var (member, score) in members.OrderBy(m => m.Score).ThenBy(m => m.Member, MemberOrder.Instance))
            MemberList.Write(context.Reply.Buffer, member, score);
    }
}
