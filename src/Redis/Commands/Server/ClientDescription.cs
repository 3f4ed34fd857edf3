using System.Globalization;
using RaftKv.Redis.Execution;

namespace RaftKv.Redis.Commands;

/// <summary>
/// The line of a client in CLIENT INFO and CLIENT LIST: the fields of Redis 7.0 in its order, then fields of later
/// versions.
/// </summary>
internal static class ClientDescription
{
    /// <summary>
    /// Returns the line without a line end. Callable from any thread; the numbers belong to slightly different moments.
    /// </summary>
    public static string Of(RespSession s)
    {
        var (clock, subscriber, held) = (s.Server.Clock, s.Subscriber, s.Buffers);
        var age = (long)(clock.GetUtcNow() - s.ConnectedAt).TotalSeconds;
        var idle = (long)clock.GetElapsedTime(s.LastActiveAt).TotalSeconds;
        var (replies, messages) = (held?.ReplyBytes ?? 0, subscriber.WaitingBytes);
        var (unread, free, commands) = (held?.UnreadBytes ?? 0, held?.FreeInputBytes ?? 0, held?.CommandBytes ?? 0);
        var total = unread + free + commands + s.MultiExec.Bytes + replies + subscriber.HeldBytes;
        return string.Create(
            CultureInfo.InvariantCulture,
            $"id={s.Id} addr={s.RemoteAddress} laddr={s.LocalAddress} fd={s.Descriptor} name={s.Name} age={age} idle={idle} "
                + $"flags={FlagsOf(s)} db={s.Database} sub={subscriber.Channels.Count} psub={subscriber.Patterns.Count} "
                + $"ssub={subscriber.ShardedChannels.Count}")
            + string.Create(CultureInfo.InvariantCulture,
            $" multi={(s.MultiExec.IsOpen ? s.MultiExec.Count : -1)} qbuf={unread} qbuf-free={free} argv-mem={commands} "
                + $"multi-mem={s.MultiExec.QueuedBytes}")
            + string.Create(CultureInfo.InvariantCulture,
            $" rbs={replies} rbp={held?.PeakReplyBytes ?? 0} obl={replies} oll={subscriber.WaitingCount} omem={messages} tot-mem={total} "
                + $"events={(replies > 0 ? "rw" : "r")}")
            + string.Create(CultureInfo.InvariantCulture,
            $" cmd={s.LastCommand?.Name ?? "NULL"} user={s.Tenant} redir=-1 resp={s.Writer.Protocol} lib-name={s.LibraryName} "
                + $"lib-ver={s.LibraryVersion} tot-cmds={s.Commands}");
    }

    /// <summary>P: subscribed, x: in MULTI, b: waits for a lock or for data, c: closes after its reply, N: none of these.</summary>
    private static string FlagsOf(RespSession s)
    {
        var flags = (s.Subscriber.Count > 0 ? "P" : "") + (s.MultiExec.IsOpen ? "x" : "") + (s.Buffers?.IsBlocked is true ? "b" : "")
            + (s.ClosesAfterReply ? "c" : "");
        return flags.Length == 0 ? "N" : flags;
    }
}
