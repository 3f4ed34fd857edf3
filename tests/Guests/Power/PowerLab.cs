using RaftKv.Tests.Guests.Machines;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Jepsenish.Nemesis;
using RaftKv.Tests.Jepsenish.Workloads;

namespace RaftKv.Tests.Guests.Power;

/// <summary>Shares one guest and one recording of each file system between the tests, and checks cuts.</summary>
public sealed class PowerLab : IDisposable
{
    private const int FillingBytes = 128 << 10, MostFillingWrites = 128;

    private static readonly string Server = RealCluster.BuiltServer();

    private readonly PowerMachine _machine = new();
    private readonly Dictionary<string, Task<Recording>> _recordings = [];
    private readonly int _respPort = FreePorts.Take(), _httpPort = FreePorts.Take();
    private Task? _boot;

    /// <summary>Chooses the writes and the cuts. The order of the recorded writes still differs between runs.</summary>
    internal static ulong Seed { get; } = CaseCount.Seeds(1).First();

    public void Dispose() => _machine.Dispose();

    internal async Task<Recording> GetRecordingAsync(string fileSystem)
    {
        await (_boot ??= _machine.BootAsync());
        return await (_recordings[fileSystem] = _recordings.GetValueOrDefault(fileSystem) ?? new Recorder(_machine, Seed).RecordAsync(fileSystem));
    }

    /// <inheritdoc cref="PowerMachine.CopyOutAsync"/>
    internal Task<string> CopyOutAsync(Recording recording, Cut cut) => _machine.CopyOutAsync(recording, cut);

    /// <summary>Starts a node on the host from a copy of the files after a cut. Returns the problems.</summary>
    /// <param name="restores">True to also verify and restore the archive.</param>
    internal async Task<List<string>> CheckAsync(Recording recording, Cut cut, bool restores)
    {
        var copy = await CopyOutAsync(recording, cut);
        using var node = ServerProcess.Start(Server,
            [.. _machine.Serve, $"--data={copy}/node", $"--resp=127.0.0.1:{_respPort}", $"--http=127.0.0.1:{_httpPort}"], $"{copy}/log");
        if (await node.Ready.WaitAsync(Host.Patience) is null)
        {
            await node.WaitAsync(Host.Patience);
            return [$"the node does not start: {node.LastError}"];
        }

        using var client = (await RespClient.TryConnectAsync(_respPort, Host.Patience))!;
        var problems = await recording.History.CompareAsync(client, cut.At, cut.At);
        if (await client.AskAsync("FLUSHALL") is { IsError: true } refusal)
            problems.Add($"the node does not write: {refusal.Text}");
        // A power cut is no damage, so the node must not need its repairs.
        string[] repairs = ["damage", "starts from an earlier checkpoint"];
        problems.AddRange(node.Errors.Where(line => repairs.Any(line.Contains)).Select(line => $"the node logs {line}"));
        if (restores && recording.RestorePoints.FindLast(point => point.Reported <= cut.At) is { } point)
        {
            problems.AddRange(await TryRestoreAsync($"{copy}/archive", point) is { } failure ? [failure]
                : (await recording.History.CompareAsync(client, point.Holds, cut.At)).Select(problem => $"after a restore, {problem}"));
        }

        return problems;
    }

    /// <summary>Starts a node in the guest, on the full disk after a cut. Returns the problems.</summary>
    internal async Task<List<string>> CheckFullDiskAsync(Recording recording, Cut cut)
    {
        await _machine.MountAsync(recording, cut, "df /data");
        try
        {
            if (await _machine.TryStartServerAsync() is { } log)
                return [$"the node does not start: {log}"];
            using var client = await _machine.ConnectAsync();
            var problems = await recording.History.CompareAsync(client, cut.At, cut.At);
            // A start deletes the files that the cut has left over, which can make room for some writes.
            var (writes, value) = (0, new string('v', FillingBytes));
            var reply = await client.AskAsync("SET", "filling", value);
            while (!reply.IsError && ++writes < MostFillingWrites)
                reply = await client.AskAsync("SET", $"filling:{writes}", value);
            if (reply.ErrorCode != "CLUSTERDOWN")
                problems.Add($"the disk is not full: after {writes} writes, one gets {reply.Text}");
            await _machine.KillServerAsync();
            return problems;
        }
        finally
        {
            await _machine.Guest.RunAsync("umount /data");
        }
    }

    private async Task<string?> TryRestoreAsync(string archive, RestorePoint point)
    {
        var verified = await Host.TryAsync(Server, "backup", "verify", archive, "--json");
        if (verified.ExitCode != 0)
            return $"the archive does not verify: {verified.Text}";
        if (!verified.Text.Contains(point.Time, StringComparison.Ordinal))
            return $"the reported restore point {point.Time} is lost";
        var restored = await Host.TryAsync(Server, "restore", archive, $"--endpoint=127.0.0.1:{_httpPort}");
        return restored.ExitCode == 0 ? null : $"the archive does not restore: {restored.Text}";
    }
}
