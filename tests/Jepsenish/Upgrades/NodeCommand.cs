using RaftKv.Tests.Jepsenish.Nemesis;

namespace RaftKv.Tests.Jepsenish.Upgrades;

/// <summary>Runs the command line of any version against a node.</summary>
internal static class NodeCommand
{
    /// <exception cref="InvalidOperationException">The command fails, or does not end.</exception>
    public static async Task RunAsync(string program, RealNode node, params string[] arguments)
    {
        using var process = ServerProcess.Start(program, [.. arguments, "--endpoint", $"127.0.0.1:{node.HttpPort}"], node.LogFile);
        if (!await process.WaitAsync(TimeSpan.FromMinutes(2)) || process.ExitCode != 0)
            throw new InvalidOperationException($"raftkv {string.Join(' ', arguments)} has failed: {process.LastError}");
    }
}
