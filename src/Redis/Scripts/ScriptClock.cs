using RaftKv.Consensus.Groups;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Redis.Execution;

namespace RaftKv.Redis.Scripts;

/// <summary>Answers TIME for the attempts of a round, and makes their commits check its order. Times are microseconds of the wall clocks.</summary>
/// <remarks>Invariant: of two scripts that call TIME and write a key, the later commit has seen no earlier time (ScriptTests).</remarks>
internal sealed class ScriptClock(ServerContext server)
{
    /// <summary>The commit checks the order for so many of a script's written keys.</summary>
    private const int MaxKeys = 1024;

    // How far the clock of another node is known to be ahead.
    private long _lead;
    private bool _wasRefused;

    // The first and the last time that the present job has seen; 0 before its first TIME.
    private long _first, _last;

    // The latest answer minus the monotonic clock.
    private long _offset;

    public void BeginJob() => _first = 0;

    /// <summary>Returns the node's time, or that of a group if the node's clock is wrong: scripts compute expiry dates from it.</summary>
    public long Read(uint group)
    {
        var own = (server.Clock.GetUtcNow() - DateTimeOffset.UnixEpoch).Ticks / TimeSpan.TicksPerMicrosecond;
        var time = server.Executor.TimeOf(group);
        var date = time.ToWall(time.Now);
        _last = _lead + (time.Now == 0 || Math.Abs(date - (own / 1000)) < GroupTime.LargestIgnoredLead ? own : date * 1000);
        (_first, _offset) = (_first == 0 ? _last : _first, _last - (server.Executor.Now / 1000));
        return _last;
    }

    /// <summary>A commit has met a later time. The next attempt would meet it again if this node's clock is behind.</summary>
    public void CatchUp(long laterTime) =>
        (_lead, _wasRefused) = (_lead + Math.Max(0, laterTime - (_offset + (server.Executor.Now / 1000))), true);

    /// <summary>Returns a call for each key that the present job has written, if it has seen the time.</summary>
    public List<ScriptCall> CreateChecks(List<ScriptCall> calls)
    {
        if (_first == 0 || server.Executor.FeatureLevel < ExpectedCommand.OrderLevel)
            return [];
        var (checks, checkedKeys) = (new List<ScriptCall>(), new HashSet<(int, int)>());
        // Another script can commit until this one's deadline, and the clocks of two nodes can differ by twice the ignored lead.
        var horizon = _last + (server.RequestTimeoutNanoseconds / 1000) + (2000 * GroupTime.LargestIgnoredLead);
        using var encoded = new PooledBuffer();
        foreach (var write in calls.Where(static call => call.IsWrite))
        {
            foreach (var key in write.Keys)
            {
                if (checks.Count == MaxKeys || !checkedKeys.Add((write.Database, BytesComparer.Instance.GetHashCode(key))))
                    continue;
                encoded.Clear();
                new OrderTimeCommand { First = _first, Last = _last, Horizon = horizon, IsRepeated = _wasRefused, Key = key }.Encode(encoded);
                checks.Add(new ScriptCall(write.Job, encoded.Span.ToArray(), write.Database, write.Address));
            }
        }

        return checks;
    }
}
