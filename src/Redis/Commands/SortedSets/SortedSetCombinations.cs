using System.Text;
using RaftKv.Engine.State.Commands.SortedSets;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Commands;

/// <summary>
/// Unions, intersections and differences of sorted sets:
/// NAME [target] numkeys key [key ...] [WEIGHTS weight ...] [AGGREGATE SUM | MIN | MAX] [WITHSCORES] [LIMIT limit]
/// </summary>
internal static class SortedSetCombinations
{
    private enum Output
    {
        Members,
        Stored,
        Count,
    }

    public static CommandEncoder Lister(CombineOperation operation) => (_, a, sink) => Encode(a, sink, operation, Output.Members);

    public static CommandEncoder Storer(CombineOperation operation) => (_, a, sink) => Encode(a, sink, operation, Output.Stored);

    public static ReplyPlan ZInterCard(RespSession session, RespArguments a, CommandSink sink) =>
        Encode(a, sink, CombineOperation.Intersection, Output.Count);

    private static ReplyPlan Encode(RespArguments a, CommandSink sink, CombineOperation operation, Output output)
    {
        var first = output == Output.Stored ? 3 : 2;
        if (!RespNumbers.TryParse(a[first - 1], out var keys))
            return ReplyPlan.Fail(Replies.NotAnInteger);
        if (keys < 1)
            return ReplyPlan.Fail($"ERR at least 1 input key is needed for '{Encoding.ASCII.GetString(a[0]).ToLowerInvariant()}' command");
        if (keys > a.Count - first)
            return ReplyPlan.Fail(Replies.Syntax);
        var options = ReadOptions(a.From(first + (int)keys), (int)keys, operation, output);
        var into = sink.BeginCommand();
        // Redis reports a key of another kind before a wrong option.
        if (options.Error is not null)
            SortedSetCombineCommand.Encode(into, operation, countLimit: 0);
        else if (output == Output.Stored)
            SortedSetStoreCombinedCommand.Encode(into, a[1], operation, options.Aggregate, options.Weights);
        else
            SortedSetCombineCommand.Encode(into, operation, options.Aggregate, options.Weights, output == Output.Count ? options.Limit : -1);
        for (var i = first; i < first + keys; i++)
            SortedSetCombineCommand.AddSource(into, a[i]);
        return options.Error is not null ? ReplyPlan.Of(SortedSetReplies.LaterError(options.Error))
            : output == Output.Members ? SortedSetReplies.Listing(SortedSetReplies.Combined, options.WithScores) : ReplyPlan.Of(Replies.Number);
    }

    private static Options ReadOptions(RespArguments a, int keys, CombineOperation operation, Output output)
    {
        var (options, hasScores) = (new Options(), operation != CombineOperation.Difference && output != Output.Count);
        for (var i = 0; i < a.Count; i++)
        {
            if (hasScores && i + keys < a.Count && a.Is(i, "WEIGHTS"u8))
            {
                options.Weights = new double[keys];
                for (var k = 0; k < keys; k++)
                {
                    if (!Scores.TryParse(a[++i], out options.Weights[k]))
                        return new() { Error = "ERR weight value is not a float" };
                }
            }
            else if (hasScores && i + 1 < a.Count && a.Is(i, "AGGREGATE"u8) && AggregateAt(a, i + 1) is { } aggregate)
            {
                (options.Aggregate, i) = (aggregate, i + 1);
            }
            else if (output == Output.Members && a.Is(i, "WITHSCORES"u8))
            {
                options.WithScores = true;
            }
            else if (output == Output.Count && i + 1 < a.Count && a.Is(i, "LIMIT"u8))
            {
                if (!RespNumbers.TryParse(a[++i], out var limit) || limit < 0)
                    return new() { Error = "ERR LIMIT can't be negative" };
                options.Limit = limit == 0 ? long.MaxValue : limit;
            }
            else
            {
                return new() { Error = Replies.Syntax };
            }
        }

        return options;
    }

    private static ScoreAggregate? AggregateAt(RespArguments a, int index) =>
        a.Is(index, "SUM"u8) ? ScoreAggregate.Sum : a.Is(index, "MIN"u8) ? ScoreAggregate.Min : a.Is(index, "MAX"u8) ? ScoreAggregate.Max : null;

    private sealed class Options
    {
        public string? Error { get; init; }

        public double[] Weights { get; set; } = [];

        public ScoreAggregate Aggregate { get; set; }

        public bool WithScores { get; set; }

        public long Limit { get; set; } = long.MaxValue;
    }
}
