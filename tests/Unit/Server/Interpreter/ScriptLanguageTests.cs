using RaftKv.Redis.Scripts.Interpreter;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Interpreter;

/// <summary>The replies in the tests that name Redis were recorded from Redis 7.0.</summary>
public sealed class ScriptLanguageTests
{
    [Theory]
    [InlineData("return {1, 2.9, -2.9, 'a', true, false, {{}}, {ok = 'a\\r\\nb'}, {err = 'MY x'}, nil, 7}",
        "*9|:1|:2|:-2|$1|a|:1|$-1|*1|*0|+a  b|-MY x")]
    [InlineData("return {{double = 1.5}, {big_number = '1\\n2'}, {map = {a = 1}}, {set = {a = true}}, {verbatim_string = {format = 'txt', string "
        + "= 'x'}}}",
        "*5|$3|1.5|$3|1 2|*2|$1|a|:1|*1|$1|a|$1|x")]
    [InlineData("return {1e30, cjson.null, type, _G}", "*4|:-9223372036854775808|$-1|$-1|*0")]
    [InlineData("return 10 / 2 .. ' ' .. 0.1 + 0.2 .. ' ' .. 2 ^ 53 .. ' ' .. 1e14 .. ' ' .. 1e-5 .. ' ' .. 0.0001 .. ' ' .. 1e100 .. ' ' .. -1 "
        + "/ 0",
        "$55|5 0.3 9.007199254741e+15 1e+14 1e-05 0.0001 1e+100 -inf")]
    [InlineData("return {redis.call('echo', 0.1), redis.call('echo', 2 ^ 53), redis.call('echo', 1e17), redis.call('echo', 1e15), "
        + "redis.call('ping')}",
        "*5|$19|0.10000000000000001|$16|9007199254740992|$5|1e+17|$16|1000000000000000|+PONG")]
    [InlineData("return {tonumber(' 0x1F '), tonumber('1e2'), tonumber('z', 36), tonumber('') or 'no', tonumber('1x') or 'no', tonumber(false) "
        + "or 'no', '3' + 4}",
        "*7|:31|:100|:35|$2|no|$2|no|$2|no|:7")]
    [InlineData("local t = {[0xff] = '\\.\\-\\x41\\65\\255'}; return t[0xff] .. [==[\\.]]]==] .. 0x10+1 --[[ ' ]] -- \"", "$13|.-x41A\u00ff\\.]]17")]
    [InlineData("return {#{1, nil, 3}, #{}, #{n = 1}, #{[1] = 1, [2] = 2}, #'abc', #setmetatable({1}, {__len = error})}", "*6|:3|:0|:0|:2|:3|:1")]
    [InlineData("local t = {a = 1, b = 2} local function f(...) return select('#', t.a + t.b, ...) end return {f(), f(nil), f(1, 2)}", "*3|:1|:2|:3")]
    [InlineData("local function f(a, b, c, d, ...) local x, y = 0, 9 x = ... return {a, b or 0, c or 0, d or 0, x or 0, y, ...} end return "
        + "{f(1), f(1, 2, 3), f(1, 2, 3, 4, 5, 6)}",
        "*3|*6|:1|:0|:0|:0|:0|:9|*6|:1|:2|:3|:0|:0|:9|*8|:1|:2|:3|:4|:5|:9|:5|:6")]
    [InlineData("local o = setmetatable({n = 5}, {__index = function(t, k) return function(self, x) return self.n + x end end}) return o:add(2)",
        ":7")]
    [InlineData("local o = setmetatable({}, {__concat = function(a, b) return redis.call('echo', type(a) .. type(b)) end}) return 1 .. 2 .. o .. "
        + "3 .. 4",
        "$13|12tablestring")]
    [InlineData("local m = {__lt = function(a, b, c, d, e, ...) return a.n < b.n end} return setmetatable({n = 1}, m) < setmetatable({n = 2}, m)",
        ":1")]
    [InlineData("local m = {__add = function(a, b) return b end, __unm = function() return 2 end, __call = function(s, x) return x end} local o "
        + "= setmetatable({}, m) return {o + 1, -o, o(3), pcall(o, 4)}",
        "*5|:1|:2|:3|:1|:4")]
    [InlineData("local log = {} local o = setmetatable({}, {__newindex = function(t, k, v) log[#log + 1] = k .. v end}) local a = 7 o.x = 1 o[2] "
        + "= 3 return {a, log}",
        "*2|:7|*2|$2|x1|$2|23")]
    [InlineData("local o = setmetatable({}, {__eq = function() return true end}) return {o == nil, o ~= 1, o == {}, o == setmetatable({}, "
        + "getmetatable(o))}",
        "*4|$-1|:1|$-1|:1")]
    [InlineData("local f pcall(function() local x = 5 f = function() return x end; (function() error('e') end)() end) local a, b, c = 1, 2, 3 "
        + "return f()",
        ":5")]
    [InlineData("local t = {} for i = 1, 3 do t[i] = function() return i end end return {t[1](), t[3]()}", "*2|:1|:3")]
    [InlineData("local function f(n) if n == 0 then return 0 end return 1 + f(n - 1) end return f(5000)", ":5000")]
    [InlineData("local function f(a, b, c) return {a or 0, b or 0, c or 0} end f(1, 2, 3) return {f(), f(unpack({})), f(1, 2, 3, 4)}",
        "*3|*3|:0|:0|:0|*3|:0|:0|:0|*3|:1|:2|:3")]
    [InlineData("local function it(s, i, x) if i < 3 then return i + 1, x end end local n = 0 for i, x, y in it, nil, 0 do n = n + i + (x or 0) "
        + "+ (y or 0) end return n",
        ":6")]
    [InlineData("return {select(-1, 1, 2), select(2, 'a', 'b', 'c')}", "*3|:2|$1|b|$1|c")]
    [InlineData("return {{pcall(error, 'x')}, {pcall(function() error('x') end)}, {pcall(function() error('x', 0) end)}, {pcall(error, {1})}, "
        + "{pcall(assert, 1, 2)}}",
        "*5|*2|$-1|$1|x|*2|$-1|$16|user_script:1: x|*2|$-1|$1|x|*2|$-1|*1|:1|*3|:1|:1|:2")]
    [InlineData("return {{xpcall(function() redis.call('no') end, type)}, {pcall(redis.call, 'no')}, {xpcall(function() return 1, 2 end, error)}}",
        "*3|*2|$-1|$5|table|*2|$-1|$44|ERR Unknown Redis command called from script|*3|:1|:1|:2")]
    [InlineData("return {loadstring('return 1 + ...')(2), type(loadstring('(')), type(loadstring('\\27Lua')), tostring(setmetatable({}, "
        + "{__tostring = function() return 'o' end}))}",
        "*4|:3|$3|nil|$3|nil|$1|o")]
    [InlineData("local t = {1, 2, a = 1, b = 2} for k in pairs(t) do t[k] = nil end return next(t) == nil", ":1")]
    [InlineData("local x = 12345 for i = 1, 9 do x = (x * 1103515245 + 12345) % 2147483647 end return x", ":193018624")]
    [InlineData("local a, b = -6, 1 return a % 3 .. ' ' .. b % 0.1 .. ' ' .. a % '4'", "$5|0 0 2")]
    [InlineData("return {7 % setmetatable({}, {__mod = function(a) return a end}), (pcall(function() return {} % 2 end))}", "*2|:7|$-1")]
    [InlineData("local function f(...) return #{...} end return {f(1, nil, 3), f(nil, nil, 3), f(), f(1, 2)}", "*4|:3|:3|:0|:2")]
    [InlineData("local r = {pcall(function() return nil, 'why' end)} r[#r + 1] = 4 return {select(3, unpack(r))}", "*2|$3|why|:4")]
    [InlineData("local n = 0 for i = 1, 500 do n = n + tonumber(redis.sha1hex(i):sub(1, 16), 16) % 65536 end return n", ":15889928")]
    [InlineData("return {tonumber(redis.sha1hex('a'), 16) == 2 ^ 64, tonumber('-1', 16) == 2 ^ 64, tonumber('-0x10')}", "*3|:1|:1|:-16")]
    public Task The_language_works_as_in_Redis(string source, string reply) => ScriptAssert.ReplyAsync(source, reply);

