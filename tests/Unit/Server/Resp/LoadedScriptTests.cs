using System.Text;
using RaftKv.Engine.State;
using RaftKv.Redis.Scripts;
using RaftKv.Redis.Scripts.Interpreter;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Resp;

/// <summary>A script from SCRIPT LOAD stays known on all nodes until SCRIPT FLUSH. bee-queue loads its scripts only at its start.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class LoadedScriptTests : IDisposable
{
    private const string Count = "return redis.call('INCR', 'k')", NoScript = "-NOSCRIPT No matching script. Please use EVAL.";
    private const string Scope = "default:0";

    /// <summary>Gives the scripts of a node their smallest limit, 4 MiB.</summary>
    private const long SmallInput = 16 << 20;

    private static readonly string Sha = ShaOf(Count), Unknown = ShaOf("return 0"), Call = $"EVALSHA {Sha} 0";

    private readonly RespNodes _nodes = new();

    public void Dispose() => _nodes.Dispose();

    [Fact]
    public async Task Loads_and_flushes_reach_all_nodes()
    {
        Assert.Equal(Sha, await DoAsync(0, Load(Count)));
        Assert.Equal([true, true, true], Have(Count));
        Assert.Equal("*1 :1", await DoAsync(1, $"SCRIPT EXISTS {Sha.ToUpperInvariant()}"));
        Assert.Equal($":1 +OK {NoScript}", await DoAsync(1, Call, "SCRIPT FLUSH", Call));
        Assert.Equal([false, false, false], Have(Count));
        Assert.All([0, 1, 2], node => Assert.Equal(0, _nodes[node].Server.Context.Memory.Used));
    }

    [Fact]
    public async Task Scripts_from_EVAL_displace_no_loaded_script()
    {
        _nodes[0].InputLimit = SmallInput;
        await DoAsync(0, Load(Count));
        _nodes.Restart(1);
        _nodes.Restart(2);
        string[] others = [.. Enumerable.Range(0, 60).Select(i => $"EVAL \"{Long(i)}\" 0")];
        await DoAsync(0, others);
        Assert.Equal(":1", await DoAsync(0, Call));
        Assert.EndsWith(" :2", await DoAsync(0, ["MULTI", .. others, Call, "EXEC"]), StringComparison.Ordinal);
        Assert.InRange(_nodes[0].Server.Context.Memory.Used, 3 << 20, 4 << 20);
    }

    [Fact]
    public async Task Beyond_the_limit_a_load_displaces_the_least_recently_used_one_and_EVAL_keeps_room()
    {
        _nodes[0].InputLimit = SmallInput;
        await DoAsync(0, Load(Count));
        await DoAsync(0, [.. Enumerable.Range(0, 100).SelectMany(i => new[] { Load(Long(i)), Call }), "EVAL \"return 0\" 0"]);
        Assert.Equal((true, false, true, true), (Have(Count)[0], Have(Long(0))[0], Have(Long(25))[0], Have("return 0")[0]));
        Assert.InRange(_nodes[0].Server.Context.Memory.Used, 4 << 20, 5 << 20);
    }

    [Theory]
    [InlineData("SET k 5 / @ / GET k / @", "+OK :6 6 :7")]
    [InlineData("MULTI / SET k 5 / @ / EXEC / GET k", "+OK +QUEUED +QUEUED *2 +OK :6 6")]
    [InlineData("EVALSHA ? 0 / @", NoScript + " :1")]
    [InlineData("SCRIPT EXISTS ? # short", "*3 :0 :1 :0")]
    [InlineData("MULTI / SCRIPT EXISTS # / EXEC", "+OK +QUEUED *1 *1 :1")]
    public async Task A_restarted_node_asks_the_others_for_a_script(string commands, string replies)
    {
        await DoAsync(1, Load(Count));
        _nodes.Restart(0);
        Assert.Equal(replies, await DoAsync(0, commands.Replace("@", Call).Replace("#", Sha).Replace("?", Unknown).Split(" / ")));
    }

    [Fact]
    public async Task A_node_fetches_more_scripts_than_one_answer_takes()
    {
        string[] sources = [.. Enumerable.Range(0, 20).Select(Long)];
        await DoAsync(1, [.. sources.Select(Load)]);
        _nodes.Restart(0);
        Assert.Equal("*20" + string.Concat(Enumerable.Repeat(" :1", 20)),
            await DoAsync(0, $"SCRIPT EXISTS {string.Join(' ', sources.Select(ShaOf))}"));
    }

    [Fact]
    public async Task A_node_that_has_just_started_waits_for_its_first_peer()
    {
        await DoAsync(1, Load(Count));
        _nodes.Restart(0);
        _nodes.Dead.UnionWith([1, 2]);
        var reply = DoAsync(0, Call);
        _nodes.Dead.Remove(2);
        Assert.Equal(":1", await reply);
    }

    [Fact]
    public async Task Another_tenant_fetches_no_script()
    {
        await DoAsync(1, Load(Count));
        Assert.Equal($"+OK {NoScript}", await DoAsync(0, $"AUTH orders {await _nodes[0].CreateTenantAsync("orders")}", Call));
    }

    [Fact]
    public async Task A_dead_node_does_not_delay_NOSCRIPT_and_a_stalled_one_delays_it_once()
    {
        _nodes.Dead.Add(2);
        Assert.Equal(NoScript, await DoAsync(0, Call));
        _nodes.Stalled.Add(1);
        var replies = DoAsync(0, Call, Call, Call);
        _nodes.Clock.Tick();
        Assert.False(replies.IsCompleted);
        _nodes.Clock.Tick();
        Assert.Equal($"{NoScript} {NoScript} {NoScript}", await replies);
    }

    [Fact]
    public async Task A_rolling_restart_keeps_scripts_that_nobody_calls()
    {
        string[] sources = [.. Enumerable.Range(0, 20).Select(Long), .. Enumerable.Range(0, 1500).Select(i => $"return {i}")];
        await DoAsync(0, ["SCRIPT FLUSH", .. sources.Select(Load)]);
        ServiceOf(0).Exchange.Load("orders:1", Sha, Encoding.ASCII.GetBytes(Count));
        _nodes.Run();
        for (var node = 0; node < 3; node++)
        {
            _nodes.Restart(node);
            await CopyAsync(node);
        }

        Assert.All(sources, source => Assert.Equal([true, true, true], Have(source)));
        Assert.Equal([true, true, true], Have(Count, "orders:1"));
        Assert.Equal([false, false, false], Have(Count));
    }

    [Fact]
    public async Task A_copy_displaces_no_script()
    {
        await DoAsync(1, [.. Enumerable.Range(0, 100).Select(i => Load(Long(i)))]);
        _nodes.Restart(0);
        _nodes[0].InputLimit = SmallInput;
        _nodes.Dead.UnionWith([1, 2]);
        await DoAsync(0, Load(Count));
        _nodes.Dead.Clear();
        await CopyAsync(0);
        Assert.True(Have(Count)[0]);
        Assert.InRange(_nodes[0].Server.Context.Memory.Used, 3 << 20, 4 << 20);
    }

    [Fact]
    public async Task A_node_that_has_missed_a_flush_does_not_undo_it()
    {
        await DoAsync(2, Load(Count), Call);
        _nodes.Dead.Add(2);
        await DoAsync(1, "SCRIPT FLUSH", Load("return 1"));
        _nodes.Dead.Clear();
        _nodes.Restart(0);
        Assert.Equal(NoScript, await DoAsync(0, Call));
        foreach (var node in new[] { 0, 1, 2 })
            await CopyAsync(node);
        Assert.Equal([false, false, false], Have(Count));
        Assert.Equal([true, true, true], Have("return 1"));
        await DoAsync(2, Load(Count));
        Assert.Equal([true, true, true], Have(Count));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_load_and_a_flush_keep_their_order_if_they_arrive_in_reverse(bool isLoadLater)
    {
        await DoAsync(0, isLoadLater ? "SCRIPT FLUSH" : Load(Count));
        await DoAsync(1, isLoadLater ? Load(Count) : "SCRIPT FLUSH");
        _nodes.Restart(2);
        foreach (var (_, question) in _nodes.Delivered.Where(message => message.To == 2).Reverse())
            _nodes[2].Server.Context.AnswerNode(question);
        Assert.Equal([isLoadLater, isLoadLater, isLoadLater], Have(Count));
    }

    [Fact]
    public async Task A_node_of_the_last_release_gets_only_the_messages_that_it_sends_itself()
    {
        _nodes.Earlier.Add(2);
        await DoAsync(0, Load(Count));
        Assert.Equal([true, true, true], Have(Count));
        await DoAsync(0, "SCRIPT FLUSH", Call);
        await CopyAsync(0);
        Assert.Equal([false, false, false], Have(Count));
        Assert.Equal([$"\u0001\u0001\t{Scope}{Count}", $"\u0001\u0002\t{Scope}"],
            _nodes.Delivered.Where(message => message.To == 2).Select(message => Encoding.ASCII.GetString(message.Question)));
    }

    private static string ShaOf(string source) => CompiledScript.ShaOf(Encoding.ASCII.GetBytes(source));

    private static string Load(string source) => $"SCRIPT LOAD \"{source}\"";

    /// <summary>Returns a source of 50 KB, whose code takes 100 KB.</summary>
    private static string Long(int number) => $"return #'{number}{new string('x', 50_000)}'";

    private ScriptService ServiceOf(int node) => (ScriptService)_nodes[node].Server.Context.Scripts!;

    /// <summary>Tells for each node whether it has a script, without a question to the others.</summary>
    private bool[] Have(string source, string scope = Scope) =>
        [.. Enumerable.Range(0, 3).Select(node => ServiceOf(node).Known.Find(scope, ShaOf(source)) is not null)];

    private Task<string> DoAsync(int node, params string[] commands)
    {
        _nodes[node].Executor.FeatureLevel = FeatureLevel.Current;
        return _nodes.DoAsync(_nodes[node].Connect(), commands);
    }

    private async Task CopyAsync(int node)
    {
        using var copier = new ScriptCopier(ServiceOf(node).Exchange, _nodes[node].Server.Context);
        var copied = copier.CopyAsync();
        await _nodes.RunUntilAsync(() => copied.IsCompleted);
        await copied;
    }
}
