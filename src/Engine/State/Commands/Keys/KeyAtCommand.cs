using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Commands.Keys;

/// <summary>
/// Returns a live key that a random number selects. The caller draws the number, because replicas must not.
/// Result: Ok and the key, or NotFound.
/// Body: number (8).
/// </summary>
public static class KeyAtCommand
{
    internal static CommandDefinition Definition { get; } =
        new(CommandKind.KeyAt, CommandTraits.ReadOnly | CommandTraits.Query | CommandTraits.InBatch, TryApply);

    /// <summary>Maximum number of locks and expired keys that one command skips.</summary>
    private const int MaxSkipped = 1_000;

    public static void Encode(PooledBuffer into, ulong number)
    {
        into.WriteEnvelope(CommandKind.KeyAt);
        into.WriteUInt64(number);
    }

    private static bool TryApply(CommandContext context, ReadOnlySpan<byte> body)
    {
        var reader = new ByteReader(body);
        if (!reader.TryReadUInt64(out var number) || !reader.AtEnd)
            return false;
        var key = context.KeyScratch;
        var count = context.Keys.Count();
        for (var skipped = 0; skipped < Math.Min(count, MaxSkipped) && !context.Meter.IsExceeded; skipped++)
        {
            var position = (long)((number % (ulong)count + (ulong)skipped) % (ulong)count);
            key.Clear();
            if (!context.Keys.TryGetKeyAt(position, key) || !context.Keys.TryGetHeader(key.Span, out var header) || header.Kind == ValueKind.Lock)
                continue;
            context.Reply.Write(ResultStatus.Ok);
            context.Reply.Buffer.Write(key.Span);
            return true;
        }

        return context.Reply.Write(ResultStatus.NotFound);
    }
}
