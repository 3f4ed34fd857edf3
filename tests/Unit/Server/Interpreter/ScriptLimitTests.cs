using RaftKv.Redis.Scripts.Interpreter;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Interpreter;

public sealed class ScriptLimitTests
{
    [Theory]
    [InlineData("while true do end")]
    [InlineData("while true do pcall(function() while true do end end) end")]
    [InlineData("xpcall(error, function() while true do end end)")]
    [InlineData("while true do redis.pcall('ping') end")]
    [InlineData("return pcall(string.find, ('a'):rep(30000), ('a*'):rep(12) .. 'b')")]
    [InlineData("return ('a'):rep(3000):gsub('.-.-.-.-b', '')")]
    [InlineData("return ('('):rep(300000):match('%b()')")]
    [InlineData("table.sort({1, 2}, function() while true do end end)")]
    [InlineData("local o = setmetatable({}, {__lt = pcall, __call = function() while true do end end}) while true do local _ = o < o end")]
    [InlineData("return 'a' .. setmetatable({}, {__concat = function() while true do end end})")]
    [InlineData("loadstring('while true do end')()")]
    public Task Endless_work_ends_at_the_time_limit(string source) =>
        AssertLimitAsync(new() { Tick = TimeSpan.FromMicroseconds(300) }, source, "-ERR Script exceeded its time limit of 100 ms");

    [Theory]
    [InlineData("local s = 'x' while true do s = s .. s end")]
    [InlineData("local a = ('x'):rep(1e6) return loadstring('local a = ... return a' .. ('..a'):rep(150))(a)")]
    [InlineData("return pcall(string.rep, 'abc', 1e15)")]
    [InlineData("local t = {} for i = 1, 1e9 do t[i] = i end")]
    [InlineData("local t = {} for i = 13, 23 do t[2 ^ i + 1] = 1 end for i = 1, 1e9 do t[i] = i end")]
    [InlineData("local all = {} while true do local t = {} for i = 9, 1e5 do t[i] = 1 end t[8] = 1 all[t] = 1 end")]
    [InlineData("local t = {} for i = 1, 1e9 do t[-i] = i end")]
    [InlineData("local t while true do t = {next = t} end")]
    [InlineData("local m = {} while true do setmetatable({}, m) end")]
    [InlineData("local s = 'local t = {1}' for i = 3, 23 do s = s .. ' t[' .. 2 ^ i + 1 .. '] = 1' end loadstring(s)()")]
    [InlineData("local t = setmetatable({}, {__newindex = {1, 2}}) t[8] = 1 for i = 3, 23 do t[2 ^ i + 1] = 1 end")]
    [InlineData("local t, a = {}, ('x'):rep(1e6) for i = 1, 999 do t[i] = a end return table.concat(t)")]
    [InlineData("local t, a = {}, ('x'):rep(1e6) for i = 1, 999 do t[i] = a end redis.call('echo', unpack(t))")]
    [InlineData("local t, a = {}, ('x'):rep(1e6) for i = 1, 999 do t[i] = a end return ('%s'):rep(999):format(unpack(t))")]
    [InlineData("local a = ('x'):rep(1e5) return a:gsub('.', function() return a end)")]
    [InlineData("local t = {} t[1] = t t[2] = t return t")]
    [InlineData("local t = {} for i = 1, 60 do t = {t, t} end return cjson.encode(t)")]
    [InlineData("local t = {} for i = 1, 99 do t[i] = t end return cmsgpack.pack(t)")]
    [InlineData("return cjson.decode('[' .. ('[1],'):rep(4e5) .. '1]')")]
    [InlineData("return cmsgpack.unpack(('\\220\\255\\255'):rep(1e5))")]
    [InlineData("local a = ('x'):rep(1e6) for i = 1, 99 do redis.call('ping', a) end")]
    [InlineData("table.insert({1}, -2e9, 1)")]
    [InlineData("while true do loadstring('return 1') end")]
    public async Task A_growing_script_ends_close_to_its_reserved_memory(string source)
    {
        var host = new FakeScriptHost();
        await AssertLimitAsync(host, source, "-OOM Script exceeded its");
        Assert.InRange(host.Allocated, 0, host.Reserved + (1 << 20));
    }

