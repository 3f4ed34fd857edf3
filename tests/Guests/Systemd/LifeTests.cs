using RaftKv.Tests.Guests.Machines;
using RaftKv.Tests.Harness;
using Xunit;
using static RaftKv.Tests.Guests.Systemd.Machine;

namespace RaftKv.Tests.Guests.Systemd;

/// <summary>
/// An encrypted cluster with an archive, installed by the manual. The data of n1 lies on its root disk, that of n2 on a disk in /etc/fstab,
/// and that of n3 on a disk that systemd does not know. A disk is a loop device, so that it can appear late.
/// </summary>
[Trait(Tier.Name, Tier.Wide.Guests)]
public sealed class LifeTests : IDisposable
{
    private const string Join = "\"join\": \"10.0.0.1:7001\"", AttachDisk = "losetup -f /root/disk", MountDisk = $"mount /root/disk {Data}";

    private readonly ThreeMachines _cluster = new();

    private Machine N1 => _cluster.All[0];

    private Machine N2 => _cluster.All[1];

    private Machine N3 => _cluster.All[2];

    [SkippableFact]
    public async Task A_cluster_keeps_its_keys_through_reboots_late_disks_and_the_worst_day()
    {
        await InstallAsync();
        await RebootWithLateDisksAsync();
        var keysOfCopy = await RecoverSurvivorAsync();
        await RestoreArchiveAsync();
        await PutBackCopyAsync(keysOfCopy);
    }

    public void Dispose() => _cluster.Dispose();

    /// <summary>Returns lines of the page for the worst day as the page tells a user of systemd to change them.</summary>
    private static string ForSystemd(string lines) => lines.Replace("data/n1", Data, StringComparison.Ordinal)
        + (lines.Contains("raftkv ", StringComparison.Ordinal) ? $" --key-file {KeyFile}" : "");

    private static string WorstDay(string text) => ForSystemd(Manual.Block("worst-day.md", text));

    private static Task<string> StopAndMoveAsideAsync(Machine machine, string name) =>
        machine.RunAsync($"systemctl stop raftkv\n{WorstDay("mv data/n1").Replace("aside", name, StringComparison.Ordinal)}");

    private static Task StartAsync(Machine machine) => machine.RunAsync(Manual.Span("worst-day.md", "systemctl enable"));

    private async Task InstallAsync()
    {
        var server = await Host.FindNativeServerAsync();
        await _cluster.BootAsync("life");
        await _cluster.EachAsync(machine => machine.CloneAsync(server, Host.InRepository("deploy")));
        foreach (var machine in (Machine[])[N2, N3])
            await machine.RunAsync($"truncate -s 4G /root/disk; mkfs.ext4 -q -L kv-data /root/disk; mkdir {Data}");
        await N2.RunAsync($"echo '{Manual.Block("install.md", "by-label")}' >>/etc/fstab; systemctl daemon-reload; {AttachDisk}");
        await N3.RunAsync(MountDisk);
        await _cluster.InstallAsync(Manual.Block("cluster.md", "useradd"));
        var encrypt = Manual.Block("install.md", "key create").Split('\n');
        await _cluster.ShareAsync(encrypt[0], KeyFile);
        await _cluster.EachAsync(async machine =>
        {
            await machine.AddSettingAsync(Manual.Span("install.md", "\"keyFile\""));
            await machine.AddSettingAsync(Manual.Span("install.md", "\"archive\""));
            await machine.RunAsync($"{encrypt[1]}\n{Manual.Block("install.md", "install -d")}\nsystemctl daemon-reload");
        });
        await _cluster.StartAsync(isEncrypted: true);
        await _cluster.CheckAndWriteAsync(N1);
        await N2.RunAsync($"mountpoint {Data}; test -f {Data}/keys");
    }

