using System.Diagnostics;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Resp;

/// <summary>An empty redis-server 7.0 without files, for a comparison.</summary>
internal sealed class RedisProcess(Process process, int port) : IDisposable
{
    private const string Program = "/usr/bin/redis-server";

    public int Port => port;

    /// <summary>Starts the server. Skips the test if the machine has no such version.</summary>
    public static async Task<RedisProcess> StartAsync()
    {
        Skip.IfNot(File.Exists(Program), $"{Program} is missing: apt-get install redis-server");
        var port = FreePorts.Take();
        var process = Process.Start(new ProcessStartInfo(Program, ["--bind", "127.0.0.1", "--port", $"{port}", "--save", ""])
        {
            RedirectStandardOutput = true,

            // Scripts compare strings by the locale.
            Environment = { ["LC_ALL"] = "C" },
        })!;
        var redis = new RedisProcess(process, port);
        try
        {
            var log = "";
            while (!log.Contains("Ready to accept", StringComparison.Ordinal))
                log += await process.StandardOutput.ReadLineAsync() ?? throw new InvalidOperationException($"{Program} has ended: {log}");
            Skip.IfNot(log.Contains("version=7.0.", StringComparison.Ordinal), $"{Program} is not of version 7.0");
            return redis;
        }
        catch
        {
            redis.Dispose();
            throw;
        }
    }

    public void Dispose()
    {
        process.Kill();
        process.Dispose();
    }
}