    [Theory]
    [InlineData("return {redis.error_reply('x'), redis.error_reply('-MY x'), redis.error_reply(''), redis.status_reply('A b'), "
        + "redis.sha1hex('a')}",
        "*5|-ERR x|-MY x|-ERR |+A b|$40|86f7e437faa5a7fce15d1ddcb9eaeaea377667b8")]
    [InlineData("local t = {1, 2} table.insert(t, 3) table.insert(t, 1, 0) return {table.remove(t, 2), table.remove(t), table.concat(t, ','), "
        + "table.getn(t), table.maxn({[9] = 1}), table.remove({})}",
        "*5|:1|:3|$3|0,2|:2|:9")]
    [InlineData("local t = {} for i = 1, 20 do table.insert(t, 1, i) end table.remove(t, 1) return table.concat(t, ' ', 2, 19)",
        "$44|18 17 16 15 14 13 12 11 10 9 8 7 6 5 4 3 2 1")]
    [InlineData("local a, b = {3, 1, 2, 5, 4}, {'b', 'a', 'B', 'c'} table.sort(a, function(x, y) return x > y end) table.sort(b) return {a, b}",
        "*2|*5|:5|:4|:3|:2|:1|*4|$1|B|$1|a|$1|b|$1|c")]
    [InlineData("return {table.foreach({a = 1}, function(k) return k end), table.foreachi({4, 5}, function(i, v) return i == 2 and v or nil end)}",
        "*2|$1|a|:5")]
    [InlineData("return {('hello'):sub(2, -2), ('hello'):sub(-99, 99), ('hello'):sub(4, 2), ('a\\233'):upper(), ('A\\201'):lower(), "
        + "('ab'):rep(3), ('ab'):reverse(), string.char(0, 255), ('ab'):byte(1, -1)}",
        "*10|$3|ell|$5|hello|$0||$2|A\u00e9|$2|a\u00c9|$6|ababab|$2|ba|$2|\u0000\u00ff|:97|:98")]
    [InlineData("return string.format('%5d|%-5d|%05d|%+d|%.3d|%x|%#X|%o|%c|%5.2s|%%|%q|%d', 1, 2, -3, 4, 5, -1, 255, 8, 65, 'abc', 'a\"\\n\\0', "
        + "2 ^ 53)",
        "$88|    1|2    |-0003|+4|005|ffffffffffffffff|0XFF|10|A|   ab|%|\"a\\\"\\\n\\000\"|9007199254740992")]
    [InlineData("return string.format('%f|%.0f|%.0f|%.2f|%08.3f|%e|%.0E|%g|%g|%.17g|%.1g|%.0f', 1.5, 2.5, 0.5, 0.125, -3.14159, 1234.5, 25, 1e6, "
        + "1e-5, 0.1, 25, 2 ^ 70)",
        "$106|1.500000|2|0|0.12|-003.142|1.234500e+03|2E+01|1e+06|1e-05|0.10000000000000001|2e+01|1180591620717411303424")]
    [InlineData("return {{('a.b'):find('.', 1, true)}, {('key:12'):find('(%a+):()(%d+)$')}, {('f(a(b))c'):match('%b()')}, {('x  "
        + "y'):match('^(.-)%s+(.*)')}, {('abab'):match('(ab)%1')}}",
        "*5|*2|:2|:2|*5|:1|:6|$3|key|:5|$2|12|*1|$6|(a(b))|*2|$1|x|$1|y|*1|$2|ab")]
    [InlineData("return {{('abc'):gsub('', '-')}, {('a b'):gsub('%w', '%0%%', 1)}, {('a b'):gsub('%w', {a = 1})}, {('a b'):gsub('%f[%w].', "
        + "string.upper)}, {('aa'):gsub('^a', '')}}",
        "*5|*2|$7|-a-b-c-|:4|*2|$4|a% b|:1|*2|$3|1 b|:2|*2|$3|A B|:2|*2|$1|a|:1")]
    [InlineData("local t = {} for k, v in ('a=1, b=2'):gmatch('([^ ,=]+)=([0-9])') do t[#t + 1] = v .. k end return t", "*2|$2|1a|$2|2b")]
    [InlineData("math.randomseed(7) return {math.random(1000), math.random(5, 900), math.floor(-1.5), math.max(1, '3'), math.fmod(-5, 3), -5 % "
        + "3, math.frexp(8)}",
        "*8|:267|:616|:-2|:3|:-2|:1|:0|:4")]
    [InlineData("return {bit.band(0xff, 0x0f), bit.bnot(0), bit.lshift(1, 31), bit.rshift(-1, 28), bit.arshift(-16, 2), bit.ror(1, 1), "
        + "bit.bswap(1), bit.tohex(255, -4), bit.tobit(2 ^ 40 + 1)}",
        "*9|:15|:-1|:-2147483648|:15|:-4|:-2147483648|:16777216|$4|00FF|:1")]
    public Task The_libraries_work_as_in_Redis(string source, string reply) => ScriptAssert.ReplyAsync(source, reply);

