using RaftKv.Tests.Guests.Machines;

namespace RaftKv.Tests.Guests.Systemd;

/// <summary>A guest with a clone of the repository, and an administrator who types the lines of the manual into it.</summary>
internal sealed class Machine(Guest guest, int number)
{
    public const string Data = "/var/lib/raftkv", Settings = "/etc/raftkv/node.json", KeyFile = "/etc/raftkv/node.key";

    // A build takes too long under emulation, so "dotnet publish" copies a server that the host has built.
    private const string Shell = $$"""
        cd /root/clone
        export DOTNET_EnableWriteXorExecute=0 PATH=$PATH:/opt/raftkv RAFTKV_TOKEN=$(cat {{Data}}/admin-token 2>/dev/null)
        case $RAFTKV_TOKEN in '#'*) RAFTKV_TOKEN=$(raftkv key admin-token --data {{Data}} --key-file {{KeyFile}} || true);; esac
        dotnet() { [ "$*" = "publish src/Server -c Release -o /opt/raftkv" ] && mkdir -p /opt/raftkv && cp -a /root/published/. /opt/raftkv; }
        """;

    // Under emulation, most of a start goes into compiling code. The variables of .NET leave out what only makes that code faster or safer.
    private const string SlowMachine = """
        [Service]
        Environment=DOTNET_TC_CallCounting=0 DOTNET_TieredPGO=0 DOTNET_EnableWriteXorExecute=0
        Environment=RAFTKV_ELECTION_TIMEOUT_MS=10000 RAFTKV_HEARTBEAT_INTERVAL_MS=2000 RAFTKV_REQUEST_TIMEOUT_MS=120000
        Environment=RAFTKV_REPLACE_EMPTY_NODES_AFTER_MS=1h RAFTKV_REPLACE_LOST_NODES_AFTER_MS=1h RAFTKV_ARCHIVE_INTERVAL=20s
        """;

    public Guest Guest => guest;

    public string Node => $"n{number}";

    /// <summary>Gives the machine another version of the repository.</summary>
    /// <param name="server">Folder with that version's server.</param>
    /// <param name="deploy">That version's folder <c>deploy</c>.</param>
    public async Task CloneAsync(string server, string deploy)
    {
        await guest.RunAsync("rm -rf /root/published /root/clone/deploy");
        await guest.CopyInAsync(server, "/root/published");
        await guest.CopyInAsync(deploy, "/root/clone/deploy");
        await guest.WriteAsync("/etc/systemd/system/raftkv.service.d/slow.conf", SlowMachine);
    }

    public Task<string> RunAsync(string lines) => guest.RunAsync($"{Shell}\n{lines}");

    public Task<Outcome> TryAsync(string lines) => guest.TryAsync($"{Shell}\n{lines}");

    /// <summary>Adds a field, such as <c>"drain": "1s"</c>, to the node's settings.</summary>
    public Task AddSettingAsync(string field) => RunAsync($"sed -i '1a\\  {field},' {Settings}");

    public Task AwaitReadyAsync() => AwaitAsync("curl -sS --fail-with-body 127.0.0.1:8080/readyz");

    /// <summary>Repeats a command until it succeeds. The node's journal then goes to the guest's log, also after a failure.</summary>
    public async Task AwaitAsync(string command)
    {
        try
        {
            await guest.UntilAsync(command);
        }
        finally
        {
            await guest.TryAsync("journalctl -u raftkv -o cat --cursor-file /root/cursor");
        }
    }
}
