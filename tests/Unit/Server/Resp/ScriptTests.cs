using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.State;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Tenants;
using RaftKv.Redis.Scripts;
using RaftKv.Redis.Scripts.Interpreter;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Resp;

/// <summary>Scripts between a connection and a group. The test applies the operations, and the time of requests stands still.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed partial class ScriptTests : IDisposable
{
    private const string End = "$3\r\nend\r\n", ReturnOneSha = "e0e1f9fabfc9d4800c877a703b823ac0578ff8db";

    private static readonly string Double = Eval("local v = (redis.call('GET', 'k') or 1) * 2 redis.call('SET', 'k', v) return v", "1 k");

    private readonly RespFixture _fixture = new(MemoryExecutorMode.Manual, maxTenantReplies: 256 << 10);
    private readonly RespFixture.Client _client;

    public ScriptTests()
    {
        (Executor.FeatureLevel, Executor.Time) = (FeatureLevel.Current, 1_700_000_000_000);
        _client = _fixture.Connect();
    }

    private MemoryExecutor Executor => _fixture.Executor;

    public void Dispose() => _fixture.Dispose();

    /// <summary>A long element makes a collection large, so that the group predicts the results.</summary>
    [Theory]
    [InlineData("SET k @", "APPEND k x / STRLEN k / PEXPIRE k 5000 / PTTL k / GETEX k PERSIST / TTL k / RENAME k j / GETDEL j / EXISTS k j")]
    [InlineData("SET k @", "SETBIT k 3 1 / BITFIELD k INCRBY u8 0 1 / BITOP NOT j k / BITCOUNT j / MSET a 1 b 2 / MGET a b / INCRBYFLOAT a 0.5")]
    [InlineData("HSET k a @", "HSET k b 1 / HINCRBY k b 2 / EXPIRE k 9 / HGETALL k / COPY k j / HDEL k a b / TYPE k / HSCAN j 0")]
    [InlineData("RPUSH k a @ c", "RPOPLPUSH k j / LINSERT k AFTER a b / LSET k 0 z / LREM k 0 b / LPOS k z / SORT k ALPHA / LTRIM k 1 0 / LLEN k")]
    [InlineData("SADD k a @", "SADD j a b / SINTERSTORE i j k / SMOVE k j a / SPOP k / SUNION i j k / PFADD h a / PFMERGE g h / PFCOUNT g h")]
    [InlineData("ZADD k 1 a 2 @", "ZINCRBY k 5 a / ZRANK k a / ZUNIONSTORE j 1 k / ZPOPMIN k / ZREMRANGEBYSCORE j 0 3 / ZRANGE j 0 -1 WITHSCORES")]
    [InlineData("XADD k * f @", "XADD k * f v / XGROUP CREATE k g 0 / XREADGROUP GROUP g c STREAMS k > / XAUTOCLAIM k g d 0 0 / XPENDING k g")]
    [InlineData("MSET a @ b 2", "KEYS * / SCAN 0 / DBSIZE / RPUSH new @ @ / DEL a / LRANGE new 0 -1 / GEOADD g 1 1 m / GEODIST g m m")]
    [InlineData("RPUSH k @", "MSETNX a abc b xbc / MSETNX c 1 k 2 / MSETNX d 1 / MSETNX d 2 / MGET a b c d / LCS a b / LCS a b IDX")]
    [InlineData("RPUSH k a @", "RPUSH k b / MSET wa 2 wb 1 / SORT k ALPHA STORE j / LPOP j 9 / LTRIM k 0 0 / SORT k BY w* GET w* GET #")]
    [InlineData("GEOADD k 1 1 @", "GEOADD k 1 1.1 m / GEOSEARCHSTORE j k FROMMEMBER m BYRADIUS 50 km / ZCARD j / GEORADIUSBYMEMBER k m 1 km")]
    [InlineData("MSET a @ b 2 d 3 / SADD s @", "DEL b s / KEYS * / SET c 1 / SET d 4 / RENAME a z / KEYS z* / SCAN 0 / DBSIZE / DEL c d z / KEYS *")]
    public async Task Commands_in_a_script_have_the_replies_that_they_have_alone(string setup, string commands)
    {
        foreach (var (element, hasLease) in new[] { ("e", true), ("e", false), (new string('e', 17_000), true) })
        {
            Executor.HasLease = hasLease;
            var (before, calls) = ("FLUSHDB / " + setup.Replace("@", element), commands.Replace("@", element).Split(" / "));
            await RunAsync(before);
            var expected = await RunAsync(string.Join(" / ", calls) + " / KEYS *");
            await RunAsync(before);
            var script = string.Join(", ", calls.Select(call => $"redis.call('{call.Replace(" ", "', '")}')"));
            Assert.Equal($"*{calls.Length} {expected}", await RunAsync(Eval($"return {{{script}}}") + " / KEYS *"));
        }
    }

    [Theory]
    [InlineData("PING", "SET k 5", "return redis.call('SETNX', 'k', 1)", ":0")]
    [InlineData("SET k 1", "DEL k", "return redis.call('GET', 'k')", "$-1")]
    [InlineData("SET k 1 EX 9", "EXPIRE k 20", "return redis.call('TTL', 'k')", ":20")]
    [InlineData("SET k x", "SET k 1", "return redis.call('INCR', 'k')", ":2")]
    [InlineData("SET k 1", "SET k x", "redis.call('INCR', 'k') return 1", "-ERR value is not an integer")]
    public async Task A_change_before_the_commit_makes_the_script_run_again(string setup, string change, string script, string expected)
    {
        await RunAsync(setup);
        await BeginAsync(Eval(script));
        _fixture.Connect().Send(change + "\r\n");
        Executor.TurnLast();
        Assert.StartsWith(expected, await RunAsync(""), StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_lock_that_expires_before_the_commit_is_not_renewed()
    {
        await RunAsync("SET k me PX 100");
        await BeginAsync(Eval("if redis.call('GET', 'k') == 'me' then redis.call('SET', 'k', 'me') return 1 end return 0"));
        Executor.Time += 101;
        Assert.Equal(":0 $-1", await RunAsync("GET k"));
    }

    [Fact]
    public async Task A_time_to_live_begins_at_the_commit_and_a_stream_keeps_the_id_that_the_script_has_seen()
    {
        await BeginAsync(Eval("redis.call('SET', 'k', 1, 'PX', 100) return {redis.call('PTTL', 'k'), redis.call('XADD', 's', '*', 'f', 'v')}"));
        Executor.Time += 70;
        Assert.Equal("*2 :100 1700000000000-0 :100 *1 *2 1700000000000-0 *2 f v", await RunAsync("PTTL k / XRANGE s - +"));
    }

    [Fact]
    public async Task Waiting_scripts_of_one_key_share_a_commit_and_keep_their_order()
    {
        await RunAsync($"{Double} / DEL k");
        await BeginAsync(Double);
        var others = Enumerable.Range(0, 20).Select(_ => _fixture.Connect()).ToList();
        others.ForEach(client => client.Send(Double + "\r\n"));
        var (commits, replies) = (0, new List<string>());
        Executor.Fault = operation =>
        {
            commits += operation.Place.HasPredecessor ? 0 : 1;
            return null;
        };
        foreach (var client in others)
            replies.Add(await RunAsync("", client));
        Assert.Equal(Enumerable.Range(2, 20).Select(i => $":{1 << i}").Order(), replies.Order());
        // Usually there are two. A run that the machine stalls is repeated alone.
        Assert.InRange(commits, 2, 15);
        var slow = Eval("for i = 1, 1001 do redis.call('INCR', 'k') end");
        Assert.Equal(":2 +OK :6 $-1 1007 +OK :2 +PONG :3",
            await RunAsync($"SET k 3 / {Double} / {slow} / GET k / SET k 1 / {Double} / PING / INCR k"));
    }

    [Theory]
    [InlineData("error('mine')", "mine", "1")]
    [InlineData("redis.call('LPUSH', 'k', 1) redis.call('SET', 'k', 2)", "WRONGTYPE", "1")]
    [InlineData("redis.call('FLUSHALL')", "not allowed from script", "1")]
    [InlineData("redis.call('DEL', 'lock')", "WRONGTYPE", "1")]
    [InlineData("redis.pcall('MSET', 'j', 1, 'lock', 1)", "WRONGTYPE", "$-1")]
    [InlineData("redis.pcall('MSET', 'j', 1, 'guarded', 1)", "STALETOKEN", "$-1")]
    [InlineData("redis.pcall('SET', 'guarded', 1)", "STALETOKEN", "$-1")]
    [InlineData("return redis.call('SCAN', 0, 'TYPE', 'string')", "SCAN with TYPE", "$-1")]
    [InlineData("local s = 'x' while true do s = s .. s end", "-", "$-1")]
    public async Task An_error_keeps_the_earlier_writes_and_messages_and_a_refusal_keeps_none(string rest, string error, string value)
    {
        var listener = _fixture.Connect();
        listener.Do("SUBSCRIBE", "news");
        await RunAsync("LOCK.ACQUIRE lock me 60000 / LOCK.GUARD guarded lock");
        var reply = await RunAsync(Eval($"redis.call('SET', 'k', 1) redis.call('PUBLISH', 'news', 'hi') {rest}"));
        Assert.Contains(error, reply, StringComparison.Ordinal);
        Assert.Equal(value, await RunAsync("GET k"));
        Assert.Equal((value == "1" ? "*3 message news hi " : "") + "*3 unsubscribe news :0", await RunAsync("UNSUBSCRIBE", listener));
    }

    [Theory]
    [InlineData("'RPUSH', 'k', i", "redis.call('LPOP', 'k')")]
    [InlineData("'ZADD', 'k', i, i", "redis.call('ZPOPMIN', 'k')[1]")]
    public async Task A_loop_over_a_large_collection_needs_few_requests(string add, string take)
    {
        await RunAsync(Eval($"for i = 1, 2000 do redis.call({add}) end"));
        var before = Executor.Applied;
        Assert.Equal(":2001000 :0", await RunAsync(Eval($"local sum = 0 for i = 1, 2000 do sum = sum + {take} end return sum") + " / EXISTS k"));
        Assert.InRange(Executor.Applied - before, 1, 200);
    }

    [Fact]
    public async Task Repeated_reads_of_a_shared_commit_see_the_writes_between_them()
    {
        var script = Eval("local n = redis.call('LLEN', 'to') redis.call('RPOPLPUSH', 'k', 'to') return n + redis.call('LLEN', 'to')", "1 k");
        await RunAsync("RPUSH k " + string.Join(' ', Enumerable.Range(0, 200)));
        await BeginAsync(Eval("redis.call('SET', 'first', 1)", "1 k"));
        Assert.Equal("$-1 :1 :3 :5 :7 :9 :11 :13 :15", await RunAsync(string.Join(" / ", Enumerable.Repeat(script, 8))));
    }

    [Fact]
    public async Task A_changed_expiry_date_is_a_conflict_even_if_the_remaining_time_is_the_same()
    {
        await RunAsync("SET k 1 PX 500");
        await BeginAsync(Eval("redis.call('PEXPIREAT', 'k', redis.call('PEXPIRETIME', 'k') + 10)"));
        Executor.Time += 10;
        _fixture.Connect().Send("PEXPIRE k 500\r\n");
        Executor.TurnLast();
        Assert.Equal("$-1 :1700000000520", await RunAsync("PEXPIRETIME k"));
    }

    [Theory]
    [InlineData(0)]
    [InlineData(5_000)]
    public async Task A_key_expires_at_the_date_that_its_script_has_seen(long wallLead)
    {
        Executor.WallLead = wallLead;
        var date = Executor.Time + wallLead + 100;
        await BeginAsync(Eval("redis.call('SET', 'k', 1, 'PX', 100) return redis.call('PEXPIRETIME', 'k')"));
        Executor.Time += 70;
        Assert.Equal($":{date} :{date}", await RunAsync("PEXPIRETIME k"));
    }

    [Fact]
    public async Task A_script_that_is_always_mispredicted_lets_the_others_of_its_lane_commit()
    {
        Executor.Fault = _ =>
        {
            Executor.Time += 2;
            return null;
        };
        const string Now = "redis.call('XADD', 's', '*', 'f', 'v'):match('%d+')";
        await BeginAsync(Eval($"redis.call('SET', 'brief', 1, 'PXAT', {Now} + 1) return redis.call('GET', 'brief')", "1 k"));
        Assert.Equal(":2", await RunAsync(Double, _fixture.Connect()));
        Executor.Fault = null;
        Assert.Equal("1 :1", await RunAsync("XLEN s"));
    }

    [Fact]
    public async Task A_script_lists_keys_while_many_scripts_wait()
    {
        var list = Eval("return #redis.call('KEYS', '*')");
        await RunAsync(list);
        await BeginAsync(Double);
        Assert.Equal(":2 :1 :1 :1 :1 :1 :1", await RunAsync(string.Join(" / ", Enumerable.Repeat(list, 6))));
    }

    [Theory]
    [InlineData("local c = '0' repeat local p = redis.call('SCAN', c, 'MATCH', 'k*') c = p[1] drop(p[2]) until c == '0'")]
    [InlineData("repeat local p = redis.call('SCAN', 0, 'MATCH', 'k*') drop(p[2]) until p[1] == '0'")]
    [InlineData("drop(redis.call('KEYS', '*1')) drop(redis.call('KEYS', 'k*'))")]
    public async Task A_loop_lists_and_deletes_keys(string loop)
    {
        const string Drop = "local n = 0 local function drop(keys) for _, k in ipairs(keys) do redis.call('DEL', k) n = n + 1 end end";
        await RunAsync("MSET other 1 " + string.Join(' ', Enumerable.Range(0, 200).Select(i => $"k{i} 1")));
        Assert.Equal(":200 *1 other", await RunAsync(Eval($"{Drop} {loop} return n") + " / KEYS *"));
    }

    /// <summary>Without a lease each read waits at the group. The listing makes the first run a long one.</summary>
    [Theory]
    [InlineData("a ~= b", "^2 1$")]
    [InlineData("true", "^-OOM .* .-1$")]
    public async Task A_limit_is_reported_only_after_consistent_reads(string condition, string expected)
    {
        await RunAsync("MSET a 1 b 1");
        Executor.HasLease = false;
        await BeginAsync(Eval("redis.call('DBSIZE') redis.call('INCR', 'runs') local a, b = redis.call('GET', 'a'), redis.call('GET', 'b') "
            + $"if {condition} then string.rep('x', 1e8) end return a"));
        for (var i = 0; i < 2; i++)
        {
            Executor.TurnLast();
            await Wait.UntilAsync(() => Executor.Waiting == 1);
        }

        _fixture.Connect().Send("MSET a 2 b 2\r\n");
        Executor.TurnLast();
        Assert.Matches(expected, await RunAsync("GET runs"));
    }

    /// <summary>Another client replaces the stream after the script has read the flag. No single state leads the script to an error.</summary>
    [Fact]
    public async Task A_failed_command_with_several_parts_is_reported_only_after_consistent_reads()
    {
        await RunAsync("SET flag stream / XGROUP CREATE k g 0 MKSTREAM");
        Executor.HasLease = false;
        await BeginAsync(Eval("redis.call('DBSIZE') local flag = redis.call('GET', 'flag') "
            + "if flag == 'stream' then redis.call('XREADGROUP', 'GROUP', 'g', 'c', 'STREAMS', 'k', 'k', '>', '>') end return flag"));
        for (var i = 0; i < 2; i++)
        {
            Executor.TurnLast();
            await Wait.UntilAsync(() => Executor.Waiting == 1);
        }

        _fixture.Connect().Send("MSET flag text k x\r\n");
        Executor.TurnLast();
        Assert.Equal("text", await RunAsync(""));
    }

    [Theory]
    [InlineData(OperationStatus.Unavailable, "-CLUSTERDOWN lost")]
    [InlineData(OperationStatus.OutcomeUnknown, "-TRYAGAIN lost")]
    public async Task A_limit_is_not_reported_if_the_check_of_its_reads_gets_no_answer(OperationStatus status, string expected)
    {
        Executor.Fault = _ => (status, "lost");
        Assert.Equal(expected, await RunAsync(Eval("redis.call('GET', 'a') redis.call('GET', 'b') string.rep('x', 1e8)")));
    }

    [Theory]
    [InlineData("redis.call('GET', 'a') redis.call('SET', 'b', 1)", "-OOM")]
    [InlineData("redis.call('GET', 'a') local b = redis.call('INCR', 'b')", "-CLUSTERDOWN")]
    [InlineData("redis.call('SUNION', 'a', 'b')", "-CLUSTERDOWN")]
    public async Task A_single_read_before_a_limit_is_checked_only_if_the_script_has_seen_another_key(string calls, string expected)
    {
        Executor.Fault = static _ => (OperationStatus.Unavailable, "lost");
        Assert.StartsWith(expected, await RunAsync(Eval($"{calls} string.rep('x', 1e8)")), StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_limit_is_reported_if_the_node_refuses_to_check_so_many_reads()
    {
        Executor.Fault = static _ => (OperationStatus.Unavailable, "too many requests");
        var script = Eval("for i = 1, 600 do redis.call('GET', string.rep('k', 500) .. i) end string.rep('x', 1e8)");
        Assert.StartsWith("-OOM", await RunAsync(script), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("k", "*-1")]
    [InlineData("other", "-OOM")]
    public async Task A_transaction_reports_a_changed_watched_key_and_not_the_limit_of_its_script(string changed, string expected) =>
        Assert.StartsWith($"+OK +OK +OK +QUEUED {expected}",
            await RunAsync($"WATCH k / SET {changed} 1 / MULTI / {Eval("string.rep('x', 1e8)")} / EXEC"), StringComparison.Ordinal);

    [Theory]
    [InlineData("'k', 'absent'")]
    [InlineData("'absent', 'k'")]
    public async Task A_script_catches_the_error_of_a_command_with_several_parts_and_no_part_takes_effect(string streams)
    {
        await RunAsync("XADD k 1-1 f v / XGROUP CREATE k g 0");
        var script = Eval($"redis.call('INCR', 'n') local r = redis.pcall('XREADGROUP', 'GROUP', 'g', 'c', 'STREAMS', {streams}, '>', '>') "
            + "return r.err:sub(1, 28)");
        Assert.Equal("NOGROUP No such key 'absent' 1 *0", await RunAsync($"{script} / GET n / XPENDING k g - + 9"));
    }

    [Fact]
    public async Task A_command_runs_with_all_its_parts_if_the_failed_one_succeeds_in_a_later_run()
    {
        await RunAsync("XADD k 1-1 f v / XADD j 1-1 f v / XGROUP CREATE k g 0");
        await BeginAsync(Eval("return #redis.call('XREADGROUP', 'GROUP', 'g', 'c', 'STREAMS', 'k', 'j', '>', '>')"));
        var commits = 0;
        // The group appears between the failed run and its commit.
        Executor.Fault = operation =>
        {
            if (operation is ScriptBatch && commits++ == 0)
            {
                _fixture.Connect().Send("XGROUP CREATE j g 0\r\n");
                Executor.TurnLast();
            }

            return null;
        };
        Assert.Equal(":2", await RunAsync(""));
    }

    /// <summary>The check of reads in two databases is a transaction, which counts as a write.</summary>
    [Fact]
    public async Task A_stopped_script_has_a_known_outcome_even_if_the_check_of_its_reads_has_none()
    {
        await RunAsync("SELECT 1 / SET b 1 / SELECT 0");
        Executor.Fault = static operation => operation.Kind == OperationKind.Write ? (OperationStatus.OutcomeUnknown, "lost") : null;
        var reply = await RunAsync(Eval("redis.call('GET', 'a') redis.call('SELECT', 1) redis.call('GET', 'b') string.rep('x', 1e8)"));
        Assert.StartsWith("-TRYAGAIN", reply, StringComparison.Ordinal);
    }

    /// <summary>The listing makes the run a long one, and waits at the group.</summary>
    [Fact]
    public async Task A_killed_script_does_not_run_again_if_its_reads_have_changed()
    {
        await BeginAsync(Eval("redis.call('GET', 'a') redis.call('DBSIZE') return redis.call('INCR', 'runs')"));
        _fixture.Connect().Send("SCRIPT KILL\r\nSET a 1\r\n");
        await Wait.UntilAsync(() => Executor.Waiting == 2);
        Executor.TurnLast();
        Assert.Matches("^-ERR Script killed .* :0$", await RunAsync("EXISTS runs"));
    }

    [Fact]
    public async Task The_time_of_a_short_run_counts_against_the_quota()
    {
        var token = await TurnAsync(_fixture.CreateTenantAsync("orders", new TenantSettings { MaxOperationsPerSecond = 50 }));
        var replies = await RunAsync($"AUTH orders {token}");
        for (var i = 0; i < 40; i++)
            replies += await RunAsync(Eval("local n = 0 for i = 1, 500000 do n = n + i end"));
        Assert.Contains("-QUOTA", replies, StringComparison.Ordinal);
    }

    [Fact]
    public async Task No_script_of_a_vanished_client_runs_behind_a_dropped_one()
    {
        var script = Eval("redis.call('SET', ARGV[1], 1) return string.rep('x', ARGV[2])", "1 k");
        await RunAsync($"{script} warm 0 / SETRANGE large 200000 x");
        // This unread reply takes the tenant's memory.
        _fixture.Connect().Write("GET large\r\n"u8);
        await TurnUntilAsync(() => _fixture.Server.Context.Memory.Replies.Used > 0 && Executor.Waiting == 0);
        await BeginAsync(Double);
        var gone = _fixture.Connect();
        gone.Send($"{script} first 200000\r\n");
        _fixture.Connect().Send(Double + "\r\n");
        gone.Send($"{script} second 0\r\n");
        gone.Reset();
        await TurnUntilAsync(() => gone.IsClosed);
        Assert.Equal(":2 :0", await RunAsync("EXISTS first second"));
    }

    [Fact]
    public async Task A_script_keeps_its_dates_while_the_log_time_catches_up()
    {
        (Executor.WallLead, Executor.HasLease) = (5_000, false);
        await BeginAsync(Eval("redis.call('DBSIZE') return redis.call('XADD', 's', '*', 'f', 'v')"));
        Executor.WallLead -= 2;
        Assert.Equal("1700000005000-0 *1 *2 1700000005000-0 *2 f v", await RunAsync("XRANGE s - +"));
    }

    [Fact]
    public async Task Messages_have_memory_until_they_are_published()
    {
        var script = Eval("redis.call('PUBLISH', 'news', string.rep('x', 100000)) return redis.call('INCR', 'k')");
        await BeginAsync(script);
        Assert.InRange(_fixture.Server.Context.Memory.Replies.Used, 100_000, 300_000);
        Assert.Equal(":1 :2 :3 :4 :5 :6 :7", await RunAsync(string.Join(" / ", Enumerable.Repeat(script, 6))));
        await TurnUntilAsync(() => _fixture.Server.Context.Memory.Replies.Used == 0);
    }

    [Fact]
    public async Task A_transaction_with_too_many_new_scripts_has_no_effect()
    {
        var functions = string.Concat(Enumerable.Repeat("a = function() end ", 200));
        await RunAsync("SET k 1");
        var scripts = string.Join(" / ", Enumerable.Range(0, 250).Select(i => Eval($"local a = {i} {functions}")));
        Assert.Matches("-EXECABORT the new scripts .* 1$", await RunAsync($"MULTI / INCR k / {scripts} / EXEC / GET k"));
    }

    [Fact]
    public async Task A_long_source_is_compiled_while_its_connection_pauses()
    {
        var padding = new string(' ', 9000);
        await RunAsync(Double);
        var session = _fixture.Server.Clients.Single().Session;
        var pause = session.PauseTask;
        Assert.Matches("^:4 -ERR Error compiling .* :8$", await RunAsync($"{Double} / {Eval("(" + padding)} / {Double}"));
        Assert.NotSame(pause, session.PauseTask);
    }

    [Theory]
    [InlineData("EVAL @ 0", ":1")]
    [InlineData("SCRIPT LOAD @", "[0-9a-f]{40}")]
    public async Task The_sources_of_a_transaction_are_compiled_while_its_connection_pauses(string command, string reply)
    {
        await RunAsync(Double);
        var session = _fixture.Server.Clients.Single().Session;
        var pause = session.PauseTask;
        Assert.Matches($"3 :3 {reply} -ERR Error compiling", await RunAsync($"MULTI / INCR k / {With("return 1")} / {With("(")} / EXEC"));
        Assert.NotSame(pause, session.PauseTask);
        Assert.Matches($"1 {reply} :7 .OK$", await RunAsync($"MULTI / {With("return 1".PadRight(9000))} / EXEC / {Eval("return 7")} / SCRIPT FLUSH"));
        await TurnUntilAsync(() => _fixture.Server.Context.Memory.Used == 0);

        string With(string source) => command.Replace("@", $"'{source,5000}'");
    }

    [Fact]
    public void A_script_that_is_too_large_for_the_cache_keeps_its_source_and_displaces_no_other()
    {
        _fixture.InputLimit = 16 << 20;
        var cache = new ScriptCache(_fixture.Server.Context.Memory);
        var source = Encoding.ASCII.GetBytes(string.Concat(Enumerable.Repeat("a = function() end ", 11_000)));
        var script = new CompiledScript(source, LuaCompiler.Compile(Encoding.ASCII.GetString(source), new StoppedClock(), out _)!, default);
        cache.Add("t:1", new("0", null, [1]));
        cache.Add("t:1", script, source);
        Assert.NotNull(cache.Find("t:1", "0"));
        Assert.Equal(source, cache.Find("t:1", script.Sha)!.Source);
    }

    [Fact]
    public async Task A_date_from_TIME_is_right_on_a_node_with_a_wrong_clock()
    {
        Executor.WallLead = 3_600_000;
        Assert.Equal("+OK :1 :100", await RunAsync($"SET k 1 / {Eval("return redis.call('EXPIREAT', 'k', redis.call('TIME')[1] + 100)")} / TTL k"));
    }

    [Fact]
    public async Task A_slow_pipeline_of_short_scripts_lets_another_connection_pass()
    {
        Executor.CallerClock = new StoppedClock();
        const string Script = "local n = redis.call('HLEN', ARGV[1]) return redis.call('INCR', 'k')";
        var keys = Enumerable.Range(0, 12).ToList();
        await RunAsync(string.Join(" / ", keys.Select(i => $"HSET h{i} f {new string('e', 17_000)}")));
        await BeginAsync(Eval(Script, "1 k none"));
        var state = ScriptClient.Of(_fixture.Server.Clients.Single().Session);
        _client.Send(string.Concat(keys.Select(i => Eval(Script.Replace("'HLEN', ARGV[1]", "'HSET', ARGV[1], 1, 1"), $"1 k h{i}") + "\r\n")));
        await Wait.UntilAsync(() => state.Jobs == 13);
        var other = _fixture.Connect();
        other.Send(Eval(Script, "1 k none") + "\r\n");
        await Wait.UntilAsync(() => state.Lane!.Jobs.Count == 14);
        Executor.Fault = _ =>
        {
            Executor.SkippedTime += 60_000_000;
            return null;
        };
        var reply = await RunAsync("", other);
        Assert.Matches("^:[0-9]+$", reply);
        Assert.NotEqual(":14", reply);
        await RunAsync("");
    }

    [Fact]
    public async Task Connections_take_turns_with_their_long_scripts()
    {
        Executor.CallerClock = new StoppedClock();
        var slow = Eval("for i = 1, 1001 do redis.call('PING') end return redis.call('INCR', 'k')");
        await RunAsync(slow);
        var session = _fixture.Server.Clients.Single().Session;
        var lanes = ScriptService.Of(session).Lanes;
        await BeginAsync(Eval("redis.call('SET', 'k', 0)"));
        var state = ScriptClient.Of(session);
        _client.Send($"{slow}\r\n{slow}\r\n{slow}\r\n");
        await Wait.UntilAsync(() => state.Jobs == 4);
        Executor.TurnLast();
        await Wait.UntilAsync(() => Executor.Waiting == 1);
        var other = _fixture.Connect();
        other.Send(slow + "\r\n");
        await Wait.UntilAsync(() => lanes.Peek(state.Lane!, state.Jobs) is not null);
        Assert.Equal(":2", await RunAsync("", other));
        Assert.EndsWith(":1 :3 :4", await RunAsync(""), StringComparison.Ordinal);
    }

    [Fact]
    public async Task Invalid_scripts_count_towards_the_limit_of_a_transaction()
    {
        var scripts = string.Join(" / ", Enumerable.Repeat(Eval(")".PadRight(4000)), 50));
        Assert.Contains("-EXECABORT the new scripts", await RunAsync($"MULTI / {scripts} / EXEC"), StringComparison.Ordinal);
    }

    [Fact]
    public async Task An_unknown_outcome_is_reported_and_not_repeated()
    {
        var commits = 0;
        Executor.Fault = operation => operation.Kind == OperationKind.Write && ++commits > 0 ? (OperationStatus.OutcomeUnknown, "lost") : null;
        Assert.StartsWith("-UNKNOWN", await RunAsync(Double), StringComparison.Ordinal);
        Assert.Equal(1, commits);
    }

    [Fact]
    public async Task An_unknown_outcome_of_a_shared_commit_is_reported()
    {
        await BeginAsync(Double);
        var (other, commits) = (_fixture.Connect(), 0);
        other.Send($"{Double}\r\n{Double}\r\n");
        Executor.Fault = operation => operation.Kind == OperationKind.Write && ++commits == 2 ? (OperationStatus.OutcomeUnknown, "lost") : null;
        Assert.StartsWith("-UNKNOWN", await RunAsync("", other), StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_transaction_that_waits_behind_another_script_checks_its_watched_keys()
    {
        var (other, watcher) = (_fixture.Connect(), _fixture.Connect());
        await RunAsync("WATCH w / SET w 1", watcher);
        await BeginAsync(Double);
        other.Send(Double + "\r\n");
        Assert.Equal("+OK +QUEUED *-1", await RunAsync($"MULTI / {Double} / EXEC", watcher));
        Assert.Equal(":4 4", await RunAsync("GET k", other));
    }

    [Fact]
    public async Task A_script_that_arrives_during_another_one_gets_its_whole_time_to_live()
    {
        var script = Eval("redis.call('SET', 'j', 1, 'PX', 100) return redis.call('PEXPIRETIME', 'j')", "1 k");
        await RunAsync($"{Double} / {script} / DEL j");
        // Without a lease, the first script waits for its read.
        Executor.HasLease = false;
        await BeginAsync(Double);
        Executor.Time += 70;
        Assert.Equal($":{Executor.Time + 100} :100", await RunAsync($"{script} / PTTL j", _fixture.Connect()));
    }

    [Fact]
    public async Task A_long_run_gets_only_the_memory_that_the_node_has_free()
    {
        var script = Eval("redis.call('INCR', 'k') return #string.rep('x', 5e6)");
        _fixture.Server.Context.Memory.AttachTo(new(static () => 8 << 20, shards: 1));
        Assert.Matches("^-OOM Script needs more memory .* :0$", await RunAsync($"{script} / EXISTS k"));
    }

    [Fact]
    public async Task A_transaction_runs_scripts_between_its_commands_unless_a_watched_key_has_changed()
    {
        Assert.EndsWith("*5 +OK :6 +PONG -NOSCRIPT No matching script. Please use EVAL. :7",
            await RunAsync($"WATCH w / MULTI / SET k 3 / {Double} / PING / EVALSHA {ReturnOneSha} 0 / INCR k / EXEC"), StringComparison.Ordinal);
        Assert.EndsWith("*-1 7", await RunAsync($"WATCH w / SET w 1 / MULTI / {Double} / EXEC / GET k"), StringComparison.Ordinal);
        Assert.Matches("-EXECABORT .* 7$", await RunAsync($"MULTI / {Double} / LOCK.WITH lock 1 SET j 1 / EXEC / GET k"));
    }

    [Fact]
    public async Task Long_replies_wait_for_memory_and_each_script_takes_effect_once()
    {
        var script = Eval("return {redis.call('INCR', 'k'), string.rep('x', 200000)}");
        var replies = await RunAsync(string.Join(" / ", Enumerable.Repeat(script, 8)) + " / GET k / SCRIPT FLUSH");
        Assert.Equal(string.Concat(Enumerable.Range(1, 8).Select(i => $"*2 :{i}  ")) + "8 +OK", replies.Replace("x", ""));
        await TurnUntilAsync(() => _fixture.Server.Context.Memory.Used == 0);
    }

    [Fact]
    public async Task Roles_and_quotas_hold_inside_scripts_and_tenants_share_no_scripts()
    {
        var token = await TurnAsync(_fixture.CreateTenantAsync("orders", new TenantSettings { MaxKeys = 1, MaxOperationsPerSecond = 5_000 }));
        var reader = await TurnAsync(_fixture.Tenants.Parts.Tokens.CreateTokenAsync("r", TokenRole.ReadOnly, "orders", null, default));
        Assert.Equal(":1 +OK *1 :0", await RunAsync($"{Eval("return 1")} / AUTH orders {reader} / SCRIPT EXISTS {ReturnOneSha}"));
        Assert.StartsWith("-NOPERM", await RunAsync(Double), StringComparison.Ordinal);
        Assert.StartsWith("+OK -ERR Write commands", await RunAsync($"AUTH orders {token} / EVAL_RO{Double[4..]}"), StringComparison.Ordinal);
        Assert.Matches("^:2 :4 -QUOTA .* :8$", await RunAsync($"{Double} / {Double} / {Eval("redis.call('SET', 'j', 1)")} / {Double}"));
        await RunAsync(Eval("for i = 1, 6000 do redis.call('PING') end"));
        Assert.StartsWith("-QUOTA", await RunAsync(Double), StringComparison.Ordinal);
    }

    [Fact]
    public void The_tenant_with_the_most_scripts_loses_its_oldest_ones()
    {
        var (memory, source) = (_fixture.Server.Context.Memory, new byte[100_000]);
        _fixture.InputLimit = 16 << 20;
        var cache = new ScriptCache(memory);
        cache.Add("quiet:1", new("0", null, source));
        for (var i = 0; i < 100; i++)
            cache.Add("busy:2", new($"{i}", null, source));
        Assert.InRange(memory.Used, 3 << 20, 4 << 20);
        Assert.Null(cache.Find("busy:2", "0"));
        Assert.NotNull(cache.Find("busy:2", "99"));
        Assert.NotNull(cache.Find("quiet:1", "0"));
    }

    [Theory]
    [InlineData(true, 4, "need feature level 5")]
    [InlineData(false, 5, "turned off")]
    public void Scripts_need_their_feature_level_and_can_be_turned_off(bool allowsScripts, int level, string error)
    {
        using var fixture = new RespFixture(schedule: static item => item.Execute(), allowsScripts: allowsScripts);
        fixture.Executor.FeatureLevel = level;
        foreach (var commands in new[] { "EVAL return 0", "SCRIPT LOAD return", "MULTI\r\nEVAL return 0" })
            Assert.Contains(error, fixture.Connect().Send(commands + "\r\n"), StringComparison.Ordinal);
    }

    private static string Eval(string script, string keys = "0") => $"EVAL \"{script}\" {keys}";

    /// <summary>Runs a script until its commit waits at the group.</summary>
    private Task BeginAsync(string command)
    {
        _client.Send(command + "\r\n");
        return Wait.UntilAsync(() => Executor.Waiting == 1);
    }

    private Task TurnUntilAsync(Func<bool> isDone) => Wait.UntilAsync(() =>
    {
        Executor.Turn();
        return isDone();
    });

    private async Task<T> TurnAsync<T>(Task<T> task)
    {
        await TurnUntilAsync(() => task.IsCompleted);
        return await task;
    }

    /// <summary>Sends a pipeline, and returns all outstanding replies without the lengths of their strings.</summary>
    private async Task<string> RunAsync(string commands, RespFixture.Client? client = null)
    {
        client ??= _client;
        var replies = client.Send(commands.Replace(" / ", "\r\n") + "\r\nECHO end\r\n");
        await TurnUntilAsync(() => (replies += client.Received()).EndsWith(End, StringComparison.Ordinal) || client.IsClosed);
        Assert.False(client.IsClosed);
        return string.Join(' ', replies[..^End.Length].Split("\r\n").Where(line => line is "$-1" or [not '$', ..]));
    }

    private sealed class StoppedClock : ClientClock
    {
        public override long GetTimestamp() => 0;

        public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period) =>
            base.CreateTimer(callback, state, Timeout.InfiniteTimeSpan, period);
    }
}
