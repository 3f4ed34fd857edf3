using Xunit;

namespace RaftKv.Tests.Unit.Server.Interpreter;

/// <summary>Rare cases of errors, JSON and patterns. The replies were recorded from Redis 7.0.</summary>
public sealed class ScriptEdgeTests
{
    [Fact]
    public Task The_error_for_calling_nil_through_pcall_has_no_position() => ScriptAssert.ReplyAsync("""
        return {pcall(nil)}
        """, "*2|$-1|$27|attempt to call a nil value");

    [Fact]
    public Task An_error_table_reaches_pcall_with_its_field_err() => ScriptAssert.ReplyAsync("""
        return {select('#', pcall(error, {})), select(2, pcall(error, setmetatable({}, {__index = {err = 'x'}})))}
        """, "*2|:3|$1|x");

    [Fact]
    public Task The_handler_of_xpcall_gets_its_own_error() => ScriptAssert.ReplyAsync("""
        local calls = 0
        local function twice(e) calls = calls + 1 if calls == 1 then error('again', 0) end return e end
        return {select(2, xpcall(error, twice)), select(2, xpcall(error, error))}
        """, "*2|$5|again|$23|error in error handling");

    [Fact]
    public Task A_nil_key_has_the_error_of_Lua() => ScriptAssert.ReplyAsync("""
        local t = {}
        t[nil] = 1
        """, "-ERR user_script:2: table index is nil script: SHA, on @user_script:2.");

    [Fact]
    public Task Cjson_has_a_name_and_a_version() => ScriptAssert.ReplyAsync("""
        return {cjson._NAME, cjson._VERSION}
        """, "*2|$5|cjson|$5|2.1.0");

    [Fact]
    public Task A_new_cjson_has_its_own_settings() => ScriptAssert.ReplyAsync("""
        local own = cjson.new()
        own.digits = own.encode_number_precision(2)
        return {own.encode(1.234), cjson.encode(1.234), own.new().encode(1.234), own.null == cjson.null}
        """, "*4|$3|1.2|$5|1.234|$5|1.234|:1");

    [Fact]
    public Task JSON_ends_at_a_zero_byte() => ScriptAssert.ReplyAsync("""
        return {cjson.decode('[1]\0x'), select(2, pcall(cjson.decode, '"ab\0"')), select(2, pcall(cjson.decode, '1\0'))}
        """, "*3|*1|:1|$64|Expected value but found unexpected end of string at character 4|$45|JSON parser does not support UTF-16 or UTF-32");

    [Fact]
    public Task A_malformed_pattern_is_an_error_only_if_the_search_reaches_the_mistake() => ScriptAssert.ReplyAsync("""
        return {('b'):find('a[') or 0, ('b'):match('a%') or 0, ('a'):gsub('a(', 'x'), select(2, pcall(string.match, 'a', 'a('))}
        """, "*4|:0|:0|$1|x|$18|unfinished capture");

    [Fact]
    public Task A_table_as_replacement_needs_only_the_first_capture() => ScriptAssert.ReplyAsync("""
        return (('a'):gsub('(a)(', {a = 'x'}))
        """, "$1|x");

    [Fact]
    public Task A_pattern_ends_at_a_zero_byte() => ScriptAssert.ReplyAsync("""
        return {('a\0b'):match('a\0c'), ('a\0b'):find('\0b')}
        """, "*3|$1|a|:2|:3");

    [Fact]
    public Task A_reference_to_a_position_never_matches() => ScriptAssert.ReplyAsync("""
        return ('1'):match('()%1')
        """, "$-1");

    [Fact]
    public Task A_last_percent_sign_of_a_replacement_is_a_zero_byte() => ScriptAssert.ReplyAsync("""
        return {('a'):gsub('a', 'x%'):byte(1, -1)}
        """, "*2|:120|:0");
}
