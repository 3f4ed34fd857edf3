using RaftKv.Consensus.Groups;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Resp;

/// <summary>A new key gets its revision and its ids from the commit. No result that a script sees may depend on them.</summary>
public sealed partial class ScriptTests
{
    [Theory]
    [InlineData("'XADD', 'k', '*', 'a', i", "XLEN k / XRANGE k - + / XREAD STREAMS k 0 / XGROUP CREATE k g 0 / XINFO STREAM k FULL / XPENDING k g")]
    [InlineData("'HSET', 'k', i, i", "HGETALL k / HSCAN k 0 / HRANDFIELD k 3")]
    [InlineData("'RPUSH', 'k', i", "LRANGE k 0 -1 / LPOS k 1 / SORT k / LMOVE k k LEFT RIGHT")]
    [InlineData("'SADD', 'k', i", "SSCAN k 0 / SRANDMEMBER k 2 / SUNION k k")]
    [InlineData("'ZADD', 'k', i, i", "ZSCAN k 0 / ZRANK k 1 / ZUNION 1 k")]
    [InlineData("'APPEND', 'k', i", "GET k / SETBIT k 1 1 / GETEX k EX 9")]
    public async Task A_script_reads_the_key_that_it_has_created(string add, string reads)
    {
        var calls = $"{reads} / TYPE k / TTL k / COPY k j / RENAME j k".Split(" / ")
            .Select(command => $"v = redis.call('{command.Replace(" ", "', '", StringComparison.Ordinal)}')");
        foreach (var elements in (int[])[1, 300])
        {
            await RunAsync("DEL k");
            var commits = 0;
            Executor.Fault = operation => operation.Kind == OperationKind.Write && ++commits > 1 ? (OperationStatus.Unavailable, "conflict") : null;
            Assert.Equal(":1", await RunAsync(Eval($"for i = 1, {elements} do redis.call({add}) end local v {string.Join(' ', calls)} return 1")));
            Executor.Fault = null;
        }
    }
}
