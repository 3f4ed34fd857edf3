using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Commands.SortedSets;

/// <summary>Computes a <see cref="Combination"/>. One collection is open at a time, so the members are copied. Each copy is a counted read.</summary>
internal sealed class Combiner
{
    /// <summary>Least number of members that an intersection with a limit looks up before it opens the next source.</summary>
    private const int MinRound = 256;

    private readonly CommandContext _context;
    private readonly CombineOperation _operation;
    private readonly ScoreAggregate _aggregate;
    private readonly List<Source> _sources = [];

    private Combiner(CommandContext context, in Combination combination) =>
        (_context, _operation, _aggregate) = (context, combination.Operation, combination.Aggregate);

    private bool IsExceeded => _context.Meter.IsExceeded;

    /// <summary>Returns the members in no particular order. Returns null if the command ends here; its result is written then.</summary>
    /// <param name="limit">Number of members after which the search may end.</param>
    /// <param name="needsScores">False if the scores may be wrong. None is read from disk then.</param>
    /// <param name="isStored">True if the command goes on to write the members.</param>
    public static List<(byte[] Member, double Score)>? Combine(
        CommandContext context, in Combination combination, long limit, bool needsScores, bool isStored = false)
    {
        var size = new CombinationSize(writesPerMember: 2);
        var (combiner, start) = (new Combiner(context, combination), context.Reply.Buffer.Length);
        for (var keys = combination.Sources; keys.TryReadBytes(out var key);)
        {
            if (context.Reply.RefusesSize(key.Length, 0))
                return null;
            var isSet = context.Keys.TryGetHeader(key, out var header) && header.Kind == ValueKind.Set;
            if (!QueueMembers.TryOpen(context, key, isSet ? ValueKind.Set : ValueKind.SortedSet))
                return null;
            var count = isSet ? context.Collection.Count : new SortedSetReader(context).Count;
            size.AddSource(count);
            combiner._sources.Add(new Source(key.ToArray(), isSet, count, combination.WeightOf(combiner._sources.Count)));
        }

        var accesses = combination.Operation switch
        {
            CombineOperation.Union => size.OfUnion,
            CombineOperation.Intersection => size.OfIntersection,
            _ => size.OfDifference,
        };
        if (isStored && CombinationSize.Refuses(context, accesses))
            return null;
        var members = limit == 0 ? [] : combiner.Combine(limit, needsScores);
        // A source that could not be opened again has written a result.
        context.Reply.Buffer.SetLength(start);
        return SortedSetCost.Refuses(context, 0) ? null : members;
    }

    private static double ZeroIfNaN(double score) => double.IsNaN(score) ? 0 : score;

    // Rounding depends on the order of a sum. As in Redis, the smallest source is first.
    private List<(byte[] Member, double Score)> Combine(long limit, bool needsScores) => _operation switch
    {
        CombineOperation.Union => Unite([.. _sources.OrderBy(s => s.Count)]),
        CombineOperation.Intersection => Intersect([.. _sources.OrderBy(s => s.Count)], limit, needsScores),
        _ => Subtract(),
    };

    private List<(byte[] Member, double Score)> Unite(List<Source> sources)
    {
        var scores = new SortedDictionary<byte[], double>(MemberOrder.Instance);
        if (sources.Sum(s => Math.Min(s.Count, CommandLimits.AccessCeiling)) >= CommandLimits.AccessCeiling)
            _context.Meter.Exceed(CeilingKind.Accesses);
        foreach (var source in sources)
        {
            foreach (var (member, score) in Read(source, 0, source.Count))
            {
                var weighted = ZeroIfNaN(score * source.Weight);
                scores[member] = scores.TryGetValue(member, out var earlier) ? Aggregate(earlier, weighted) : weighted;
            }
        }

        return [.. scores.Select(s => (s.Key, s.Value))];
    }

    private List<(byte[] Member, double Score)> Intersect(List<Source> sources, long limit, bool needsScores)
    {
        var (smallest, found) = (sources[0], new List<(byte[] Member, double Score)>());
        for (long next = 0, count; next < smallest.Count && found.Count < limit && !IsExceeded; next += count)
        {
            count = Math.Min(Math.Max(limit - found.Count, MinRound), smallest.Count - next);
            var members = Read(smallest, next, count).ConvertAll(m => (m.Member, Score: ZeroIfNaN(m.Score * smallest.Weight)));
            for (var i = 1; i < sources.Count && members.Count > 0 && TryOpen(sources[i]); i++)
            {
                var (source, set, kept) = (sources[i], new SortedSetReader(_context), new List<(byte[] Member, double Score)>());
                foreach (var (member, score) in members)
                {
                    if ((needsScores && !source.IsSet ? set.GetScore(member) : Contains(source, member) ? 1 : null) is { } other)
                        kept.Add((member, Aggregate(score, other * source.Weight)));
                }

                members = kept;
            }

            found.AddRange(members);
        }

        return found;
    }

    private List<(byte[] Member, double Score)> Subtract()
    {
        var scores = new SortedDictionary<byte[], double>(MemberOrder.Instance);
        foreach (var (member, score) in Read(_sources[0], 0, _sources[0].Count))
            scores[member] = score;
        foreach (var source in _sources.Skip(1).TakeWhile(_ => !IsExceeded))
        {
            // The smaller side is looked up in the larger one.
            var common = source.Count < scores.Count ? Read(source, 0, source.Count).ConvertAll(m => m.Member)
                : TryOpen(source) ? [.. scores.Keys.Where(member => Contains(source, member))] : [];
            common.ForEach(member => scores.Remove(member));
        }

        return [.. scores.Select(s => (s.Key, s.Value))];
    }

    /// <summary>Opens a source and copies members, in the order of their scores.</summary>
    private List<(byte[] Member, double Score)> Read(Source source, long first, long count)
    {
        var members = new List<(byte[], double)>();
        if (count >= CommandLimits.AccessCeiling)
            _context.Meter.Exceed(CeilingKind.Accesses);
        if (!TryOpen(source))
            return members;
        var set = new SortedSetReader(_context);
        for (var (i, score) = (first, 1d); i < first + count; i++)
        {
            ReadOnlySpan<byte> member;
            if (!(source.IsSet ? _context.Collection.TryGetNameAt(i, out member) : set.TryGetAt(set.Count + i, out member, out score)))
                break;
            members.Add((member.ToArray(), score));
        }

        return members;
    }

    private bool TryOpen(Source source) =>
        !IsExceeded && QueueMembers.TryOpen(_context, source.Key, source.IsSet ? ValueKind.Set : ValueKind.SortedSet);

    private bool Contains(Source opened, byte[] member) => _context.Meter.CountAccess() && _context.Meter.CountRead(member.Length)
        && _context.Collection.GetLength(opened.IsSet ? member : SortedSetFormat.NameOf(member, _context.Scratch)) >= 0;

    /// <summary>Never returns NaN if <paramref name="score"/> is a number.</summary>
    private double Aggregate(double score, double other) => _aggregate switch
    {
        ScoreAggregate.Sum => ZeroIfNaN(score + other),
        ScoreAggregate.Min => other < score ? other : score,
        _ => other > score ? other : score,
    };

    private sealed record Source(byte[] Key, bool IsSet, long Count, double Weight);
}
