using RaftKv.Engine.State;
using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting.Tenants;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Resp;

/// <summary>Sorted sets where the replies cannot be compared with those of Redis.</summary>
public sealed class RespSortedSetTests : IDisposable
{
    private readonly RespFixture _fixture = new(schedule: static item => item.Execute());

    public RespSortedSetTests() => _fixture.Executor.FeatureLevel = FeatureLevel.Current;

    public void Dispose() => _fixture.Dispose();

    [Fact]
    public void A_scan_of_a_large_set_lists_each_member_once_although_scores_change()
    {
        var client = _fixture.Connect();
        client.Do(["ZADD", "z", .. Enumerable.Range(100, 100).SelectMany(i => new[] { "0.5", $"m{i}" })]);
        var (found, cursor) = (new List<string>(), "0");
        do
        {
            var lines = client.Do("ZSCAN", "z", cursor, "COUNT", "30").Split("\r\n");
            found.AddRange(lines.Where(line => line.StartsWith('m')));
            client.Do("ZINCRBY", "z", "1", found[^1]);
            cursor = lines[2];
        }
        while (cursor != "0");
        Assert.Equal(Enumerable.Range(100, 100).Select(i => $"m{i}"), found);
    }

    [Fact]
    public void A_member_that_is_too_long_is_refused_with_the_limit()
    {
        Assert.Equal("-ERR the member has 65496 bytes; the limit is 65495 bytes\r\n",
            _fixture.Connect().Do("ZADD", "z", "CH", "1", new string('m', SortedSetFormat.MemberCeiling + 1), "2", "b"));
    }

    [Fact]
    public async Task A_target_and_its_sources_must_be_in_one_partition()
    {
        var token = await _fixture.CreateTenantAsync("shop", new TenantSettings { Partitions = 4 });
        var client = _fixture.Connect();
        client.Do("AUTH", "shop", token);
        client.Do("ZADD", "{t}a", "1", "m");
        var replies = Enumerable.Range(0, 20).Select(i => client.Do("ZUNIONSTORE", $"to{i}", "1", "{t}a", "WEIGHTS", "2")).ToList();
        Assert.Contains(replies, reply => reply.StartsWith("-CROSSSLOT", StringComparison.Ordinal));
        for (var i = 0; i < replies.Count; i++)
            Assert.Equal(replies[i] == ":1\r\n" ? "$1\r\n2\r\n" : "$-1\r\n", client.Do("ZSCORE", $"to{i}", "m"));
        Assert.Equal(":1\r\n", client.Do("ZUNIONSTORE", "{t}b", "1", "{t}a", "WEIGHTS", "2"));
    }
}
