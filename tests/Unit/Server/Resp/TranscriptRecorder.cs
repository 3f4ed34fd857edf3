using System.Net.Sockets;
using System.Text;
using RaftKv.Tests.Harness.DataDriven;

namespace RaftKv.Tests.Unit.Server.Resp;

/// <summary>
/// Records the replies of a transcript from an empty redis-server. Add lines with "&gt; command" to the
/// transcript; the recorder adds their replies and replaces the others.
/// </summary>
internal static class TranscriptRecorder
{
    /// <summary>Variable with the port of an empty redis-server on this machine. Without it, nothing is recorded.</summary>
    private const string Variable = "RAFTKV_RECORD_REDIS";

    /// <summary>Records a transcript if the variable is set.</summary>
    public static void RecordIfAsked(string path)
    {
        if (Environment.GetEnvironmentVariable(Variable) is not { Length: > 0 } port)
            return;
        using var socket = new TcpClient("127.0.0.1", int.Parse(port, System.Globalization.CultureInfo.InvariantCulture));
        socket.ReceiveTimeout = 500;
        using var stream = new BufferedStream(socket.GetStream());
        if (Call(stream, ["INFO", "keyspace"]).Contains("keys=", StringComparison.Ordinal))
            throw new InvalidOperationException($"the redis-server at port {port} has data, which the recorder would delete: use an empty one");
        var lines = File.ReadAllLines(path);
        var recorded = new List<string>();
        for (var i = 0; i < lines.Length; i++)
        {
            recorded.Add(lines[i]);
            if (lines[i].StartsWith('!'))
                Call(stream, TranscriptTests.Words(lines[i][1..]));
            if (!lines[i].StartsWith("> ", StringComparison.Ordinal))
                continue;
            recorded.Add(TranscriptTests.Escape(Call(stream, TranscriptTests.Words(lines[i][2..]))));
            if (i + 1 < lines.Length && lines[i + 1] is not ['>' or '!' or '#', ..])
                i++;
        }

        Call(stream, ["FLUSHALL"]);
        File.WriteAllLines(path, recorded);
    }

    /// <summary>Sends a command and returns its reply.</summary>
    public static string Call(Stream stream, List<string> words)
    {
        var request = new StringBuilder($"*{words.Count}\r\n");
        foreach (var word in words)
            request.Append($"${word.Length}\r\n{word}\r\n");
        stream.Write(Encoding.Latin1.GetBytes(request.ToString()));
        stream.Flush();
        var reply = new StringBuilder();
        try
        {
            ReadReply(stream, reply);
        }
        catch (IOException) when (reply.Length == 0)
        {
            // After CLIENT REPLY OFF, most commands have no reply.
        }

        return reply.ToString();
    }

    public static void ReadReply(Stream stream, StringBuilder reply)
    {
        var start = reply.Length;
        do
            reply.Append(ReadChar(stream));
        while (reply.Length < start + 2 || reply[^1] != '\n');
        if (!long.TryParse(reply.ToString(start + 1, reply.Length - start - 3), out var length) || length < 0)
            return;
        switch (reply[start])
        {
            case '$' or '=':
                for (var i = 0L; i < length + 2; i++)
                    reply.Append(ReadChar(stream));
                break;
            case '*' or '~' or '>' or '%':
                for (var i = 0L; i < (reply[start] == '%' ? 2 * length : length); i++)
                    ReadReply(stream, reply);
                break;
        }
    }

    private static char ReadChar(Stream stream) =>
        stream.ReadByte() is var read and >= 0 ? (char)read : throw new InvalidOperationException("redis-server has closed the connection");
}
