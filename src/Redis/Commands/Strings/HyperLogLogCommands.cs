using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.HyperLogLogs;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Commands;

/// <summary>
/// PFADD, PFCOUNT and PFMERGE. PFCOUNT reads the strings and computes the estimate on this node. It is a pure read: unlike Redis it does not
/// store the estimate in the string.
/// </summary>
internal static class HyperLogLogCommands
{
    /// <summary>Above this number of keys, PFCOUNT is too slow for a thread that serves sockets.</summary>
    private const int ManyKeys = 8;

    private static readonly ReplyFormat Added = static (RespSession s, RespOperation _, in ReplyPlan _, ref ResultCursor results) =>
    {
        var result = results.Next();
        if (ErrorOf(result) is { } error)
            s.Writer.Error(error);
        else
            s.Writer.Integer(result.Number);
        return true;
    };

    private static readonly ReplyFormat Merged = static (RespSession s, RespOperation _, in ReplyPlan _, ref ResultCursor results) =>
    {
        if (ErrorOf(results.Next()) is { } error)
            s.Writer.Error(error);
        else
            s.Writer.Ok();
        return true;
    };

    private static readonly RecordFormat EstimateOfOne = static (RespSession s, in ReplyPlan _, RecordView record) =>
    {
        if ((!record.Found ? 0 : HyperLogLog.HasHeader(record.Value) ? HyperLogLog.ReadCachedEstimate(record.Value) : null) is { } known)
        {
            s.Writer.Integer(known);
            return;
        }

        Span<byte> registers = stackalloc byte[HyperLogLog.RegisterCount];
        registers.Clear();
        WriteEstimate(s.Writer, ErrorOf(HyperLogLog.MergeInto(registers, record.Value)), registers);
    };

    private static readonly ReplyFormat EstimateOfUnion = static (RespSession s, RespOperation _, in ReplyPlan plan, ref ResultCursor results) =>
    {
        Span<byte> registers = stackalloc byte[HyperLogLog.RegisterCount];
        registers.Clear();
        string? error = null;
        for (var i = 0; i < plan.ResultCount; i++)
        {
            var result = results.Next();
            if (result.Status != ResultStatus.NotFound)
                error ??= ErrorOf(result) ?? ErrorOf(HyperLogLog.MergeInto(registers, result.Value));
        }

        WriteEstimate(s.Writer, error, registers);
        return true;
    };

    public static ReplyPlan PfAdd(RespSession session, RespArguments a, CommandSink sink)
    {
        var into = sink.BeginCommand();
        HyperLogLogAddCommand.Encode(into, a[1]);
        for (var i = 2; i < a.Count; i++)
            HyperLogLogAddCommand.AddElement(into, a[i]);
        return ReplyPlan.Of(Added);
    }

    public static ReplyPlan PfMerge(RespSession session, RespArguments a, CommandSink sink)
    {
        var into = sink.BeginCommand();
        HyperLogLogMergeCommand.Encode(into, a[1]);
        for (var i = 2; i < a.Count; i++)
            HyperLogLogMergeCommand.AddSource(into, a[i]);
        return ReplyPlan.Of(Merged);
    }

    public static ReplyPlan PfCountOne(RespArguments a) => ReplyPlan.Of(Replies.Record) with { Record = EstimateOfOne };

    public static ReplyPlan PfCount(RespSession session, RespArguments a, CommandSink sink)
    {
        for (var i = 1; i < a.Count; i++)
            GetCommand.Encode(sink.BeginCommand(), a[i]);
        // An EXEC can have any number of these commands.
        return (a.Count == 2 ? PfCountOne(a) : ReplyPlan.Of(EstimateOfUnion, a.Count - 1)) with { IsSlow = sink.Count > ManyKeys };
    }

    private static void WriteEstimate(RespWriter writer, string? error, scoped ReadOnlySpan<byte> registers)
    {
        if (error is null)
            writer.Integer(HyperLogLogEstimate.Of(registers));
        else
            writer.Error(error);
    }

    private static string? ErrorOf(CommandResult result) => result switch
    {
        { Status: ResultStatus.Ok } => null,
        { Status: ResultStatus.WrongKind, Body: [var problem] } => ErrorOf((HyperLogLogProblem)problem),
        _ => Replies.Describe(result),
    };

    private static string? ErrorOf(HyperLogLogProblem problem) => problem switch
    {
        HyperLogLogProblem.None => null,
        HyperLogLogProblem.Corrupt => "INVALIDOBJ Corrupted HLL object detected",
        _ => "WRONGTYPE Key is not a valid HyperLogLog string value.",
    };
}