    [Theory]
    [InlineData("return cjson.encode({1, 0.5, 1e15, 'a/\"\\1\\127\\200', {}, {a = cjson.null}, {[3] = true}, {[1.5] = false}})",
        "$79|[1,0.5,1e+15,\"a\\/\\\"\\u0001\\u007f\u00c8\",{},{\"a\":null},[null,null,true],{\"1.5\":false}]")]
    [InlineData("return cjson.encode(cjson.decode(' [1e2, -0.5, \"\\\\u00e9\\\\ud83d\\\\ude00\\\\n\", {\"a\": [null, true]}, []] '))",
        "$42|[100,-0.5,\"\u00c3\u00a9\u00f0\u009f\u0098\u0080\\n\",{\"a\":[null,true]},{}]")]
    [InlineData("return cmsgpack.pack(1, -1, 200, -200, 70000, 2 ^ 40, -2 ^ 40, 0.5, 0.1, 'a', true, nil, {}, {1}, {a = 1})",
        "$55|\u0001\u00ff\u00cc\u00c8\u00d1\u00ff8\u00ce\u0000\u0001\u0011p\u00cf\u0000\u0000\u0001\u0000\u0000\u0000\u0000\u0000\u00d3"
        + "\u00ff\u00ff\u00ff\u0000\u0000\u0000\u0000\u0000\u00ca?\u0000\u0000\u0000\u00cb?\u00b9\u0099\u0099\u0099\u0099\u0099\u009a\u00a1"
        + "a\u00c3\u00c0\u0090\u0091\u0001\u0081\u00a1a\u0001")]
    [InlineData("return {cmsgpack.unpack(cmsgpack.pack(-1, 200, -200, 70000, 2 ^ 40, -2 ^ 40, ('x'):rep(32), {1, {2}}))}",
        "*8|:-1|:200|:-200|:70000|:1099511627776|:-1099511627776|$32|xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx|*2|:1|*1|:2")]
    [InlineData("return cjson.encode({[1700000000000] = 1})", "$19|{\"1700000000000\":1}")]
    public Task JSON_and_MessagePack_work_as_in_Redis(string source, string reply) => ScriptAssert.ReplyAsync(source, reply);

