using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Streams;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Streams;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Commands;

/// <summary>The clock of the group that a result comes from.</summary>
internal readonly struct GroupClock(ServerContext server, uint group)
{
    /// <summary>Milliseconds since the Unix epoch.</summary>
    public long Date => server.Executor.TimeOf(group) is { Now: not 0 } time ? time.ToWall(time.Now) : server.WallTime;
}

/// <summary>Writes the reply of a command for streams that has succeeded.</summary>
internal delegate void StreamFormat(RespWriter writer, in GroupClock clock, CommandResult result);

/// <summary>Writes the reply of a command that a stream has refused.</summary>
internal delegate void RefusalFormat(RespWriter writer, StreamRefusal refusal);

/// <summary>Parts of the replies of several commands for streams.</summary>
internal static class StreamReplies
{
    public static readonly RefusalFormat NoKeyOrGroup = static (w, refusal) => w.Error(StreamErrors.NoKeyOrGroup(refusal));

    public static readonly RefusalFormat Zero = static (w, _) => w.Integer(0);

    public static ReplyFormat Of(RefusalFormat refuse, StreamFormat write) =>
        (RespSession s, RespOperation _, in ReplyPlan _, ref ResultCursor results) =>
        {
            var result = results.Next();
            if (result.Status == ResultStatus.StreamRefused)
                refuse(s.Writer, new StreamRefusal(result));
            else if (!Replies.TryWriteError(s, result))
                write(s.Writer, new GroupClock(s.Server, results.Group), result);
            return true;
        };

    /// <summary>
    /// Refuses an argument that Redis reads after it has found the stream and the group. The command only looks for these, and
    /// <paramref name="refuse"/> answers if one is missing.
    /// </summary>
    public static ReplyPlan FailIfGroupExists(CommandSink sink, ReadOnlySpan<byte> key, ReadOnlySpan<byte> group, string error, RefusalFormat refuse)
    {
        StreamPendingCommand.Encode(sink.BeginCommand(), key, group, StreamRange.None);
        return ReplyPlan.Of(Of(refuse, (w, in _, _) => w.Error(error)));
    }

    /// <summary>Like <see cref="FailIfGroupExists"/>, for a command that needs no group.</summary>
    public static ReplyPlan FailIfStreamExists(CommandSink sink, ReadOnlySpan<byte> key, string error, RefusalFormat refuse) =>
        FailIfGroupExists(sink, key, [], error, (w, refusal) =>
        {
            if (refusal.Problem == StreamProblem.NoStream)
                refuse(w, refusal);
            else
                w.Error(error);
        });

    public static void Id(this RespWriter writer, StreamId id) => writer.Bulk(id.Format(stackalloc byte[StreamId.MaxTextLength]));

    public static void Entries(this RespWriter writer, StreamEntries entries)
    {
        writer.Array(entries.Count());
        while (entries.MoveNext())
            writer.Entry(entries);
    }

    /// <summary>Writes the entry that was read last.</summary>
    public static void Entry(this RespWriter writer, StreamEntries entry)
    {
        writer.Array(2);
        writer.Id(entry.Id);
        if (entry.IsDeleted)
        {
            writer.NullArray();
            return;
        }

        // Of a malformed value, the fields before the fault are written.
        _ = ElementList.TryCount(entry.Value, out var count);
        writer.Array(2L * count);
        for (var fields = new ElementList(entry.Value); fields.MoveNext();)
        {
            writer.Bulk(fields.Name);
            writer.Bulk(fields.Value);
        }
    }
}
