using RaftKv.Redis.Channels;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Commands;

/// <summary>SUBSCRIBE, UNSUBSCRIBE, PUBLISH and PUBSUB. Each tenant has its own channels.</summary>
internal static class PubSubCommands
{
    public static void Subscribe(RespSession session, RespArguments a)
    {
        var isPattern = IsPattern(a);
        if (DescribeRefusal(session, a, isPattern) is { } refusal)
        {
            session.Writer.Error(refusal);
            return;
        }

        // Like messages, this reply is sent even after CLIENT REPLY OFF.
        session.Channel.Begin(silent: false);
        for (var i = 1; i < a.Count; i++)
            session.Subscribe(a[i].ToArray(), isPattern);
    }

    public static void Unsubscribe(RespSession session, RespArguments a)
    {
        var isPattern = a[0].Length == "punsubscribe".Length;
        var names = isPattern ? session.Subscriber.Patterns : session.Subscriber.Channels;
        session.Channel.Begin(silent: false);
        List<byte[]> ended = [];
        for (var i = 1; i < a.Count; i++)
            ended.Add(a[i].ToArray());
        if (a.Count == 1)
            ended = [.. names];
        if (ended.Count == 0)
            session.Subscriber.WriteSubscription(session.Writer, isPattern ? "punsubscribe"u8 : "unsubscribe"u8, null);
        foreach (var name in ended)
            session.Unsubscribe(name, isPattern);
    }

    public static void Publish(RespSession session, RespArguments a)
    {
        session.CountOperation(a[2].Length);
        if (a[1].Length > GlobPattern.MaxBytes)
            session.Writer.Error(ChannelTooLong(a[1].Length));
        else
            session.Writer.Integer(session.Publish(a[1], a[2]).CountSubscribers());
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
            Publication = session.Publish(a[1], a[2]),
        };
    }

    /// <summary>True if comparing the channel with all patterns may take long.</summary>
    public static bool IsSlow(RespSession session, RespArguments a) =>
        a.Count == 3 && a[1].Length <= GlobPattern.MaxBytes && session.Server.Channels.IsSlow(session.ChannelScope, a[1].Length);

    /// <summary>PUBLISH inside MULTI: sends the message after the transaction has taken effect.</summary>
    public static ReplyPlan PublishInTransaction(RespSession session, RespArguments a, CommandSink sink) =>
        a[1].Length > GlobPattern.MaxBytes ? ReplyPlan.Fail(ChannelTooLong(a[1].Length)) : new()
        {
            Write = static (RespSession s, RespOperation _, in ReplyPlan plan, ref ResultCursor _) =>
            {
                s.Writer.Integer(plan.Messages![0].PublishOnce(s).CountSubscribers());
                return true;
            },
            Messages = [new QueuedMessage(a[1].ToArray(), a[2].ToArray())],
        };

    /// <summary>PUBSUB CHANNELS [pattern]: channels of this node's clients, as in Redis Cluster.</summary>
    public static void ListChannels(RespSession session, RespArguments a)
    {
        if (a.Count > 3)
        {
            session.Writer.Error(CommandIndex.DescribeWrongSubcommand(a));
            return;
        }

        if (a.Count == 3 && a[2].Length > GlobPattern.MaxBytes)
        {
            session.Writer.Error(Replies.PatternTooLong(a[2].Length));
            return;
        }

        var pattern = a.Count == 3 ? new GlobPattern(a[2]) : null;
        var found = session.Server.Channels.ChannelsOf(session.ChannelScope).Where(c => pattern is null || pattern.Matches(c)).ToList();
        session.Writer.Array(found.Count);
        foreach (var channel in found)
            session.Writer.Bulk(channel);
    }

    /// <summary>PUBSUB NUMSUB [channel ...]</summary>
    public static void CountSubscribers(RespSession session, RespArguments a)
    {
        session.Writer.Array(2L * (a.Count - 2));
        for (var i = 2; i < a.Count; i++)
        {
            session.Writer.Bulk(a[i]);
            session.Writer.Integer(session.Server.Channels.CountSubscribers(session.ChannelScope, a[i]));
        }
    }

    /// <summary>PUBSUB NUMPAT</summary>
    public static void CountPatterns(RespSession session, RespArguments a) =>
        session.Writer.Integer(session.Server.Channels.CountPatterns(session.ChannelScope));

    public static bool IsPattern(RespArguments a) => a[0].Length == "psubscribe".Length;

    /// <summary>The limit exists because each node compares the channel with all its patterns on a shared thread.</summary>
    private static string ChannelTooLong(int length) => $"ERR the name of the channel has {length} bytes; the limit is {GlobPattern.MaxBytes} bytes";

    public static string? DescribeRefusal(RespSession session, RespArguments a, bool isPattern)
    {
        var bytes = session.Subscriber.SubscribedBytes;
        for (var i = 1; i < a.Count; i++)
        {
            if (isPattern && a[i].Length > GlobPattern.MaxBytes)
                return Replies.PatternTooLong(a[i].Length);
            // PUBLISH refuses such a channel. Channels of keyspace notifications contain a key and may be longer.
            if (!isPattern && a[i].Length > GlobPattern.MaxBytes && !KeyEvents.IsKeyEventChannel(a[i]))
                return ChannelTooLong(a[i].Length);
            bytes += Subscriber.CostOf(a[i].Length, isPattern);
        }

        var most = session.Server.Limits.MaxSubscribedBytes;
        return bytes > most ? $"ERR the subscriptions of the connection would have {bytes} bytes; the limit is {most} bytes" : null;
    }
}
