using System.Runtime.CompilerServices;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Commands.Batches;

/// <summary>The quick path of a load: applies a batch's plain puts of new keys in ascending order together.</summary>
/// <remarks>Invariant: records, results, counts, hash and history are those of the single puts (<c>NewRecordsProperties</c>).</remarks>
internal static class AscendingPuts
{
    /// <summary>Applies some of the next commands, and moves the reader behind them. Returns their number, which can be 0.</summary>
    /// <param name="examined">Number of commands that were looked at, at least 1. If none was applied, they need no second look.</param>
    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    public static uint Apply(CommandContext context, scoped ref ByteReader commands, out uint examined)
    {
        var records = new NewRecords(commands.Rest);
        for (var next = commands; TryReadPlainPut(ref next, out var put) && records.TryAppend(put.Key, context.Revision, put.Value);)
        {
        }

        examined = (uint)Math.Max(1, records.Count);
        if (!context.Records.TryKeepNew(context.Keys.Users, ref records) || !context.Keys.CanAdd(records))
            return 0;
        for (var i = 0; i < records.Count; i++)
        {
            BatchCommand.TryReadCommand(ref commands, out _, out _);
            // The batch counts the command, and the put its record.
            _ = context.Meter.CountAccess() && context.Meter.CountAccess()
                && context.Meter.CountWritten(records.KeyAt(i).Length + (long)records.ValueAt(i).Length);
            context.Reply.Buffer.WriteUInt32(CommandReply.HeadBytes);
            context.Reply.Write(ResultStatus.Ok);
            if (!context.Reply.CheckLength())
                return (uint)records.Count;
        }

        context.Cause.Set(KeyEvent.Set);
        context.Records.Add(context.Keys.Users, records);
        return (uint)records.Count;
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static bool TryReadPlainPut(scoped ref ByteReader commands, out PutCommand put)
    {
        put = default;
        return BatchCommand.TryReadCommand(ref commands, out var kind, out var body) && kind == CommandKind.Put && PutCommand.TryRead(body, out put)
            && put is { Condition: PutCondition.None, ReturnOld: false, Expiry.Mode: ExpiryMode.None };
    }
}
