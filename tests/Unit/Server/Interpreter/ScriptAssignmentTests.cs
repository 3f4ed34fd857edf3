using Xunit;

namespace RaftKv.Tests.Unit.Server.Interpreter;

/// <summary>An assignment reads its tables and keys in the order of Lua 5.1, and does not disturb a traversal.</summary>
public sealed class ScriptAssignmentTests
{
    [Fact]
    public Task A_key_is_read_before_its_variable_is_assigned() => ScriptAssert.ReplyAsync("""
        local t, n = {}, 1
        t[n], n = 'a', n + 1
        return {t[1], n}
        """, "*2|$1|a|:2");

    [Fact]
    public Task A_table_is_read_before_its_variable_is_assigned() => ScriptAssert.ReplyAsync("""
        local head = {}
        local tail = head
        for i = 1, 3 do local link = {i} tail.next, tail = link, link end
        return head.next.next.next[1]
        """, ":3");

    [Fact]
    public Task An_expression_that_is_only_a_variable_is_read_before_the_assignment_too() => ScriptAssert.ReplyAsync("""
        local t, n = {}, 1
        local old = t;
        (nil or t).x, t, old[(true and (n))], n = 'a', {}, 'b', 9
        return {old.x, old[1]}
        """, "*2|$1|a|$1|b");

    [Fact]
    public Task A_copied_key_keeps_its_value() => ScriptAssert.ReplyAsync("""
        local t, n, _ENV = {}, false, 1
        t[n], n = 'a', 2
        t[1 == n], n = t[false] .. 'b', 3
        t[-n], n = 'c', 4
        t[_ENV], _ENV = 'd', 5
        return t[false] .. t[-3] .. t[1]
        """, "$4|abcd");

    [Fact]
    public Task Comments_and_long_strings_are_not_repaired() => ScriptAssert.ReplyAsync("""
        local t, n = {}, 1; t = t --[==[ ]] t[n], n = ]==] t --[[ ( ]] [ --
        n --[=[ ]=] ], n = [=[t[n], n = t.x]]]=], 2; t.x = 1 -- t.x
        return t[1];
        """, "$15|t[n], n = t.x]]");

    [Fact]
    public Task Several_targets_can_use_the_assigned_variables() => ScriptAssert.ReplyAsync("""
        local t, n = {}, 1
        local old = t
        t[n + 1], t[n], n, t = 'b', 'a', 9, {}
        return {old, t}
        """, "*2|*2|$1|a|$1|b|*0");

    [Fact]
    public Task A_table_in_an_upvalue_is_read_before_its_variable_is_assigned() => ScriptAssert.ReplyAsync("""
        local t = {}
        local old = t
        local function f() local one = tonumber t.x, t = one('1'), {} end
        f()
        return {old.x, t.x or 0}
        """, "*2|:1|:0");

    [Fact]
    public Task A_table_in_an_upvalue_is_read_before_the_call_that_replaces_it() => ScriptAssert.ReplyAsync("""
        local t = {5}
        local old = t
        local function replace() t = {6} return 1 end
        local function write() t.x = replace() end
        local function read() return t[replace()] end
        write()
        t = old
        return {old.x, read()}
        """, "*2|:1|:5");

    [Theory]
    [InlineData("t[k] = v + 10")]
    [InlineData("rawset(t, k, v + 10)")]
    [InlineData("setmetatable({}, {__newindex = t})[k] = v + 10")]
    [InlineData("t[k] = nil t[k] = v + 10")]
    [InlineData("rawset(t, k, nil) rawset(t, k, v + 10)")]
    [InlineData("setmetatable(t, {})[k] = nil t[k] = v + 10")]
    public Task A_traversal_that_changes_each_field_visits_it_once(string change) => ScriptAssert.ReplyAsync($$"""
        local wrong = 0
        for _, ids in ipairs({ {100, 30, 20, 7, 10}, {10, 9, 1, 8}, {40, 18, 17, 12, 3, 16} }) do
          local t = {}
          for _, id in ipairs(ids) do t[id] = 100 end
          for k, v in pairs(t) do {{change}} end
          for _, id in ipairs(ids) do wrong = wrong + (t[id] == 110 and 0 or 1) end
        end
        return wrong
        """, ":0");

    [Theory]
    [InlineData("")]
    [InlineData("for i = 9, 20 do t[i] = nil end")]
    public Task A_sequence_that_began_with_its_end_is_visited_in_order(string between) => ScriptAssert.ReplyAsync($$"""
        local t, keys = {}, {}
        for i = 20, 9, -1 do t[i] = i end
        {{between}}
        for i = 1, 20 do t[i] = i end
        for k in pairs(t) do keys[#keys + 1] = k == #keys + 1 and k or nil end
        return #keys
        """, ":20");

    [Fact]
    public Task A_few_scattered_keys_do_not_make_the_array_huge() =>
        ScriptAssert.ReplyAsync("local t = {} for i = 3, 22 do t[2 ^ i + 1] = i end t[1] = 1 return t[2 ^ 22 + 1]", ":22");

    [Fact]
    public Task A_variable_named_ENV_does_not_hide_the_globals() => ScriptAssert.ReplyAsync("""
        local _ENV, _ENV_ = {type = 1}, 2
        local t = {_ENV = 3}
        return {type(_ENV), _ENV_, t._ENV}
        """, "*3|$5|table|:2|:3");

    [Fact]
    public Task An_error_behind_a_repaired_assignment_keeps_its_line() => ScriptAssert.ReplyAsync("""
        local t, n = {}, 1
        t[n],
        n = 1, 2
        error('here')
        """, "-ERR user_script:4: here script: SHA, on @user_script:4.");

    [Fact]
    public Task An_error_names_the_type_of_the_upvalue() => ScriptAssert.ReplyAsync("""
        local a, b, c, up = 1, 2, 3
        return select(2, pcall(function() return up.x end)):match('a nil value')
        """, "$11|a nil value");
}
