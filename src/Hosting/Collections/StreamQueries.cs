using RaftKv.Engine.State.Commands.Streams;
using RaftKv.Engine.State.Streams;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Collections;

/// <summary>Encodes the queries of a stream, and reads their answers.</summary>
internal static class StreamQueries
{
    /// <summary>Asks for the first page of the entries behind one id, up to another.</summary>
    public static byte[] Page(byte[] key, StreamId after, StreamId last) => CollectionCommands.Encode(into => StreamRangeCommand.Encode(
        into, key, after >= last ? StreamRange.None : new StreamRange(after.Next, last, CollectionCommands.PageCount), CollectionCommands.PageBytes));

    public static StreamHead ReadHead(CollectionAnswer answer) => StreamHead.Read(answer.Items);

    public static List<(StreamId Id, byte[] Fields)> ReadEntries(CollectionAnswer answer)
    {
        var listed = new List<(StreamId, byte[])>();
        for (var entries = new StreamEntries(answer.Items.AsSpan(StreamHead.Size)); entries.MoveNext();)
            listed.Add((entries.Id, entries.Value.ToArray()));
        return listed;
    }
}
