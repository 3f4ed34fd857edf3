using System.Text;
using System.Text.Json;
using RaftKv.Engine.State;
using RaftKv.Hosting;

namespace RaftKv.AspNetCore.Http;

/// <summary>The size of a transaction, measured in its body before it is parsed.</summary>
/// <param name="Memory">Bytes to reserve for the request once it is built.</param>
/// <param name="Least">The least memory of the longest branch that may run.</param>
/// <param name="MaxRunning">The most operations of a branch that can run in the heap.</param>
internal readonly record struct TransactionSize(long Memory, long Least, long MaxRunning)
{
    /// <summary>Estimated memory for each byte of a long body: the body, its strings in UTF-16, the batch, and the command.</summary>
    public const long CostOfByte = 5;

    /// <summary>Estimated memory for each operation beside its text: its objects, its accesses in the group, and its result.</summary>
    private const long CostOfObject = 640;

    /// <summary>The least memory of an operation, as in the branch that does not run: its object, its key and its command.</summary>
    private const long LeastOfObject = 152;

    /// <summary>The least memory that an operation adds by running.</summary>
    private const long LeastOfRun = 232;

    /// <exception cref="LimitExceededException">No branch that can be chosen fits into <paramref name="heap"/>.</exception>
    public static TransactionSize Measure(ReadOnlySpan<byte> body, long heap)
    {
        var (conditions, success, failure) = CountItems(body);
        var items = conditions + success + failure;
        var free = heap - body.Length - (LeastOfObject * items);
        var (shorter, longer) = conditions == 0 ? (success, success) : (Math.Min(success, failure), Math.Max(success, failure));
        if (free < LeastOfRun * shorter)
            throw Refusal(items);
        var least = heap - free + (LeastOfRun * (free < LeastOfRun * longer ? shorter : longer));
        return new(Math.Min((CostOfByte * body.Length) + (CostOfObject * items), heap), least, free / LeastOfRun);
    }

    public static LimitExceededException Refusal(int operations) =>
        new(CommandLimits.Describe(operations > CommandLimits.AccessCeiling ? CeilingKind.Accesses : CeilingKind.Memory) + " Nothing was changed.");

    private static (int Conditions, int Success, int Failure) CountItems(ReadOnlySpan<byte> body)
    {
        var (conditions, success, failure) = (0, 0, 0);
        ReadOnlySpan<byte> list = default;
        var json = new Utf8JsonReader(body.StartsWith("\uFEFF"u8) ? body[3..] : body, JsonSyntax.Tolerant);
        try
        {
            while (json.Read())
            {
                if (json is { CurrentDepth: 1, TokenType: JsonTokenType.PropertyName })
                    list = json.ValueSpan;
                if (json is not { CurrentDepth: 2, TokenType: not JsonTokenType.EndObject })
                    continue;
                if (Ascii.EqualsIgnoreCase(list, "success"u8))
                    success++;
                else if (Ascii.EqualsIgnoreCase(list, "failure"u8))
                    failure++;
                else
                    conditions++;
            }
        }
        catch (JsonException)
        {
            // The parser stops at the same place, and describes the error.
        }

        return (conditions, success, failure);
    }
}