    [Theory]
    [InlineData("return {1e30, 0/0, print == nil}",
        "-ERR user_script:1: Script attempted to access nonexistent global variable 'print' script: SHA, on @user_script:1.")]
    [InlineData("return redis.call('no')", "-ERR Unknown Redis command called from script script: SHA, on @user_script:1.")]
    [InlineData("return redis.pcall('no')", "-ERR Unknown Redis command called from script")]
    [InlineData("return redis.call('echo', {})", "-ERR Lua redis lib command arguments must be strings or integers script: SHA, on @user_script:1.")]
    [InlineData("error('boom')", "-ERR user_script:1: boom script: SHA, on @user_script:1.")]
    [InlineData("error({err = 'MY boom'})", "-MY boom script: SHA, on @user_script:1.")]
    [InlineData("assert(false, 'why')", "-ERR user_script:1: why script: SHA, on @user_script:1.")]
    [InlineData("x = 1", "-ERR user_script:1: Attempt to modify a readonly table script: SHA, on @user_script:1.")]
    [InlineData("return nil .. 'a'", "-ERR user_script:1: attempt to concatenate a nil value script: SHA, on @user_script:1.")]
    [InlineData("return table.concat({1, {}})",
        "-ERR user_script:1: invalid value (table) at index 2 in table for 'concat' script: SHA, on @user_script:1.")]
    [InlineData("return ('a'):match('[a')", "-ERR user_script:1: malformed pattern (missing ']') script: SHA, on @user_script:1.")]
    [InlineData("return cjson.encode({[100] = 1})",
        "-ERR user_script:1: Cannot serialise table: excessively sparse array script: SHA, on @user_script:1.")]
    [InlineData("local t = {} t[1] = t return cjson.encode(t)",
        "-ERR user_script:1: Cannot serialise, excessive nesting (1001) script: SHA, on @user_script:1.")]
    [InlineData("return cjson.decode(('['):rep(100000))",
        "-ERR user_script:1: Found too many nested data structures (1001) at character 1001 script: SHA, on @user_script:1.")]
    [InlineData("return cjson.decode('{\"a\": 1')",
        "-ERR user_script:1: Expected comma or object end but found T_END at character 8 script: SHA, on @user_script:1.")]
    [InlineData("return cjson.decode('\"\\\\ud83d\"')",
        "-ERR user_script:1: Expected value but found invalid unicode escape code at character 2 script: SHA, on @user_script:1.")]
    [InlineData("cjson.decode('nope')", "-ERR user_script:1: Expected value but found invalid token at character 1 script: SHA, on @user_script:1.")]
    [InlineData("return cmsgpack.unpack('\\221\\255\\255\\255\\255')", "-ERR user_script:1: Missing bytes in input. script: SHA, on @user_script:1.")]
    [InlineData("return unpack({}, 1, 1e9)", "-ERR user_script:1: too many results to unpack script: SHA, on @user_script:1.")]
    public Task An_error_has_the_text_of_Redis(string source, string reply) => ScriptAssert.ReplyAsync(source, reply);

