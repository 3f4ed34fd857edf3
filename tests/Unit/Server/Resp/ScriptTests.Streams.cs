using RaftKv.Hosting.Tenants;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Resp;

/// <summary>Commands of streams that end early near a limit, unless a script calls them.</summary>
public sealed partial class ScriptTests
{
    [Theory]
    [InlineData(400, 0)]
    [InlineData(0, 12_000)]
    public async Task A_delivery_near_the_quota_is_whole_or_refused(long maxElements, long maxBytes)
    {
        await FillStreamAsync(350, new TenantSettings { MaxElements = maxElements, MaxBytes = maxBytes });
        var deliver = Eval("return #redis.call('XREADGROUP', 'GROUP', 'g', 'c', 'COUNT', ARGV[1], 'STREAMS', 'k', '>')[1][2]");
        Assert.StartsWith("-QUOTA ", await RunAsync($"{deliver} 350"), StringComparison.Ordinal);
        Assert.StartsWith(":200 *4 :200 ", await RunAsync($"{deliver} 200 / XPENDING k g"), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(0)]
    [InlineData(10_000)]
    public async Task A_script_sees_the_length_after_its_approximate_trim(long maxElements)
    {
        await FillStreamAsync(700, new TenantSettings { MaxElements = maxElements });
        var add = Eval("redis.call('XADD', 'k', 'MAXLEN', '~', 700, '*', 'f', 1) return redis.call('XLEN', 'k')");
        Assert.Equal(":700 :700 :700", await RunAsync($"{add} / {add} / XLEN k"));
    }

    [Theory]
    [InlineData("#redis.call('XREAD', 'COUNT', 5, 'STREAMS', 'k', 0)[1][2]")]
    [InlineData("#redis.call('XREADGROUP', 'GROUP', 'g', 'c', 'COUNT', 5, 'STREAMS', 'k', '>')[1][2]")]
    [InlineData("#redis.call('XREADGROUP', 'GROUP', 'g', 'c', 'COUNT', 5, 'STREAMS', 'k', 0)[1][2]")]
    [InlineData("#redis.call('XAUTOCLAIM', 'k', 'g', 'd', 0, 0, 'COUNT', 5)[2]")]
    [InlineData("redis.call('XTRIM', 'k', 'MAXLEN', '~', 295)")]
    public async Task A_command_does_all_its_work_after_half_of_a_ceiling_is_used(string count)
    {
        await FillStreamAsync(300, new TenantSettings());
        await RunAsync($"XREADGROUP GROUP g c COUNT 10 STREAMS k > / SETRANGE long {1 << 20} x");
        // Each SETRANGE writes the whole value.
        Assert.Equal(":5", await RunAsync(Eval($"for i = 1, 17 do redis.call('SETRANGE', 'long', i, 'y') end return {count}")));
    }

    [Theory]
    [InlineData(0, 1)]
    [InlineData(17, 1)]
    [InlineData(0, 300)]
    [InlineData(30, 500_000)]
    public async Task A_script_sees_the_rest_of_a_long_stream_that_it_has_trimmed(int writtenMebibytes, int keptLength)
    {
        await FillStreamAsync(0, new TenantSettings());
        for (var i = 0; i < 11; i++)
            await RunAsync(Eval("for i = 1, 950 do redis.call('XADD', 'k', '*', 'f', i) end"));
        await RunAsync(Eval($"for i = 1, 5 do redis.call('XADD', 'k', '*', 'f', string.rep('v', {keptLength})) end"));
        await RunAsync($"SETRANGE long {1 << 20} x");
        var seen = await RunAsync(Eval($"for i = 1, {writtenMebibytes} do redis.call('SETRANGE', 'long', i, 'y') end "
            + "redis.call('XTRIM', 'k', 'MAXLEN', 5) return {redis.call('XLEN', 'k'), redis.call('MEMORY', 'USAGE', 'k')}"));
        Assert.Equal($"*2 :5 {await RunAsync("MEMORY USAGE k")}", seen);
    }

    private async Task FillStreamAsync(int entries, TenantSettings settings)
    {
        var token = await TurnAsync(_fixture.CreateTenantAsync("orders", settings));
        var fill = Eval($"for i = 1, {entries} do redis.call('XADD', 'k', '*', 'f', i) end");
        Assert.Equal("+OK +OK $-1", await RunAsync($"AUTH orders {token} / XGROUP CREATE k g 0 MKSTREAM / {fill}"));
    }
}
