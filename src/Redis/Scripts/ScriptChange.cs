using System.Text;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Redis.Scripts;

/// <summary>A SCRIPT LOAD or a SCRIPT FLUSH, as nodes send it to each other.</summary>
/// <param name="Sha">Empty for a flush.</param>
/// <param name="Time">Microseconds since the Unix epoch, see <see cref="KnownScripts"/>.</param>
/// <param name="Source">Null or empty for a flush, and where a message only names the script.</param>
internal sealed record ScriptChange(string Scope, string Sha, long Time = 0, byte[]? Source = null)
{
    public bool IsFlush => Sha.Length == 0;

    /// <summary>Reads changes up to the end of a message, or up to a malformed one.</summary>
    public static List<ScriptChange> ReadAll(ReadOnlySpan<byte> bytes)
    {
        var changes = new List<ScriptChange>();
        var reader = new ByteReader(bytes);
        while (reader.TryReadBytes(out var scope) && reader.TryReadBytes(out var sha) && reader.TryReadInt64(out var time)
            && reader.TryReadBytes(out var source))
            changes.Add(new(Encoding.ASCII.GetString(scope), Encoding.ASCII.GetString(sha), time, source.ToArray()));
        return changes;
    }

    /// <summary>Returns a message with a head and changes. It takes no further change once it has <paramref name="enoughBytes"/>.</summary>
    public static byte[] WriteAll(ReadOnlySpan<byte> head, IEnumerable<ScriptChange> changes, int enoughBytes = int.MaxValue)
    {
        using var message = new PooledBuffer();
        message.Write(head);
        foreach (var change in changes)
        {
            message.WriteBytes(Encoding.ASCII.GetBytes(change.Scope));
            message.WriteBytes(Encoding.ASCII.GetBytes(change.Sha));
            message.WriteInt64(change.Time);
            message.WriteBytes(change.Source);
            if (message.Length >= enoughBytes)
                break;
        }

        return message.Span.ToArray();
    }
}
