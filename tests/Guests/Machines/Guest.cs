using System.Diagnostics;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Jepsenish.Nemesis;
using Xunit;

namespace RaftKv.Tests.Guests.Machines;

/// <summary>
/// A whole machine with Debian and systemd, in an emulator. The host controls it by SSH through a serial port.
/// Its console and all commands with their output go to <c>artifacts/guests/NAME.log</c>.
/// </summary>
internal sealed class Guest : IDisposable
{
    /// <summary>At a random address, the emulator would translate a program's code again for each process.</summary>
    private const string WithoutHardening = "norandmaps mitigations=off init_on_alloc=0";

    private readonly GuestOptions _options;
    private readonly string _image;
    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("raftkv-guest-");
    private readonly TextWriter _log;
    private readonly Stopwatch _age = Stopwatch.StartNew();
    private ServerProcess? _emulator, _connection;

    private Guest(GuestOptions options, string image)
    {
        (_options, _image) = (options, image);
        var logs = Directory.CreateDirectory(Host.InRepository("artifacts/guests"));
        _log = TextWriter.Synchronized(new StreamWriter(Path.Combine(logs.FullName, $"{Name}.log")) { AutoFlush = true });
    }

    public string Name => _options.Name;

    /// <summary>Arguments of <c>ssh</c> that use the open connection. The command follows them.</summary>
    private string[] Ssh => ["-F", InFolder("ssh"), "guest"];

    /// <summary>Boots a new machine.</summary>
    public static async Task<Guest> StartAsync(GuestOptions options)
    {
        var guest = new Guest(options, await Host.FindImageAsync());
        try
        {
            await guest.InstallAsync();
            return guest;
        }
        catch
        {
            guest.Dispose();
            throw;
        }
    }

    /// <summary>Runs lines of bash as root, up to the first one that fails. That fails the test.</summary>
    public async Task<string> RunAsync(string script) => (await TryAsync(script)).Require($"{Name}: {script}");

    /// <summary>Runs lines of bash as root, up to the first one that fails.</summary>
    public async Task<Outcome> TryAsync(string script, TimeSpan? patience = null)
    {
        _log.WriteLine($"[{_age.Elapsed:h\\:mm\\:ss}] $ {script}");
        var outcome = await Host.TryAsync(patience ?? Host.Patience, "ssh", [.. Ssh, "-n", $"exec 2>&1; set -eo pipefail\n{script}"]);
        _log.WriteLine($"{outcome.Text}\n[{_age.Elapsed:h\\:mm\\:ss}] exit code {outcome.ExitCode}");
        return outcome;
    }

    /// <summary>Repeats a command until it succeeds, and returns its last output.</summary>
    public Task<string> UntilAsync(string command) => RunAsync($$"""
        until said=$({ {{command}}; } 2>&1); do
          if [ $SECONDS -gt {{Host.Patience.TotalSeconds - 120}} ]; then echo "never true: $said"; exit 1; fi
          sleep 5
        done
        echo "$said"
        """);

    /// <summary>Writes a text file, and creates its folder.</summary>
    public Task WriteAsync(string path, string text) =>
        RunAsync($"mkdir -p \"$(dirname '{path}')\"; cat >'{path}' <<'END OF FILE'\n{text.TrimEnd('\n')}\nEND OF FILE");

    /// <summary>Copies the content of a folder of the host into a folder of the guest.</summary>
    public Task CopyInAsync(string from, string to) =>
        PipeAsync($"tar -C '{from}' -cS . | ssh \"$@\" 'mkdir -p \"{to}\" && tar -C \"{to}\" --no-same-owner -x'");

    /// <summary>Copies the content of a folder of the guest into a folder of the host.</summary>
    public Task CopyOutAsync(string from, string to) =>
        PipeAsync($"mkdir -p '{to}' && ssh \"$@\" -n 'tar -C \"{from}\" -cS .' | tar -C '{to}' --no-same-owner -x");

    /// <summary>Returns a port on the host's 127.0.0.1 that leads to a port on the guest's, until the guest stops.</summary>
    public async Task<int> ForwardAsync(int port)
    {
        var local = FreePorts.Take();
        await Host.RunAsync("ssh", ["-O", "forward", "-L", $"127.0.0.1:{local}:127.0.0.1:{port}", .. Ssh]);
        return local;
    }

    /// <summary>Lets systemd shut the machine down.</summary>
    public async Task ShutDownAsync()
    {
        // The connection can end before the answer.
        await TryAsync("systemctl poweroff");
        Assert.True(await _emulator!.WaitAsync(Host.Patience), $"{Name} does not shut down");
        CutPower();
    }

