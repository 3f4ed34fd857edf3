using RaftKv.Redis.Channels;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;
using Reply = System.Action<RaftKv.Redis.Protocol.RespWriter>;

namespace RaftKv.Redis.Commands;

/// <summary>The subcommands of PUBSUB. They describe the tenant's subscriptions on all nodes; in scripts only those on this node.</summary>
internal static class PubSubQueries
{
    /// <summary>Writes the reply that EXEC has prepared, or else the reply for this node.</summary>
    public static void Write(RespSession session, RespArguments a)
    {
        var replies = (session.Prepared as PreparedReplies)?.Replies ?? AnswerAllAsync(session, NodeQuestions.None, [Query.Read(a)]);
        replies.GetAwaiter().GetResult().Dequeue()(session.Writer);
    }

    /// <summary>Asks the other nodes. Later commands wait, so that a connection collects one list at a time.</summary>
    public static ReplyPlan AskNodes(RespSession session, RespArguments a)
    {
        session.CountOperation();
        var replies = AnswerAllAsync(session, session.Server.Channels.Nodes, [Query.Read(a)]);
        session.PauseUntil(replies);
        return new()
        {
            IsLocal = true,
            IsSlow = true,
            Write = (RespSession s, RespOperation operation, in ReplyPlan _, ref ResultCursor _) =>
            {
                if (!replies.IsCompleted && operation.WaitsFor(NodeQuestion.EndingWith(replies)))
                    return false;
                replies.GetAwaiter().GetResult().Dequeue()(s.Writer);
                return true;
            },
        };
    }

    /// <summary>Asks the other nodes before EXEC, for the queued subcommands. False while the connection must pause.</summary>
    public static bool TryPrepareExec(RespSession session)
    {
        if (session.Prepared is null && !session.MultiExec.IsIndependent && ReadQueued(session) is { } queries
            && session.Server.Channels.Nodes is { HasPeers: true } nodes)
            session.Prepared = new PreparedReplies(AnswerAllAsync(session, nodes, queries));
        if (session.Prepared is not PreparedReplies { Replies: { IsCompleted: false } replies })
            return true;
        session.PauseUntil(replies);
        return false;
    }

    /// <summary>Returns the subcommands in the queue of MULTI; null if there are none.</summary>
    private static List<Query>? ReadQueued(RespSession session)
    {
        List<Query>? queries = null;
        for (var i = 0; i < session.MultiExec.Count; i++)
        {
            var arguments = session.MultiExec.GetQueued(i, out var command);
            if (command.Handle == Write)
                (queries ??= []).Add(Query.Read(arguments));
        }

        return queries;
    }

    /// <summary>Returns the replies in their order. The listed names count as the tenant's memory until then.</summary>
    private static async Task<Queue<Reply>> AnswerAllAsync(RespSession session, NodeQuestions nodes, List<Query> queries)
    {
        var (memory, tenant, scope, reserved) = (session.Server.Memory, session.Tenant, session.ChannelScope, 0L);
        var (survey, replies) = (new SubscriptionSurvey(session.Server.Channels, nodes), new Queue<Reply>());
        try
        {
            foreach (var query in queries)
                replies.Enqueue(await query.AnswerAsync(survey, ChannelHub.ScopeOf(scope, query.Kind), TryReserve).ConfigureAwait(false));
            return replies;
        }
        finally
        {
            if (reserved > 0)
                memory.Add(tenant, -reserved);
        }

        bool TryReserve(long bytes)
        {
            if (bytes == 0 || !memory.HasRoom(tenant, bytes))
                return bytes == 0;
            memory.Add(tenant, bytes);
            reserved += bytes;
            return true;
        }
    }

    /// <param name="Names">The channels to count, or the pattern of a list.</param>
    private sealed record Query(SubscriptionKind Kind, bool CountsSubscribers, byte[][] Names, string? Error)
    {
        public static Query Read(RespArguments a)
        {
            var kind = a.Is(1, "NUMPAT"u8) ? SubscriptionKind.Pattern
                : a.Is(1, "SHARDNUMSUB"u8) || a.Is(1, "SHARDCHANNELS"u8) ? SubscriptionKind.Sharded : SubscriptionKind.Channel;
            var countsSubscribers = a.Is(1, "NUMSUB"u8) || a.Is(1, "SHARDNUMSUB"u8);
            var error = countsSubscribers || a.Count == 2 ? null
                : a.Count > 3 ? CommandIndex.DescribeWrongSubcommand(a)
                : a[2].Length > GlobPattern.MaxBytes ? Replies.PatternTooLong(a[2].Length) : null;
            return new(kind, countsSubscribers, a.From(2).ToArrays(), error);
        }

        public async Task<Reply> AnswerAsync(SubscriptionSurvey survey, string scope, Func<long, bool> tryReserve)
        {
            if (Error is not null)
                return writer => writer.Error(Error);
            if (CountsSubscribers)
            {
                var counts = await survey.CountAsync(scope, Names).ConfigureAwait(false);
                return writer => WriteCounts(writer, counts);
            }

            var (isPattern, filter) = (Kind == SubscriptionKind.Pattern, Names is [var pattern] ? new GlobPattern(pattern) : null);
            if (await survey.ListAsync(scope, isPattern, name => filter?.Matches(name) ?? true, tryReserve).ConfigureAwait(false) is not { } found)
                return static writer => writer.Error("OOM this node has no memory for the list of subscriptions");
            return isPattern ? writer => writer.Integer(found.Count) : writer => WriteNames(writer, found);
        }

        private static void WriteNames(RespWriter writer, HashSet<byte[]> names)
        {
            writer.Array(names.Count);
            foreach (var name in names)
                writer.Bulk(name);
        }

        private void WriteCounts(RespWriter writer, long[] counts)
        {
            writer.Array(2L * Names.Length);
            for (var i = 0; i < Names.Length; i++)
            {
                writer.Bulk(Names[i]);
                writer.Integer(counts[i]);
            }
        }
    }

    private sealed record PreparedReplies(Task<Queue<Reply>> Replies) : IDisposable
    {
        public void Dispose()
        {
        }
    }
}
