using RaftKv.Consensus.Tenants;
using RaftKv.Engine.State;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Resp;

/// <summary>The effects of <c>notify-keyspace-events</c>, and of its absence.</summary>
public sealed class KeyEventSettingTests : IDisposable
{
    private const string Name = "notify-keyspace-events";

    private readonly RespFixture _node = new();

    public void Dispose() => _node.Dispose();

    [Fact]
    public async Task Without_a_setting_each_changed_key_has_one_typical_event_that_wide_patterns_do_not_get()
    {
        _node.Executor.FeatureLevel = FeatureLevel.Current;
        var (subscriber, writer) = (_node.Connect(), _node.Connect());
        subscriber.Do("PSUBSCRIBE", "*", "__keyevent@0__:*");
        Run(writer, "INCR a", "EXPIRE a 1000", "RENAME a b", "MULTI", "SET c 1", "APPEND c 1", "EXEC");
        Assert.Equal(["set a", "set a", "set b", "del a", "set c"], await EventsAsync(subscriber, writer));
    }

    [Fact]
    public async Task Below_the_feature_level_a_setting_selects_among_the_typical_events()
    {
        var (subscriber, writer) = (_node.Connect(), _node.Connect());
        Run(writer, $"CONFIG SET {Name} E$n");
        subscriber.Do("PSUBSCRIBE", "*");
        Run(writer, "INCR a", "DEL a");
        Assert.Equal(["set a"], await EventsAsync(subscriber, writer));
    }

    [Fact]
    public async Task A_pattern_gets_the_events_between_switching_them_on_and_off()
    {
        _node.Executor.FeatureLevel = FeatureLevel.Current;
        var (subscriber, writer) = (_node.Connect(), _node.Connect());
        subscriber.Do("PSUBSCRIBE", "__*");
        Run(writer, "INCR before", $"CONFIG SET {Name} EA", "INCR a");
        Assert.Equal(["incrby a"], await EventsAsync(subscriber, writer));
        Run(writer, $"CONFIG SET {Name} E", "INCR between", $"CONFIG SET {Name} EA", "APPEND a 1");
        Assert.Equal(["append a"], await EventsAsync(subscriber, writer));
    }

    [Fact]
    public async Task A_setting_inside_MULTI_reaches_earlier_patterns()
    {
        var (subscriber, writer) = (_node.Connect(), _node.Connect());
        subscriber.Do("PSUBSCRIBE", "*");
        Run(writer, "MULTI", $"CONFIG SET {Name} EA", "EXEC");
        // The feed begins a moment after the reply.
        var received = subscriber.ReceiveAsync(1).WaitAsync(TimeSpan.FromSeconds(60));
        while (!received.IsCompleted)
        {
            Run(writer, "SET a 1");
            await Task.Yield();
        }

        Assert.Contains("__keyevent@0__:set", await received, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Neither_another_tenant_nor_a_token_that_can_only_read_nor_a_refused_command_changes_the_setting()
    {
        _node.Executor.FeatureLevel = FeatureLevel.Current;
        var token = await _node.CreateTenantAsync("shop");
        var (subscriber, writer, other) = (_node.Connect(), _node.Connect(), _node.Connect());
        Run(writer, $"AUTH shop {token}", $"CONFIG SET {Name} E$");
        Assert.EndsWith("\r\nAKE\r\n", other.Do("CONFIG", "GET", Name), StringComparison.Ordinal);
        Run(other, $"CONFIG SET {Name} K");
        Run(subscriber, $"AUTH shop {await _node.Tenants.CreateTokenAsync("reader", TokenRole.ReadOnly, "shop", null, default)}");
        Run(subscriber, $"CONFIG SET {Name} E");
        Assert.StartsWith("-NOPERM", subscriber.Do("CONFIG", "SET", Name, "KA"), StringComparison.Ordinal);
        Assert.StartsWith("-ERR", writer.Do("CONFIG", "SET", Name, "K", "maxmemory", "1"), StringComparison.Ordinal);
        subscriber.Do("PSUBSCRIBE", "*");
        Run(other, "SET other 1");
        Run(writer, "INCR a", "DEL a");
        Assert.Equal(["incrby a"], await EventsAsync(subscriber, writer));
    }

    private static void Run(RespFixture.Client client, params string[] commands)
    {
        foreach (var command in commands)
            Assert.Matches("^[+:*]", client.Do(command.Split(' ')));
    }

    /// <summary>Returns event and key of the messages so far.</summary>
    private static async Task<string[]> EventsAsync(RespFixture.Client subscriber, RespFixture.Client writer)
    {
        Run(writer, "SET end 1");
        var text = "";
        while (!text.EndsWith("\r\nend\r\n", StringComparison.Ordinal))
            text += await subscriber.ReceiveAsync(1).WaitAsync(TimeSpan.FromSeconds(60));
        return [.. text.Split("\r\n")[..^1].Chunk(9).SkipLast(1).Select(message => $"{message[6].Split(':')[1]} {message[8]}")];
    }
}