    [Theory]
    [InlineData("local function f() return 1 + f() end f()")]
    [InlineData("local function f() return f() end f()")]
    [InlineData("local function f() pcall(f) end f()")]
    [InlineData("local function f() xpcall(error, f) end f()")]
    [InlineData("local function f() ('a'):gsub('a', f) end f()")]
    [InlineData("local t = {} for i = 1, 5000 do t[i] = pcall end pcall(unpack(t))")]
    [InlineData("return setmetatable({}, {__index = function(t, k) return t[k] end}).x")]
    [InlineData("setmetatable({}, {__call = function(t) t() end})()")]
    [InlineData("return tostring(setmetatable({}, {__tostring = tostring}))")]
    [InlineData("return setmetatable({}, {__concat = function(a, b) return a .. b end}) .. 1")]
    public Task Endless_recursion_ends_at_the_depth_limit(string source) =>
        AssertLimitAsync(new() { MemoryBytes = 24 << 20 }, source, "-ERR Script exceeded its limit of nested calls");

    [Theory]
    [InlineData("('a'):gsub('a', function() f(n - 1) end)")]
    [InlineData("return setmetatable({}, {__index = function() return f(n - 1) end}).x")]
    public async Task An_error_behind_a_wait_passes_many_nested_calls(string step)
    {
        var source = $"local function f(n) if n == 0 then redis.call('ping') error('deep', 0) end; {step} end return {{pcall(f, 190)}}";
        Assert.Equal("*2|$-1|$4|deep", await new FakeScriptHost().RunAsync(source));
    }

    [Theory]
    [InlineData(10, ":1")]
    [InlineData(1_000_000, "-ERR Script exceeded its time limit")]
    public async Task The_clock_is_read_more_often_once_a_script_has_built_a_long_string(int length, string reply)
    {
        var host = new FakeScriptHost { Tick = TimeSpan.FromMicroseconds(300) };
        Assert.StartsWith(reply, await host.RunAsync($"local s = ('x'):rep({length}) for i = 1, 2000 do end return 1"), StringComparison.Ordinal);
    }

    [Fact]
    public Task Refused_memory_ends_the_run() =>
        AssertLimitAsync(new() { FreeBytes = 1 << 20 }, "pcall(string.rep, 'x', 1e6)", "-OOM Script needs more memory");

    [Fact]
    public async Task A_cyclic_reply_ends_with_an_error() => Assert.EndsWith("*1|-ERR reached lua stack limit",
        await new FakeScriptHost().RunAsync("local t = {} t[1] = t return t"), StringComparison.Ordinal);

    [Fact]
    public async Task A_script_cannot_catch_its_cancellation()
    {
        using var cancellation = new CancellationTokenSource();
        var host = new FakeScriptHost { Answer = Cancel };
        await Assert.ThrowsAsync<OperationCanceledException>(() =>
            host.RunAsync("while true do pcall(redis.pcall, 'ping') end", cancellation: cancellation.Token));

        string Cancel(string[] command)
        {
            cancellation.Cancel();
            return "+OK";
        }
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public Task A_script_cannot_catch_an_exception_of_its_host(bool atOnce) => Assert.ThrowsAsync<TimeoutException>(() =>
        new FakeScriptHost { AnswersAtOnce = atOnce, Answer = _ => throw new TimeoutException() }.RunAsync("pcall(redis.pcall, 'ping')"));

    [Fact]
    public async Task The_time_and_the_garbage_of_commands_that_do_not_wait_are_not_the_scripts()
    {
        var host = new FakeScriptHost { AnswersAtOnce = true, Answer = _ => new string(':', 1 << 20)[..1] + "1" };
        Assert.Equal(":20", await host.RunAsync("local n = 0 for i = 1, 20 do n = n + redis.call('incr') end return n"));
    }

    [Fact]
    public Task A_loop_of_commands_that_do_not_wait_ends_at_the_time_limit() => AssertLimitAsync(
        new() { AnswersAtOnce = true, Tick = TimeSpan.FromMicroseconds(300) }, "while true do redis.pcall('ping') end",
        "-ERR Script exceeded its time limit of 100 ms");

    [Theory]
    [InlineData("while true do end")]
    [InlineData("string.find(('a'):rep(300), ('a*'):rep(12) .. 'b')")]
    public async Task An_endless_script_gives_its_thread_back(string source)
    {
        using var cancellation = new CancellationTokenSource();
        var host = new FakeScriptHost { Tick = TimeSpan.FromMicroseconds(300), Time = TimeSpan.MaxValue };
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => Task.Run(() =>
        {
            var run = host.RunAsync(source, cancellation: cancellation.Token);
            cancellation.Cancel();
            return run;
        }));
    }