    [Theory]
    [InlineData("%1|$1|a|,1.5", "*2|$1|a|$3|1.5")]
    [InlineData("~1|(12", "*1|$2|12")]
    [InlineData("*2|#t|#f", "*2|:1|:0")]
    [InlineData("=5|txt:a", "$1|a")]
    [InlineData("_", "$-1")]
    public async Task A_reply_of_RESP3_reaches_each_client_in_its_own_protocol(string reply, string inResp2)
    {
        const string Source = "redis.setresp(3) return redis.call('any')";
        Assert.Equal(reply, await new FakeScriptHost { Answer = _ => reply }.RunAsync(Source, protocol: 3));
        Assert.Equal(inResp2, await new FakeScriptHost { Answer = _ => reply }.RunAsync(Source));
    }

    [Fact]
    public async Task Only_the_result_of_a_statement_is_unseen()
    {
        var host = new FakeScriptHost();
        await host.RunAsync("local r = redis.call r('echo', 1) local x = r('echo', 2) x = pcall(r, 'echo', 3) return r('echo', 4)");
        Assert.Equal("1", Assert.Single(host.Unseen));
    }

    [Fact]
    public async Task A_raised_error_fails_the_run_and_names_its_line()
    {
        var host = new FakeScriptHost();
        Assert.EndsWith("@user_script:3.", await host.RunAsync("#!lua\nlocal a = #KEYS .. ''\nreturn redis.call('no')"), StringComparison.Ordinal);
        Assert.Equal(ScriptEnd.Failed, host.End);
        await host.RunAsync("return redis.pcall('no')");
        Assert.Equal(ScriptEnd.Returned, host.End);
    }

    [Fact]
    public void The_first_line_sets_the_traits() => Assert.Equal(ScriptTraits.Shebang | ScriptTraits.NoWrites | ScriptTraits.AllowOom,
        CompiledScript.Compile("#!lua flags=no-writes,allow-oom\nreturn 1"u8, out _)!.Traits);

    [Theory]
    [InlineData("#!js\n", "Unexpected engine in script shebang: #!js")]
    [InlineData("#!lua a=b\n", "Unknown lua shebang option: a=b")]
    [InlineData("#!lua flags=fast\n", "Unexpected flag in script shebang: fast")]
    [InlineData("if x", "user_script:1: 'then' expected near <eof>")]
    [InlineData("do", "'end' expected near <eof>")]
    [InlineData("local", "<name> expected near <eof>")]
    [InlineData("end", "<eof> expected near 'end'")]
    public async Task An_invalid_source_is_explained(string source, string error) =>
        Assert.EndsWith(error, await new FakeScriptHost().RunAsync(source), StringComparison.Ordinal);
}
