using System.Buffers.Binary;
using System.Text;

namespace RaftKv.Redis.Execution;

/// <summary>
/// Copies the position of a SCAN to the node that gets its cursor: a load balancer or a pool of connections may send each page to
/// another node. Question: <see cref="Mark"/>, cursor (8), database (1), tenant. Answer of the node that has the cursor: partition (4),
/// <see cref="ScanPlace.Index"/> (4), key. The other nodes answer with no bytes.
/// </summary>
internal static class CursorExchange
{
    /// <summary>First byte of the question. A published message begins with the length of a tenant's name.</summary>
    public const byte Mark = 0;

    private const int QuestionHead = 10, AnswerHead = 8;

    /// <summary>Asks the other nodes for a cursor. When the task ends, this node has it, unless no connected node had it.</summary>
    public static Task FetchAsync(ServerContext server, string tenant, int database, ulong cursor, bool isReader)
    {
        byte[] message = [Mark, .. new byte[sizeof(ulong)], (byte)database, .. Encoding.ASCII.GetBytes(tenant)];
        BinaryPrimitives.WriteUInt64LittleEndian(message.AsSpan(1), cursor);
        if (server.Channels.Nodes.AskAny(message, server.RequestTimeout) is not { } question)
            return Task.CompletedTask;
        var fetched = new TaskCompletionSource();
        question.WhenEnded(() =>
        {
            if (question.Answers is [{ Length: >= AnswerHead } answer])
            {
                server.Cursors.Put(cursor, new ScanPlace(tenant, database, BinaryPrimitives.ReadUInt32LittleEndian(answer),
                    BinaryPrimitives.ReadInt32LittleEndian(answer.AsSpan(4)), answer[AnswerHead..]), isReader);
            }

            fetched.SetResult();
        });
        return fetched.Task;
    }

    /// <summary>Answers the question of another node. The cursor stays here too, because other scans may share it.</summary>
    public static byte[] Answer(ScanCursors cursors, ReadOnlySpan<byte> question)
    {
        if (question.Length < QuestionHead)
            return [];
        var tenant = Encoding.ASCII.GetString(question[QuestionHead..]);
        var cursor = BinaryPrimitives.ReadUInt64LittleEndian(question[1..]);
        if (cursors.FindPlace(tenant, question[QuestionHead - 1], cursor) is not { } place)
            return [];
        cursors.MarkFinished(cursor);
        byte[] answer = [.. new byte[AnswerHead], .. place.Key];
        BinaryPrimitives.WriteUInt32LittleEndian(answer, place.Partition);
        BinaryPrimitives.WriteInt32LittleEndian(answer.AsSpan(4), place.Index);
        return answer;
    }
}
