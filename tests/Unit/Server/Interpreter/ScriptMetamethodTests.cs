using Xunit;

namespace RaftKv.Tests.Unit.Server.Interpreter;

/// <summary>Which metamethod runs, and with which arguments. The replies were recorded from Redis 7.0.</summary>
public sealed class ScriptMetamethodTests
{
    [Fact]
    public Task An_omitted_parameter_stays_nil_when_a_metamethod_runs() => ScriptAssert.ReplyAsync("""
        local o = setmetatable({}, {__index = function() return 5 end, __add = function() return 6 end, __lt = function() return true end})
        local function index(t, b, c) local x = t.x return {x, b or 0, c or 0} end
        local function add(t, b, c) local x = t + 1 return {x, b or 0, c or 0} end
        local function less(t, b, c) if t < t then return {b or 0, c or 0} end end
        return {index(o), add(o), less(o)}
        """, "*3|*3|:5|:0|:0|*3|:6|:0|:0|*2|:0|:0");

    [Fact]
    public Task Index_and_newindex_can_have_variable_arguments() => ScriptAssert.ReplyAsync("""
        local t = setmetatable({}, {__index = function(...) return select(2, ...) end, __newindex = function(...) rawset(...) end})
        t.x = 1
        return {t.x, t.key}
        """, "*2|:1|$3|key");

    [Fact]
    public Task A_comparison_can_have_variable_arguments() => ScriptAssert.ReplyAsync("""
        local m = {__lt = function(a, ...) return a.n < (...).n end}
        local a, b = setmetatable({n = 1}, m), setmetatable({n = 2}, m)
        return {a < b, a <= b, b <= a}
        """, "*3|:1|:1|$-1");

    [Fact]
    public Task An_index_function_gets_the_last_table_of_the_chain() => ScriptAssert.ReplyAsync("""
        local base = setmetatable({id = 1}, {__index = function(t) return rawget(t, 'id') end})
        return setmetatable({id = 2}, {__index = base}).x
        """, ":1");

    [Fact]
    public Task A_comparison_needs_the_same_metamethod_in_both_operands() => ScriptAssert.ReplyAsync("""
        local o = setmetatable({}, {__lt = function() return true end})
        return {select(2, pcall(function() return o < 1 end)), select(2, pcall(table.sort, {o, {}}))}
        """, "*2|$51|user_script:2: attempt to compare table with number|$35|attempt to compare two table values");

    [Fact]
    public Task The_name_of_a_metamethod_can_be_computed() => ScriptAssert.ReplyAsync("""
        local o = setmetatable({}, {['__' .. 'eq'] = function() return true end})
        return {o == {}, o == nil, o == setmetatable({}, getmetatable(o))}
        """, "*3|$-1|$-1|:1");

    [Fact]
    public Task A_metatable_can_be_changed_and_removed() => ScriptAssert.ReplyAsync("""
        local m = {}
        local o = setmetatable({}, m)
        m.__index, m.__call = {x = 1}, function() return 2 end
        local x, y = o.x, o()
        return {x, y, getmetatable(setmetatable(o, nil)) == nil, o.x == nil}
        """, "*4|:1|:2|:1|:1");

    [Fact]
    public Task A_library_function_that_waits_as_index_keeps_the_other_variables() => ScriptAssert.ReplyAsync("""
        local o = setmetatable({}, {__index = pcall, __call = function() return redis.call('ping') end})
        local function f() local a, b = 1, 2 a = o.x return {a, b} end
        return f()
        """, "*2|:1|:2");

    [Fact]
    public Task An_error_of_level_two_names_the_line_of_the_operator() => ScriptAssert.ReplyAsync("""
        local o = setmetatable({}, {__concat = function() error('x', 2) end})
        return o .. 1
        """, "-ERR user_script:2: x script: SHA, on @user_script:1.");

    [Fact]
    public Task A_metamethod_can_recurse_as_deep_as_in_Redis() => ScriptAssert.ReplyAsync("""
        local f = setmetatable({}, {__index = function(t, k) return k == 0 and 0 or t[k - 1] + 1 end})
        return f[190]
        """, ":190");

    [Fact]
    public Task A_cyclic_chain_is_an_error() => ScriptAssert.ReplyAsync("""
        local t = {}
        setmetatable(t, {__index = t, __newindex = t})
        return {select(2, pcall(function() return t.x end)), select(2, pcall(function() t.x = 1 end))}
        """, "*2|$31|user_script:3: loop in gettable|$31|user_script:3: loop in settable");

    [Fact]
    public Task Arithmetic_reads_the_score_inf() => ScriptAssert.ReplyAsync("""
        return {'inf' + 1 .. '', -'-inf' .. ''}
        """, "*2|$3|inf|$3|inf");
}