    [Theory]
    [InlineData("(", 100_000, "too many")]
    [InlineData("{", 100_000, "too many")]
    [InlineData("a or ", 50_000, "more than 4000")]
    [InlineData(" ", CompiledScript.MaxSourceBytes, "longer than 262144 bytes")]
    public void An_excessive_source_is_refused(string part, int count, string reason)
    {
        Assert.Null(LuaCompiler.Compile($"return {string.Concat(Enumerable.Repeat(part, count))} 1", new CompilerClock(false), out var error));
        Assert.Contains(reason, error, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("t[a],a=1 ")]
    [InlineData("a[a],a,a[a],a,a[a],a,a[a],a=1 ")]
    [InlineData("a.b,a,a.b,a,a.b,a=1 ")]
    [InlineData("a=a.b+a.b+a.b+a.b+a.b ")]
    [InlineData("a=a%a%a%a%a%a%a%a%a%a ")]
    [InlineData("a=####################a ")]
    [InlineData("a=function()end ")]
    public void A_compilation_allocates_no_more_than_its_reservation(string statement)
    {
        // The parser's lists double, so the sizes cover one doubling. The first compilation initializes static fields.
        LuaCompiler.Compile("local a a=#a", new CompilerClock(false), out _);
        for (var size = 20_000; size < 40_000; size += size / 8)
        {
            var source = "local a, t " + string.Concat(Enumerable.Repeat(statement, size / statement.Length));
            var bytes = Allocations.Of(() => Assert.NotNull(LuaCompiler.Compile(source, new CompilerClock(false), out _)));
            Assert.InRange(bytes, 0, CompiledScript.CompileBytes(source.Length));
        }
    }

    [Fact]
    public async Task A_function_can_have_more_instructions_than_a_jump_can_pass()
    {
        var source = $"local u = {{1}} return (function() return {string.Concat(Enumerable.Repeat("#u+", 30_000))}0 end)()";
        Assert.Equal(":30000", await new FakeScriptHost().RunAsync(source));
    }

    [Fact]
    public void A_jump_that_the_rewritten_code_makes_too_long_is_refused()
    {
        var source = $"local a if a then a = {string.Concat(Enumerable.Repeat("#a+", 30_000))}0 end";
        Assert.Null(LuaCompiler.Compile(source, new CompilerClock(false), out var error));
        Assert.Equal("user_script: control structure too long", error);
    }

    [Fact]
    public void A_late_compilation_is_stopped()
    {
        Assert.Null(LuaCompiler.Compile("return 1".PadRight(10_000), new CompilerClock(true), out var error));
        Assert.Equal("user_script: compiling took longer than 1 s", error);
    }

    [Fact]
    public async Task The_log_gets_few_short_and_printable_lines()
    {
        var host = new FakeScriptHost();
        await host.RunAsync(@"for i = 1, 99 do redis.log(redis.LOG_WARNING, 1, ('\n'):rep(5000)) end");
        Assert.Equal(Enumerable.Repeat("1 ".PadRight(1024, '?'), 16), host.Lines);
    }

    private static async Task AssertLimitAsync(FakeScriptHost host, string source, string reply)
    {
        Assert.StartsWith(reply, await host.RunAsync(source), StringComparison.Ordinal);
        Assert.Equal(ScriptEnd.ExceededLimit, host.End);
    }

    /// <summary>A clock whose timers fire at once or never.</summary>
    private sealed class CompilerClock(bool isLate) : TimeProvider
    {
        public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
        {
            if (isLate)
                callback(state);
            return base.CreateTimer(callback, state, Timeout.InfiniteTimeSpan, period);
        }
    }
}
