using System.Text;
using RaftKv.Redis.Commands;
using RaftKv.Redis.Execution;

namespace RaftKv.Tests.Jepsenish.Simulation.Clients;

/// <summary>Replaces a command by a script with the same effect and reply, so that the checks of all workloads apply to scripts.</summary>
internal static class ScriptedRequests
{
    private const string Any = "return redis.call(unpack(ARGV))";

    // These lose an update unless their read and their write are atomic.
    private const string Append = "local v = (redis.call('GET', KEYS[1]) or '') .. ARGV[3] redis.call('SET', KEYS[1], v, 'KEEPTTL') return #v";
    private const string Add = "local v = (redis.call('GET', KEYS[1]) or 0) + (ARGV[3] or 1) redis.call('SET', KEYS[1], v, 'KEEPTTL') return v";

    /// <summary>Returns the script, or the command itself if no script can run it.</summary>
    public static string[] Replace(string[] words) =>
        CommandTable.Index.Find(Encoding.ASCII.GetBytes(words[0])) is { Keys.First: 1, ReadsBeforeWriting: false } row
        && (row.Flags & (CommandFlags.NoScript | CommandFlags.NoMulti)) == 0 && words[0] is not ("COPY" or "RENAME" or "RENAMENX")
            ? ["EVAL", words[0] switch { "APPEND" => Append, "INCR" or "INCRBY" => Add, _ => Any }, "1", words[1], .. words]
            : words;
}