    /// <summary>Kills the emulator. The guest loses its memory, but its disks keep all that has reached them, flushed or not.</summary>
    public void CutPower()
    {
        _connection?.Dispose();
        _emulator?.Dispose();
        (_connection, _emulator) = (null, null);
        if (File.Exists(InFolder("console")))
            _log.WriteLine($"--- console\n{File.ReadAllText(InFolder("console"))}");
        foreach (var file in (string[])["console", "control", "master"])
            File.Delete(InFolder(file));
    }

    /// <summary>Starts the machine with the disks that it had, and waits until it takes commands. Other services may still be starting.</summary>
    public async Task BootAsync()
    {
        var card = _options.Link is var (network, number) ? network.CardOf(number) : ["-nic", "none"];
        // With room for only one processor, QEMU 7 leaves out memory barriers. A virtio device can then miss a request, and the guest hangs.
        var processors = $"{_options.Processors},maxcpus={Math.Max(2, _options.Processors)}";
        // The precompiled code of .NET needs AVX2, which Haswell has. With ERMS, the guest would copy memory byte by byte.
        _emulator = ServerProcess.Start("qemu-system-x86_64", [
            "-nodefaults", "-no-reboot", "-display", "none", "-accel", "tcg", "-cpu", "Haswell,-erms",
            "-smp", processors, "-m", $"{_options.MemoryMiB}", "-kernel", $"{_image}/kernel", "-initrd", $"{_image}/initrd",
            "-append", $"root=/dev/vda rw console=ttyS0 quiet panic=-1 net.ifnames=0 systemd.hostname={Name} {WithoutHardening}",
            "-drive", $"file={InFolder("root.qcow2")},if=none,id=root,cache=unsafe", "-device", "virtio-blk-pci,drive=root",
            "-serial", $"file:{InFolder("console")}", "-device", "virtio-rng-pci", "-device", "virtio-serial-pci",
            "-chardev", $"socket,id=control,path={InFolder("control")},server=on,wait=off", "-device", "virtserialport,chardev=control,name=control",
            .. card, .. _options.Devices,
        ], InFolder("emulator.log"));
        // The port tells its reader "end of file" while nobody is connected, so the connection comes first.
        await AwaitFileAsync("control");
        var proxy = $"ProxyCommand=socat - UNIX:{InFolder("control")}";
        _connection = ServerProcess.Start("ssh", ["-M", "-N", "-o", proxy, .. Ssh], InFolder("ssh.log"));
        await AwaitFileAsync("master");
        _log.WriteLine($"[{_age.Elapsed:h\\:mm\\:ss}] booted. For a shell: ssh {string.Join(' ', Ssh)}");
    }

    /// <summary>With RAFTKV_KEEP_GUESTS=1, this waits up to an hour until you power the guest off, so that you can look into it.</summary>
    public void Dispose()
    {
        if (Environment.GetEnvironmentVariable("RAFTKV_KEEP_GUESTS") == "1")
            _emulator?.WaitAsync(TimeSpan.FromHours(1)).Wait();
        CutPower();
        _log.Dispose();
        _folder.Delete(recursive: true);
    }

    private async Task InstallAsync()
    {
        await Host.RunAsync("qemu-img", "create", "-q", "-f", "qcow2", "-F", "raw", "-b", $"{_image}/root.img", InFolder("root.qcow2"));
        // Without a connection, ssh runs the proxy command. So it never looks up the name.
        await File.WriteAllTextAsync(InFolder("ssh"), $"""
            User root
            IdentityFile {_image}/key
            ControlPath {InFolder("master")}
            ProxyCommand false
            BatchMode yes
            # A request that waits alone must not depend on one interrupt of the serial port.
            ServerAliveInterval 5
            ServerAliveCountMax 1000
            StrictHostKeyChecking no
            UserKnownHostsFile /dev/null
            LogLevel ERROR
            """);
        await BootAsync();
        if (_options.Link is var (_, number))
        {
            var settings = $"[Match]\nName=eth0\n[Network]\nAddress=10.0.0.{number}/24\nLinkLocalAddressing=no";
            await WriteAsync("/etc/systemd/network/lan.network", settings);
            await RunAsync("systemctl --quiet enable --now systemd-networkd; /lib/systemd/systemd-networkd-wait-online --timeout=0");
        }
    }

    private async Task AwaitFileAsync(string name)
    {
        bool HasEnded() => !_emulator!.IsAlive || _connection?.IsAlive == false;
        await RealTime.Until(() => Task.FromResult(Path.Exists(InFolder(name)) || HasEnded()), Host.Patience);
        Assert.True(Path.Exists(InFolder(name)), $"{Name} does not boot. QEMU: {_emulator!.LastError}. SSH: {_connection?.LastError}");
    }

    private Task<string> PipeAsync(string pipeline)
    {
        _log.WriteLine($"[{_age.Elapsed:h\\:mm\\:ss}] {pipeline}");
        return Host.RunAsync("bash", ["-o", "pipefail", "-c", pipeline, "-", .. Ssh]);
    }

    private string InFolder(string name) => Path.Combine(_folder.FullName, name);
}
