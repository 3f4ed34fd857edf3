using System.Globalization;
using RaftKv.Engine;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Histories;
using RaftKv.Tests.Jepsenish.Workloads;

namespace RaftKv.Tests.Jepsenish.Simulation.Clients;

/// <summary>A random pipeline on new keys, and the replies that its commands would get one by one.</summary>
internal sealed class MixedPipeline
{
    private readonly Dictionary<string, string> _values = [];

    /// <summary>Draws the commands. Some values are longer than the first limit for results in a chain.</summary>
    /// <param name="isPlain">True for commands on a dozen keys that can all share a request; otherwise there are three keys.</param>
    public MixedPipeline(SeededRandom random, string prefix, int steps, bool isPlain = false)
    {
        var keys = isPlain ? 12 : 3;
        for (var step = 0; step < steps; step++)
        {
            if (!isPlain && random.Chance(150))
                Requests.AddRange([["MULTI"], .. Enumerable.Range(0, random.Between(1, 3)).Select(_ => Draw()), ["EXEC"]]);
            else
                Requests.Add(Draw());
        }

        Requests.Add(["DEL", .. Enumerable.Range(0, keys).Select(key => prefix + key)]);

        string Key() => prefix + random.Below(keys);
        string Value() => $"{Requests.Count};".PadRight(random.Chance(50) ? 1200 : 0, 'x');
        string[] Draw() => random.Below(14) switch
        {
            0 or 1 => ["SET", Key(), Value()],
            2 or 3 or 4 => ["APPEND", Key(), Value()],
            _ when isPlain => ["GET", Key()],
            5 => ["GETDEL", Key()],
            6 => ["MSET", Key(), Value(), Key(), Value()],
            7 => ["MGET", Key(), Key()],
            8 => ["STRLEN", Key()],
            9 => ["ECHO", Value()],
            _ => ["GET", Key()],
        };
    }

    public List<string[]> Requests { get; } = [];

    /// <summary>Compares the replies with the model, up to the first write with an unknown outcome. A refused command has no effect.</summary>
    public void Check(IReadOnlyList<RespReply> replies)
    {
        List<string[]>? queued = null;
        for (var i = 0; i < Requests.Count; i++)
        {
            var words = Requests[i];
            if (Client.Judge(replies[i]) == EventType.Info && words[0] is not ("GET" or "STRLEN"))
                return;
            if (!replies[i].IsError || replies[i].ErrorCode == "UNKNOWN")
            {
                var expected = words[0] == "EXEC" ? Show(queued!.Select(Run)) : queued is null ? Run(words) : "QUEUED";
                if (Show(replies[i]) != expected)
                    throw new SimulationViolationException($"pipeline: command {i}, {words[0]}, is answered {Show(replies[i])}, not {expected}");
            }

            queued?.Add(words);
            queued = words[0] == "MULTI" ? [] : words[0] == "EXEC" ? null : queued;
        }
    }

    public static string Show(RespReply reply) => reply.Items is { } items ? Show(items.Select(Show)) : reply.Text ?? "nil";

    private static string Show(IEnumerable<string> items) => $"[{string.Join(", ", items)}]";

    private string Run(string[] words)
    {
        switch (words)
        {
            case ["SET" or "MSET", ..]:
                for (var i = 1; i < words.Length; i += 2)
                    _values[words[i]] = words[i + 1];
                return "OK";
            case ["APPEND", var key, var value]:
                _values[key] = _values.GetValueOrDefault(key) + value;
                return Run(["STRLEN", key]);
            case ["STRLEN", var key]:
                return _values.GetValueOrDefault(key, "").Length.ToString(CultureInfo.InvariantCulture);
            case ["GET", var key]:
                return _values.GetValueOrDefault(key, "nil");
            case ["GETDEL", var key]:
                return _values.Remove(key, out var removed) ? removed : "nil";
            case ["MGET", .. var keys]:
                return Show(keys.Select(key => Run(["GET", key])));
            case ["DEL", .. var keys]:
                return keys.Count(_values.Remove).ToString(CultureInfo.InvariantCulture);
            default:
                return words is ["ECHO", var text] ? text : "OK";
        }
    }
}
