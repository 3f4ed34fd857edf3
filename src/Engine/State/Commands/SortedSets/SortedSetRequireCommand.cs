using System.Security.Cryptography;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Commands.SortedSets;

/// <summary>The facts of a <see cref="MemberPage"/> that a transaction has used.</summary>
/// <param name="Members">Number of members that it has read from the beginning of the page, with their scores.</param>
/// <param name="HasEnd">True if it has learned that no further member is in the range.</param>
/// <param name="HasPlaces">True if it has read a rank or an index.</param>
public readonly record struct MemberPageUse(uint Members, bool HasEnd, bool HasPlaces)
{
    /// <summary>Returns the SHA-256 of these facts in the items of a page.</summary>
    public byte[] DigestOf(ReadOnlySpan<byte> items)
    {
        var page = new MemberPage(items);
        using var facts = new PooledBuffer();
        facts.WriteInt64(HasEnd ? page.Matches : 0);
        facts.WriteInt64(HasPlaces ? page.FirstIndex : 0);
        facts.WriteInt64(HasPlaces ? page.FirstRank : 0);
        var members = page.Members;
        for (var i = 0u; i < Members && members.MoveNext(); i++)
            MemberList.Write(facts, members.Member, members.Score);
        return SHA256.HashData(facts.Span);
    }
}

/// <summary>
/// Checks that a range of a sorted set still begins with the members that a transaction has read. In the commit, it stands behind the writes
/// that the read has seen.
/// Result: Ok and the present <see cref="MemberPage"/> without its members, or ConditionFailed. A key of another kind fails the condition.
/// Body: flags (1; bit 0: end, bit 1: places), number of members (4), <see cref="MemberPageUse.DigestOf"/> (32), the body of a
/// <see cref="SortedSetRangeCommand"/>.
/// </summary>
public readonly ref struct SortedSetRequireCommand : IRecordCommand<SortedSetRequireCommand>
{
    internal static CommandDefinition Definition { get; } = CommandDefinition.ForRecord<SortedSetRequireCommand>(
        CommandKind.SortedSetRequire, CommandTraits.ReadOnly | CommandTraits.Query | CommandTraits.InBatch) with
    {
        ForClients = CommandDefinition.IsWellFormed<SortedSetRequireCommand>,
        EstimateCost = static (records, body) => TryRead(body, out var command) ? command.Query.EstimateCost(records) : 0,
    };

    /// <summary>Maximum of the query's <see cref="SortedSetRangeCommand.MaxBytes"/>, because the digest is computed in one step.</summary>
    public const uint MaxPageBytes = 1 << 20;

    private const byte EndFlag = 1, PlacesFlag = 2;

    public ReadOnlySpan<byte> Key => Query.Key;

    private SortedSetRangeCommand Query { get; init; }

    private MemberPageUse Use { get; init; }

    private ReadOnlySpan<byte> Digest { get; init; }

    /// <summary>Appends the check for an encoded <paramref name="query"/>, whose answer had <paramref name="items"/>.</summary>
    public static void Encode(PooledBuffer into, ReadOnlySpan<byte> query, ReadOnlySpan<byte> items, MemberPageUse use)
    {
        into.WriteEnvelope(CommandKind.SortedSetRequire);
        into.WriteByte((byte)((use.HasEnd ? EndFlag : 0) | (use.HasPlaces ? PlacesFlag : 0)));
        into.WriteUInt32(use.Members);
        into.Write(use.DigestOf(items));
        into.Write(query[CommandEnvelope.Size..]);
    }

    public static bool TryRead(ReadOnlySpan<byte> body, out SortedSetRequireCommand command)
    {
        command = default;
        var reader = new ByteReader(body);
        if (!reader.TryReadByte(out var flags) || flags > (EndFlag | PlacesFlag) || !reader.TryReadUInt32(out var members)
            || !reader.TryReadExactly(SHA256.HashSizeInBytes, out var digest) || !SortedSetRangeCommand.TryRead(reader.Rest, out var query))
            return false;
        var use = new MemberPageUse(members, (flags & EndFlag) != 0, (flags & PlacesFlag) != 0);
        command = new SortedSetRequireCommand { Query = query with { MaxCount = members }, Use = use, Digest = digest };
        return query is { NeedsScores: true, MaxBytes: <= MaxPageBytes };
    }

    void ICommand<SortedSetRequireCommand>.Apply(CommandContext context)
    {
        var (buffer, start) = (context.Reply.Buffer, context.Reply.Buffer.Length);
        if (context.Reply.RefusesSize(Key.Length, 0))
            return;
        var (matches, index, rank) = (0L, 0L, 0L);
        var isMet = !context.Keys.TryGetHeader(Key, out var header) || header.Kind == ValueKind.SortedSet;
        if (isMet)
        {
            Query.Apply(context);
            if (context.Reply.IsRefused || context.Meter.IsExceeded || buffer.Span[start..] is not [(byte)ResultStatus.Ok, ..])
                return;
            var items = new CollectionResult(new CommandResult(buffer.Span[start..])).Items;
            var page = new MemberPage(items);
            (matches, index, rank) = (page.Matches, page.FirstIndex, page.FirstRank);
            isMet = Digest.SequenceEqual(Use.DigestOf(items));
            buffer.SetLength(start);
        }

        context.Reply.Write(isMet ? ResultStatus.Ok : ResultStatus.ConditionFailed);
        if (!isMet)
            return;
        buffer.WriteInt64(matches);
        buffer.WriteInt64(index);
        buffer.WriteInt64(rank);
    }
}