    private async Task RebootWithLateDisksAsync()
    {
        await N1.Guest.ShutDownAsync();
        await _cluster.CheckAndWriteAsync(N2);
        // The manual's files reach the disk within half a minute. The node's own must not need that.
        await _cluster.EachAsync(machine => machine == N1 ? Task.CompletedTask : machine.RunAsync("sync -f /etc"));
        await _cluster.CheckAndWriteAsync(N3);
        N2.Guest.CutPower();
        N3.Guest.CutPower();
        await _cluster.EachAsync(machine => machine.Guest.BootAsync());

        // Only n2 and n3 have the last keys. Neither may go on without them. By default, systemd would give up a disk after 90 s.
        await N3.AwaitAsync("curl -s 127.0.0.1:8080/readyz | grep empty");
        await N2.AwaitAsync("[ $(cut -d. -f1 /proc/uptime) -gt 150 ]");
        Assert.Equal("0", await N2.RunAsync("systemctl show raftkv -P MainPID"));
        await N3.RunAsync(MountDisk);
        await N3.AwaitAsync("curl -fs 127.0.0.1:8080/servingz");
        await N2.RunAsync(AttachDisk);
        await _cluster.EachAsync(machine => machine.AwaitReadyAsync());
        await _cluster.CheckAndWriteAsync(N1);
        Assert.DoesNotContain("replaced", await N1.RunAsync("raftkv status"), StringComparison.Ordinal);
    }

    /// <summary>Returns the number of keys in the copy that the page asks for.</summary>
    private async Task<int> RecoverSurvivorAsync()
    {
        await N2.RunAsync(Manual.Span("worst-day.md", "systemctl disable"));
        await N3.RunAsync(Manual.Span("worst-day.md", "systemctl disable"));
        await N1.RunAsync($"systemctl stop raftkv\n{WorstDay("cp -a")}");
        var keysOfCopy = _cluster.Keys;
        await RecoverAndStartAsync();
        foreach (var machine in (Machine[])[N2, N3])
        {
            await StopAndMoveAsideAsync(machine, "before-recovery");
            await machine.AddSettingAsync(Join);
            await StartAsync(machine);
        }

        await _cluster.EachAsync(machine => machine.AwaitReadyAsync());
        await _cluster.CheckAndWriteAsync(N3);
        return keysOfCopy;
    }

    private async Task RestoreArchiveAsync()
    {
        // Of two later backups, the second has begun after the last write.
        await N2.RunAsync("touch /root/written");
        await N2.AwaitAsync("[ $(find /mnt/backup -type f -name '*.raftkv' -newer /root/written | wc -l) -ge 2 ]");
        Assert.Equal(new Outcome(1, ""), await N2.TryAsync($"grep -rl value1 {Data} /mnt/backup"));
        await _cluster.EachAsync(async machine =>
        {
            await StopAndMoveAsideAsync(machine, "before-restore");
            await machine.RunAsync($"sed -i '/\"join\"/d' {Settings}");
        });
        var points = await N2.RunAsync(WorstDay("backup verify /backups").Replace("/backups", "/mnt/backup", StringComparison.Ordinal));
        await _cluster.EachAsync(StartAsync);
        await _cluster.EachAsync(machine => machine.AwaitReadyAsync());
        // The new cluster can have written to the archive by now. The last line of the list ends with the id of the old one.
        var source = $"/mnt/backup --from-cluster {points.Split('\t')[^1]}";
        await N2.RunAsync(WorstDay("raftkv restore /backups").Replace("/backups", source, StringComparison.Ordinal));
        await _cluster.CheckAndWriteAsync(N3);
    }

    private async Task PutBackCopyAsync(int keysOfCopy)
    {
        await _cluster.EachAsync(machine => StopAndMoveAsideAsync(machine, "before-copy"));
        await N1.RunAsync(ForSystemd(Manual.Span("worst-day.md", "cp -a data/n1-copy")));
        _cluster.Keys = keysOfCopy;
        // The archive has the later backups of the first recovery.
        await RecoverAndStartAsync(" --accept-loss");
    }

    private async Task RecoverAndStartAsync(string flags = "")
    {
        Assert.Equal(1, (await N1.TryAsync(ForSystemd("raftkv recover --data data/n1"))).ExitCode);
        await N1.RunAsync(WorstDay("--only-survivor").Replace("/backups", "/mnt/backup", StringComparison.Ordinal) + flags);
        await StartAsync(N1);
        await N1.AwaitReadyAsync();
        await _cluster.CheckAndWriteAsync(N1);
    }
}
