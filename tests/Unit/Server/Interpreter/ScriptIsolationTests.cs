using System.Text;
using RaftKv.Redis.Scripts.Interpreter;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Interpreter;

public sealed class ScriptIsolationTests
{
    [Theory]
    [InlineData("redis = 1")]
    [InlineData("redis.call = 1")]
    [InlineData("rawset(_G, 'x', 1)")]
    [InlineData("rawget(_G, 'math').pi = 3")]
    [InlineData("setmetatable(cjson, nil)")]
    [InlineData("getmetatable(_G).__index = {}")]
    [InlineData("getmetatable('').__index.len = 1")]
    [InlineData("select(2, pairs(bit)).band = 1")]
    [InlineData("table.insert(string, 1)")]
    [InlineData("setmetatable({}, {__newindex = table}).insert = 1")]
    [InlineData("setmetatable({}, {__index = _G}).math.pi = 3")]
    [InlineData("loadstring('x = 1')()")]
    public async Task A_shared_table_cannot_be_changed(string source) =>
        Assert.Contains(ReadOnlyTable.Refusal, await new FakeScriptHost().RunAsync(source), StringComparison.Ordinal);

    [Fact]
    public async Task The_globals_offer_no_file_process_or_debugger() => Assert.Equal(
        "+_G _VERSION assert bit cjson clock cmsgpack collectgarbage error getmetatable ipairs loadstring math next os pairs pcall rawequal rawget "
        + "rawset redis select setmetatable string table tonumber tostring type unpack xpcall",
        await new FakeScriptHost().RunAsync("""
            local names = {}
            for _, t in ipairs({_G, os}) do for name in pairs(t) do names[#names + 1] = name end end
            table.sort(names)
            return {ok = table.concat(names, ' ')}
            """));

    [Fact]
    public async Task Runs_of_one_script_share_no_state()
    {
        var script = CompiledScript.Compile("""
            assert(cjson.encode_max_depth() == 1000 and not KEYS.seen)
            cjson.encode_max_depth(ARGV[1])
            KEYS.seen = redis.call('ping')
            return cjson.encode_max_depth() + KEYS[1]
            """u8, out _)!;
        await Task.WhenAll(Enumerable.Range(1, 200).Select(async number =>
        {
            var host = new FakeScriptHost();
            byte[][] values = [Encoding.ASCII.GetBytes($"{number}")];
            var result = await script.RunAsync(values, values, host, new() { Clock = host }, 2, default);
            Assert.Equal($":{2 * number}\r\n", Encoding.ASCII.GetString(result.Reply));
        }));
    }
}
