using RaftKv.Consensus.Placement;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;
using RaftKv.Redis.Execution;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Hosting;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Resp;

/// <summary>A split causes no error of its own. The keys @a and @c lie in the first half of a split partition, and @b in the second.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class RespSplitTests
{
    private static readonly string[] Keys = [.. Enumerable.Range(0, 60).Select(i => $"k{i:d2}")];
    private static readonly string Fill = "MSET " + string.Join(' ', Keys.Select(key => key + " v"));

    [Theory]
    [InlineData("SET @c 0", "MSET @a 1 @b 2 / MGET @a @b / EXISTS @a @b / DEL @a @b / DBSIZE", "+OK *2 1 2 :2 :2 :1")]
    [InlineData("SET @a 1", "RENAME @a @b / APPEND @b 2 / MGET @a @b", "+OK :2 *2 $-1 12")]
    [InlineData("SET @a 1", "RENAME @a @c / APPEND @c 2 / MGET @a @c", "+OK :2 *2 $-1 12")]
    [InlineData("HSET @a f v", "COPY @a @b / RENAMENX @a @b / HGET @b f", ":1 :0 v")]
    [InlineData("MSET @a 1 @b 1 @c 1", "DEL @a @b @c @b / INCR @b / MGET @a @b", ":3 :1 *2 $-1 1")]
    [InlineData("MSET @a 1 @b 1 @c 1", "MULTI / DEL @a @b @c / INCR @b / EXEC", "+OK +QUEUED +QUEUED *2 :3 :1")]
    [InlineData("SET @a 1", "COPY @a @b / SET @c 3 / INCR @a / RENAME @b @c / MGET @a @b @c", ":1 +OK :2 +OK *3 2 $-1 1")]
    [InlineData("SET @a 1", "RENAME @a @b / MULTI / INCR @b / EXEC / COPY @b @a / FLUSHDB / DBSIZE", "+OK +OK +QUEUED *1 :2 :1 +OK :0")]
    [InlineData("SET @b 1", "DBSIZE / KEYS * / GET @b / DEL @b", ":1 *1 @b 1 :1")]
    [InlineData("SET @a 1", "MOVE @a 1 / DBSIZE / SELECT 1 / GET @a", ":1 :0 +OK 1")]
    [InlineData("SET @a 1", "WATCH @a @b / MULTI / INCR @b / DEL @a @b / EXEC", "+OK +OK +QUEUED +QUEUED *2 :1 :2")]
    [InlineData("SET @a 1", "WATCH @a @b / SET @a 2 / MULTI / INCR @b / EXEC", "+OK +OK +OK +QUEUED *-1")]
    [InlineData("SET @a 1", "EVAL \"return redis.call('INCRBY', KEYS[2], redis.call('INCR', KEYS[1]))\" 2 @a @b / MGET @a @b", ":2 *2 2 2")]
    [InlineData("SET @a 1", "BITOP OR @b @a / GET @b", ":1 1")]
    [InlineData("RPUSH @a 2 1", "SORT @a STORE @b / LRANGE @b 0 -1", ":2 *2 1 2")]
    [InlineData("RPUSH @a @b / SET @b x", "SORT @a BY nosort GET *", "*1 x")]
    [InlineData("SADD @a 1", "SUNIONSTORE @c @a / SADD @c 2 / SCARD @c", ":1 :1 :2")]
    [InlineData("RPUSH @c x", "BLPOP @a @c 0", "*2 @c x")]
    [InlineData("XADD @b 1-1 f v", "XREAD BLOCK 0 STREAMS @a @b 0 0", "*1 *2 @b *1 *2 1-1 *2 f v")]
    [InlineData("SET @b 1", "RANDOMKEY / KEYS * / FLUSHDB / RANDOMKEY", "@b *1 @b +OK $-1")]
    [InlineData("LOCK.GUARD {@a}/ {@a}", "DBSIZE / LOCK.UNGUARD {@a}/ / FLUSHALL", ":0 :1 +OK")]
    public Task A_split_before_any_step_does_not_change_the_replies(string setup, string commands, string expected) =>
        SplitBeforeEachStepAsync(1, 0, setup, commands, replies => Assert.Equal(Name(expected), replies));

    [Theory]
    [InlineData("SINTER @a @b", "-" + Replies.KeysApart)]
    [InlineData("BLPOP @a @b 0", "-" + Replies.KeysApart)]
    [InlineData("LOCK.WITH @a 1 RENAME @a @b", "-" + Replies.ApartWithLock)]
    [InlineData("MULTI / RENAME @a @b / EXEC", "+OK +QUEUED -" + Replies.NotTogether)]
    [InlineData("MULTI / FLUSHDB / EXEC", "+OK +QUEUED -" + Replies.NotTogetherInExec)]
    public async Task A_command_that_meets_a_split_gets_the_refusal_of_a_tenant_with_several_partitions(string commands, string expected)
    {
        using var tenant = await SplittingTenant.CreateAsync();
        var client = await tenant.ConnectAsync();
        tenant.BeforeStep = () =>
        {
            tenant.BeforeStep = null;
            tenant.Split();
        };
        Assert.Equal(expected, await RunAsync(client, commands));
        Assert.Equal(expected, await RunAsync(client, commands));
    }

    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    public Task Commands_without_keys_see_each_key_once(int index) => SplitBeforeEachStepAsync(2, index,
        Fill + " / LEASE.GRANT lease 600000", "KEYS k* / LEASE.LIST / INFO keyspace / DBSIZE / FLUSHALL / KEYS k*", replies =>
        {
            Assert.Equal(Keys, replies.Split(' ').Where(word => word[0] == 'k').Order(StringComparer.Ordinal));
            // The lease counts as a key.
            Assert.Matches(@" \*1 \*3 lease :\d+ :600000 # Keyspace db0:keys=61,\S+ :61 \+OK \*0$", replies);
        });

    [Fact]
    public async Task A_flush_holds_its_lock_and_has_no_definitions_until_the_last_partition_is_empty_whichever_is_split()
    {
        for (var round = 0; round < 24; round++)
        {
            using var tenant = await SplittingTenant.CreateAsync(partitions: 2);
            var (client, other, step, seen) = (await tenant.ConnectAsync(), await tenant.ConnectAsync(), 0, new HashSet<string>());
            await RunAsync(client, Fill + " ~indexes/a v ~indexes/b v");
            tenant.BeforeStep = OnStep;
            Assert.Equal("+OK :0", await RunAsync(client, "FLUSHDB / DBSIZE"));
            Assert.Equal([":1\r\n:0\r\n:0\r\n"], seen);

            void OnStep()
            {
                tenant.BeforeStep = null;
                if (CommandEnvelope.Kind(tenant.Step.Command.Span) == CommandKind.Clear)
                    seen.Add(other.Send("EXISTS ~flush\r\nEXISTS ~indexes/a\r\nEXISTS ~indexes/b\r\n"));
                if (step++ == round / 2)
                    tenant.Split(round % 2);
                tenant.BeforeStep = OnStep;
            }
        }
    }

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public async Task A_guarded_set_refuses_each_command_on_its_keys_but_a_flush(int partitions)
    {
        using var tenant = await SplittingTenant.CreateAsync(partitions);
        var client = await tenant.ConnectAsync();
        await RunAsync(client, "MSET p/{a} 1 other{a} 2");
        await tenant.Open().Records("p/", Indexes.PersonJson.Default.Person).GuardAsync();
        string[] commands =
        [
            "SET p/{a} 2", "DEL other{a} p/{a}", "EXPIRE p/{a} 10", "RENAME p/{a} x{a}", "COPY other{a} p/x{a}", "HSET p/h f v", "MSET other 1 p/b 1",
            "EVAL \"return redis.call('INCR', KEYS[1])\" 1 p/{a}",
        ];
        foreach (var command in commands)
            Assert.Matches("^-ERR .*guarded record set 'p/'", await RunAsync(client, command));
        Assert.Equal("*2 1 2 :2 +OK :0", await RunAsync(client, "MGET p/{a} other{a} / DBSIZE / FLUSHDB / DBSIZE"));
        Assert.StartsWith("-ERR", await RunAsync(client, commands[0]), StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_flush_goes_on_without_its_lock()
    {
        using var tenant = await SplittingTenant.CreateAsync(partitions: 2);
        Assert.Equal("+OK +OK :0", await RunAsync(await tenant.ConnectAsync(), Fill + " ~flush mine / FLUSHDB / DBSIZE"));
    }

    /// <summary>Steps 1 to 7 check, lock and empty the two partitions.</summary>
    [Theory]
    [InlineData(0)]
    [InlineData(9)]
    [InlineData(10)]
    [InlineData(11)]
    public async Task A_flush_ends_the_indexes_that_have_appeared_meanwhile(int splitStep)
    {
        using var tenant = await SplittingTenant.CreateAsync(partitions: 2);
        var (client, builder, step) = (await tenant.ConnectAsync(), await tenant.ConnectAsync(), 0);
        await RunAsync(client, Fill);
        tenant.BeforeStep = OnStep;
        Assert.Equal("+OK *1 record", await RunAsync(client, "FLUSHDB / KEYS *"));

        void OnStep()
        {
            tenant.BeforeStep = null;
            if (++step == 8)
                builder.Send($"MSET record v {string.Join(' ', Keys.Select(key => $"~indexes/{key} v"))}\r\n");
            else if (step == splitStep)
                tenant.Split();
            tenant.BeforeStep = OnStep;
        }
    }

    [Theory]
    [InlineData("DEL @a {@b}/x")]
    [InlineData("MULTI / DEL @a {@b}/x / EXEC")]
    public Task A_delete_that_one_half_refuses_removes_nothing(string commands) => SplitBeforeEachStepAsync(1, 0,
        "SET @a kept / LOCK.GUARD {@b}/ {@b}", commands + " / GET @a", replies => Assert.Matches("-STALETOKEN The key is guarded.* kept$", replies));

    [Fact]
    public async Task A_delete_in_one_partition_needs_no_space()
    {
        using var tenant = await SplittingTenant.CreateAsync();
        var client = await tenant.ConnectAsync();
        var needsNoSpace = false;
        tenant.BeforeStep = () => needsNoSpace = CommandTable.NeedsNoSpace(tenant.Step.Command.Span);
        Assert.Equal(":0", await RunAsync(client, "DEL @a @b"));
        Assert.True(needsNoSpace);
    }

    [Fact]
    public Task An_exec_deletes_as_many_keys_as_in_the_default_tenant() => SplitBeforeEachStepAsync(1, 0, "MSET @a 1 @b 1",
        "MULTI / " + string.Concat(Enumerable.Repeat("DEL" + string.Concat(Enumerable.Repeat(" @a @b", 2_500)) + " / ", 24)) + "EXEC",
        replies => Assert.Contains("*24 :2 :0", replies, StringComparison.Ordinal));

    [Theory]
    [InlineData("RENAME k00 a / COPY k01 b / RENAMENX k02 c / SET d 1", 4)]
    [InlineData("DBSIZE / SCAN 0 / RANDOMKEY / KEYS k* / LEASE.LIST / GET k00", 6)]
    public async Task Commands_are_sent_together_although_a_split_could_meet_them(string commands, int count)
    {
        using var tenant = await SplittingTenant.CreateAsync();
        var client = await tenant.ConnectAsync();
        await RunAsync(client, Fill);
        var together = 0;
        tenant.BeforeStep = () =>
        {
            tenant.BeforeStep = null;
            for (var step = tenant.Step; step is not null; step = step.Following)
                together++;
        };
        await RunAsync(client, commands);
        Assert.Equal(count, together);
    }

    [Fact]
    public async Task A_waiting_client_does_not_take_the_drop_of_its_tenant_for_a_split()
    {
        using var tenant = await SplittingTenant.CreateAsync();
        var other = await tenant.ConnectAsync();
        var waiting = RunAsync(await tenant.ConnectAsync(), "BLMOVE @a @b LEFT LEFT 0");
        await Wait.UntilAsync(async () => (await RunAsync(other, "INFO clients")).Contains("blocked_clients:1", StringComparison.Ordinal));
        await tenant.DropAsync();
        Assert.Matches("^-ERR .*tenant", await waiting);
    }

    [Fact]
    public async Task A_scan_returns_each_key_once_although_partitions_are_split_between_its_pages()
    {
        using var tenant = await SplittingTenant.CreateAsync();
        var client = await tenant.ConnectAsync();
        await RunAsync(client, Fill);
        var splits = new Queue<int>([0, 0, 2, 0, 3, 1, 0]);
        var found = new List<string>();
        var cursor = "0";
        do
        {
            var page = (await RunAsync(client, $"SCAN {cursor} COUNT 3")).Split(' ');
            Assert.Equal("*2", page[0]);
            cursor = page[1];
            found.AddRange(page[3..]);
            if (splits.TryDequeue(out var index))
                tenant.Split(index);
        }
        while (cursor != "0");
        Assert.Equal(Keys, found.Order(StringComparer.Ordinal));
    }

    [Theory]
    [InlineData("BLPOP @a @b 0", "RPUSH @b x", "*2 @b x")]
    [InlineData("XREAD BLOCK 0 STREAMS @a @b $ $", "XADD @b 1-1 f v", "*1 *2 @b *1 *2 1-1 *2 f v")]
    [InlineData("BLMOVE @a @b LEFT LEFT 0", "RPUSH @a x", "-" + Replies.KeysApart)]
    public async Task A_client_goes_on_waiting_for_keys_that_a_split_separates(string wait, string write, string expected)
    {
        using var tenant = await SplittingTenant.CreateAsync();
        var writer = await tenant.ConnectAsync();
        var waiting = RunAsync(await tenant.ConnectAsync(), wait);
        await Wait.UntilAsync(async () => (await RunAsync(writer, "INFO clients")).Contains("blocked_clients:1", StringComparison.Ordinal));
        tenant.Split();
        await RunAsync(writer, write);
        Assert.Equal(Name(expected), await waiting);
    }

    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    public async Task A_subscription_that_meets_a_split_gets_all_later_events(int index)
    {
        using var tenant = await SplittingTenant.CreateAsync(2);
        var writer = await tenant.ConnectAsync();
        var subscriber = await tenant.ConnectAsync();
        await RunAsync(subscriber, "HELLO 3");
        var steps = 0;
        tenant.BeforeStep = () =>
        {
            if (++steps == 2)
                tenant.Split(index);
        };
        Assert.Equal(">3 subscribe __keyevent@0__:set :1", await RunAsync(subscriber, "SUBSCRIBE __keyevent@0__:set"));
        Assert.Equal("+OK", await RunAsync(writer, Fill));
        var events = "";
        while (!Array.TrueForAll(Keys, events.Contains))
            events += await subscriber.ReceiveAsync(1).WaitAsync(TimeSpan.FromSeconds(30));
    }

    private static async Task SplitBeforeEachStepAsync(int partitions, int index, string setup, string commands, Action<string> check)
    {
        for (var step = 1; ; step++)
        {
            using var tenant = await SplittingTenant.CreateAsync(partitions);
            var client = await tenant.ConnectAsync();
            await RunAsync(client, setup);
            var left = step;
            tenant.BeforeStep = () =>
            {
                if (--left == 0)
                    tenant.Split(index);
            };
            check(await RunAsync(client, commands));
            if (left > 0)
                return;
        }
    }

    private static Task<string> RunAsync(RespFixture.Client client, string commands) => SplittingTenant.RunAsync(client, Name(commands));

    private static string Name(string text) => text.Replace("@a", InHalf(0)[0], StringComparison.Ordinal)
        .Replace("@b", InHalf(1)[0], StringComparison.Ordinal).Replace("@c", InHalf(0)[1], StringComparison.Ordinal);

    private static string[] InHalf(int half) =>
        Array.FindAll(Keys, key => KeyPartitioner.PartOf(KeyPartitioner.HashOf(System.Text.Encoding.ASCII.GetBytes(key)), 1) == half);
}
