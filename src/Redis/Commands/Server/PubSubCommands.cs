using RaftKv.Redis.Channels;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Commands;

/// <summary>SUBSCRIBE, UNSUBSCRIBE and PUBLISH, with their forms for patterns and sharded channels. Each tenant has its own channels.</summary>
internal static class PubSubCommands
{
    public static void Subscribe(RespSession session, RespArguments a)
    {
        var kind = KindOf(a);
        if (DescribeRefusal(session, a, kind) is { } refusal)
        {
            session.Writer.Error(refusal);
            return;
        }

        // Like messages, this reply is sent even after CLIENT REPLY OFF.
        session.Channel.Begin(silent: false);
        for (var i = 1; i < a.Count; i++)
            session.Subscribe(a[i].ToArray(), kind);
    }

    public static void Unsubscribe(RespSession session, RespArguments a)
    {
        var kind = KindOf(a);
        session.Channel.Begin(silent: false);
        List<byte[]> ended = [];
        for (var i = 1; i < a.Count; i++)
            ended.Add(a[i].ToArray());
        if (a.Count == 1)
            ended = [.. session.Subscriber.NamesOf(kind)];
        if (ended.Count == 0)
            session.Subscriber.WriteSubscription(session.Writer, kind, null, hasEnded: true);
        foreach (var name in ended)
            session.Unsubscribe(name, kind);
    }

    public static void Publish(RespSession session, RespArguments a)
    {
        session.CountOperation(a[2].Length);
        if (a[1].Length > GlobPattern.MaxBytes)
            session.Writer.Error(ChannelTooLong(a[1].Length));
        else
            session.Writer.Integer(session.Publish(a[1], a[2], KindOf(a)).CountSubscribers());
    }

    /// <summary>True if the reply to PUBLISH needs the answers of other nodes.</summary>
    public static bool AsksNodes(RespSession session, RespArguments a) =>
        a[1].Length <= GlobPattern.MaxBytes && session.Server.Channels.Nodes.HasPeers;

    /// <summary>Sends the message at once. The reply waits until the other nodes have counted their subscribers.</summary>
    public static ReplyPlan PublishToNodes(RespSession session, RespArguments a)
    {
        session.CountOperation(a[2].Length);
        return new()
        {
            Write = static (RespSession s, RespOperation operation, in ReplyPlan plan, ref ResultCursor _) =>
            {
                var publication = plan.Publication!;
                if (operation.WaitsFor(publication.OpenQuestion))
                    return false;
                s.Writer.Integer(publication.CountSubscribers());
                return true;
            },
            IsLocal = true,
            Publication = session.Publish(a[1], a[2], KindOf(a)),
        };
    }

    /// <summary>True if comparing the channel with all patterns may take long.</summary>
    public static bool IsSlow(RespSession session, RespArguments a) =>
        a.Count == 3 && a[1].Length <= GlobPattern.MaxBytes && KindOf(a) == SubscriptionKind.Channel
        && session.Server.Channels.IsSlow(session.ChannelScope, a[1].Length);

    /// <summary>PUBLISH inside MULTI: sends the message after the transaction has taken effect.</summary>
    public static ReplyPlan PublishInTransaction(RespSession session, RespArguments a, CommandSink sink) =>
        a[1].Length > GlobPattern.MaxBytes ? ReplyPlan.Fail(ChannelTooLong(a[1].Length)) : new()
        {
            Write = static (RespSession s, RespOperation _, in ReplyPlan plan, ref ResultCursor _) =>
            {
                s.Writer.Integer(plan.Messages![0].PublishOnce(s).CountSubscribers());
                return true;
            },
            Messages = [new QueuedMessage(a[1].ToArray(), a[2].ToArray(), KindOf(a))],
        };

    /// <summary>Returns the kind of subscriptions that a command of this class concerns.</summary>
    public static SubscriptionKind KindOf(RespArguments a) =>
        a.Is(0, "PSUBSCRIBE"u8) || a.Is(0, "PUNSUBSCRIBE"u8) ? SubscriptionKind.Pattern
        : a.Is(0, "SPUBLISH"u8) || a.Is(0, "SSUBSCRIBE"u8) || a.Is(0, "SUNSUBSCRIBE"u8) ? SubscriptionKind.Sharded : SubscriptionKind.Channel;

    /// <summary>The limit exists because each node compares the channel with all its patterns on a shared thread.</summary>
    private static string ChannelTooLong(int length) => $"ERR the name of the channel has {length} bytes; the limit is {GlobPattern.MaxBytes} bytes";

    public static string? DescribeRefusal(RespSession session, RespArguments a, SubscriptionKind kind)
    {
        var (bytes, isPattern) = (session.Subscriber.SubscribedBytes, kind == SubscriptionKind.Pattern);
        for (var i = 1; i < a.Count; i++)
        {
            if (isPattern && a[i].Length > GlobPattern.MaxBytes)
                return Replies.PatternTooLong(a[i].Length);
            // PUBLISH refuses such a channel. Channels of keyspace notifications contain a key and may be longer.
            if (!isPattern && a[i].Length > GlobPattern.MaxBytes && (kind == SubscriptionKind.Sharded || !KeyEvents.IsKeyEventChannel(a[i])))
                return ChannelTooLong(a[i].Length);
            bytes += Subscriber.CostOf(a[i].Length, isPattern);
        }

        var most = session.Server.Limits.MaxSubscribedBytes;
        return bytes > most ? $"ERR the subscriptions of the connection would have {bytes} bytes; the limit is {most} bytes" : null;
    }
}
