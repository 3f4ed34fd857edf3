using RaftKv.Tests.Guests.Machines;
using Xunit;

namespace RaftKv.Tests.Guests.Systemd;

/// <summary>The three machines of cluster.md, and the keys that their cluster has acknowledged.</summary>
internal sealed class ThreeMachines : IDisposable
{
    private const int KeysAtOnce = 5;

    private readonly GuestNetwork _network = new();
    private readonly Machine[] _machines = new Machine[3];
    private string _token = "";

    public IReadOnlyList<Machine> All => _machines;

    /// <summary>The cluster must have the keys from 1 to this number, and no later one. A return to earlier data lowers it.</summary>
    public int Keys { get; set; }

    /// <summary>Boots the machines. Their logs begin with the name.</summary>
    public Task BootAsync(string name) => Task.WhenAll(Enumerable.Range(1, _machines.Length).Select(async number =>
        _machines[number - 1] = new(await Guest.StartAsync(new($"{name}-n{number}") { Link = (_network, number), MemoryMiB = 2048 }), number)));

    public Task EachAsync(Func<Machine, Task> step) => Task.WhenAll(_machines.Select(step));

    /// <summary>Runs lines that create a file on the first machine, and copies that file to the others.</summary>
    public async Task ShareAsync(string lines, string path)
    {
        await All[0].RunAsync(lines);
        var text = await All[0].RunAsync($"cat {path}");
        await Task.WhenAll(All.Skip(1).Select(machine => machine.RunAsync($"umask 077; echo '{text}' >{path}")));
    }

    /// <summary>Takes steps 1 to 3 of cluster.md.</summary>
    public async Task InstallAsync(string lines)
    {
        await ShareAsync(Manual.Block("cluster.md", "openssl rand"), "cluster.secret");
        await EachAsync(machine => machine.RunAsync($"{lines}\nsed -i '/\"id\":/s/n1/{machine.Node}/' {Machine.Settings}"));
    }

    /// <summary>Takes steps 4 and 5 of cluster.md, and connects a client.</summary>
    public async Task StartAsync(bool isEncrypted = false)
    {
        var start = Manual.Block("cluster.md", "enable --now").Replace("raftkv -f", "raftkv", StringComparison.Ordinal);
        await EachAsync(machine => machine.RunAsync(start));
        await EachAsync(machine => machine.AwaitReadyAsync());
        var check = Manual.Block("cluster.md", "export RAFTKV_TOKEN");
        if (isEncrypted)
            check = check.Replace($"cat {Machine.Data}/admin-token", Manual.Span("cluster.md", "key admin-token"), StringComparison.Ordinal);
        // The command waits only for 5 s.
        await All[1].RunAsync($"for try in $(seq 20); do\n{check} && exit\ndone; false");
        var said = await All[0].RunAsync($"exec 2>/dev/null\n{Manual.Block("cluster.md", "ACCESS_TOKEN=")}\necho; echo $ACCESS_TOKEN");
        Assert.StartsWith("OK\nhello\nhello\n", said, StringComparison.Ordinal);
        _token = said.Split('\n')[^1];
    }

    /// <summary>Checks that a machine's node has exactly the acknowledged keys, and writes some more there.</summary>
    public async Task CheckAndWriteAsync(Machine at)
    {
        var client = $"redis-cli --no-auth-warning -a {_token}";
        var stored = await at.RunAsync($"{client} mget $(seq -f key%g {Keys + KeysAtOnce}) | grep -v '^$' || true");
        Assert.Equal(string.Join('\n', Enumerable.Range(1, Keys).Select(key => $"value{key}")), stored);
        var answers = await at.RunAsync($"for key in $(seq {Keys + 1} {Keys + KeysAtOnce}); do echo set key$key value$key; done | {client}");
        Assert.Equal(Enumerable.Repeat("OK", KeysAtOnce), answers.Split('\n'));
        Keys += KeysAtOnce;
    }

    public void Dispose()
    {
        // A machine that has not booted is missing.
        foreach (var machine in _machines)
            machine?.Guest.Dispose();
        _network.Dispose();
    }
}
