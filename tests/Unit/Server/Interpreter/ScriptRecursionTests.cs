using Xunit;

namespace RaftKv.Tests.Unit.Server.Interpreter;

/// <summary>Deep recursion through metamethods, within the memory that a script has in a container of 256 MiB.</summary>
public sealed class ScriptRecursionTests
{
    private const int MemoryBytes = 24 << 20;

    [Theory]
    [InlineData("__index", "local _ = o.x")]
    [InlineData("__newindex", "o.x = 1")]
    [InlineData("__call", "o()")]
    [InlineData("__add", "local _ = o + 1")]
    [InlineData("__unm", "local _ = -o")]
    [InlineData("__mod", "local _ = o % 1")]
    [InlineData("__concat", "local _ = o .. 1")]
    [InlineData("__eq", "local _ = o == p")]
    [InlineData("__lt", "local _ = o < p")]
    [InlineData("__lt", "local _ = o <= p")]
    [InlineData("__le", "local _ = o <= p")]
    public async Task Metamethods_nest_up_to_the_limit_of_calls(string name, string step)
    {
        string Source(int depth, string last) => $$"""
            local m, down, up = {}, 0, 0
            local o, p = setmetatable({}, m), setmetatable({}, m)
            function m.{{name}}() down = down + 1 if down < {{depth}} then {{step}} else {{last}} end up = up + 1 end
            local _, message = pcall(function() {{step}} end)
            return {down, up, message}
            """;

        var (returning, failing) = (NewHost(), NewHost());
        Assert.Equal("*2|:9990|:9990", await returning.RunAsync(Source(9990, "redis.call('ping')")));
        Assert.Equal("*3|:9990|:0|$19|user_script:3: deep", await failing.RunAsync(Source(9990, "error('deep')")));
        Assert.StartsWith("-ERR Script exceeded its limit of nested calls", await NewHost().RunAsync(Source(10_100, "")), StringComparison.Ordinal);

        // An exception at each level would allocate its stack trace.
        Assert.InRange(failing.Allocated, 0, returning.Allocated + (1 << 20));
    }

    [Fact]
    public async Task The_levels_count_as_memory_of_the_run()
    {
        var host = new FakeScriptHost { MemoryBytes = 4 << 20 };
        var reply = await host.RunAsync("return setmetatable({}, {__index = function(t, k) return t[k] end}).x");
        Assert.StartsWith("-OOM Script exceeded its memory limit", reply, StringComparison.Ordinal);
        Assert.InRange(host.Allocated, 0, 5 << 20);
    }

    [Fact]
    public async Task A_caught_error_frees_its_levels()
    {
        var host = new FakeScriptHost { MemoryBytes = 64 << 20 };
        Assert.Equal(":9000", await host.RunAsync("""
            local t = setmetatable({}, {__index = function(t, k) if k == 0 then return k.x end return t[k - 1] end})
            for i = 1, 3 do assert(not pcall(function() return t[6000] end)) end
            local function f(n) return n == 0 and 0 or 1 + f(n - 1) end
            return f(9000)
            """));
    }

    [Fact]
    public Task An_error_reaches_the_nearest_pcall_and_closes_the_variables_on_its_way() => ScriptAssert.ReplyAsync("""
        local getters, log = {}, {}
        local t = setmetatable({}, {__index = function(t, k)
            getters[k] = function() return k end
            if k == 0 then error('e', 0) end
            if k % 50 ~= 0 then return t[k - 1] end
            local _, message = pcall(function() return t[k - 1] end)
            if k == 150 then return message end
            error(message .. k, 0)
        end})
        return {t[170], getters[1](), getters[49](), getters[99]()}
        """, "*4|$6|e50100|:1|:49|:99");

    [Fact]
    public async Task A_metamethod_can_wait_at_each_level() => Assert.Equal("-ERR user_script:1: deep script: SHA, on @user_script:1.",
        await NewHost().RunAsync("setmetatable({}, {__call = function(t, n) redis.call('ping') assert(n > 0, 'deep') t(n - 1) end})(5000)"));

    private static FakeScriptHost NewHost() => new() { MemoryBytes = MemoryBytes };
}
