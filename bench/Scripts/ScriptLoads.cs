using System.Diagnostics;
using System.Globalization;
using System.Text.Json;
using RaftKv.Bench.Load;
using RaftKv.Bench.Peers;
using RaftKv.Bench.Peers.Collections;
using RaftKv.Bench.Processes;

namespace RaftKv.Bench.Scripts;

/// <summary>Loads that need scripts. Each returns its rate a second, and fails on a wrong result.</summary>
internal static class ScriptLoads
{
    private const string Release = "if redis.call('GET', KEYS[1]) ~= ARGV[1] then return false end return redis.call('DEL', KEYS[1])";

    private const string Consume = "redis.call('SET', KEYS[1], 0, 'EX', ARGV[1], 'NX') "
        + "return { redis.call('INCRBY', KEYS[1], 1), redis.call('PTTL', KEYS[1]) }";

    /// <summary>Each client acquires and releases a lock of its own. A refusal is a nil, which the connection rejects.</summary>
    public static Task<double> MeasureLocksAsync(LoadOptions load, CancellationToken cancellation) =>
        MeasureAsync(load, Release, async (connection, client, hash) =>
        {
            var (key, owner) = ($"lock:{client}", $"{Stopwatch.GetTimestamp()}");
            await WriteAsync(connection, ["SET", key, owner, "NX", "PX", "60000"], cancellation);
            await WriteAsync(connection, ["EVALSHA", hash, "1", key, owner], cancellation);
        }, cancellation);

    /// <summary>All clients count their requests in one key.</summary>
    public static async Task<double> MeasureLimiterAsync(LoadOptions load, CancellationToken cancellation)
    {
        var calls = 0;
        var rate = await MeasureAsync(load, Consume, (connection, _, hash) =>
        {
            Interlocked.Increment(ref calls);
            return WriteAsync(connection, ["EVALSHA", hash, "1", "limiter", "86400"], cancellation);
        }, cancellation);
        using var reader = await RespConnection.OpenAsync(load, cancellation);
        reader.Add("GETDEL", "limiter");
        var counted = await reader.ExchangeForTextAsync(cancellation);
        return counted == $"{calls}" ? rate : throw new InvalidDataException($"the limiter has counted {counted} of {calls} requests");
    }

    /// <summary>Installs bullmq into a directory, and starts the process for <see cref="MeasureJobsAsync"/>.</summary>
    public static async Task<WorkerProcess> StartBullmqAsync(string directory, CancellationToken cancellation)
    {
        foreach (var file in Directory.GetFiles(Path.Combine(AppContext.BaseDirectory, "Scripts")))
            File.Copy(file, Path.Combine(directory, Path.GetFileName(file)));
        var install = new ProcessStartInfo(NotInstalledException.Find("npm"), "ci --ignore-scripts --no-audit") { WorkingDirectory = directory };
        await ProgramRun.OutputAsync(install, cancellation);
        var bullmq = new WorkerProcess("bullmq", $"\"{Path.Combine(directory, "bullmq.js")}\"", NotInstalledException.Find("node"));
        await bullmq.StartAsync();
        return bullmq;
    }

    /// <summary>Three producers and three workers share one queue.</summary>
    public static async Task<double> MeasureJobsAsync(WorkerProcess bullmq, LoadOptions load, CancellationToken cancellation)
    {
        var request = new { ports = load.EndPoints.Select(node => node.Port), replicas = load.WaitReplicas, seconds = load.Duration.TotalSeconds };
        return double.Parse(await bullmq.AskAsync(JsonSerializer.Serialize(request)).WaitAsync(cancellation), CultureInfo.InvariantCulture);
    }

    private static ValueTask WriteAsync(RespConnection connection, ReadOnlySpan<string> command, CancellationToken cancellation)
    {
        connection.Add(command);
        connection.AddWait();
        return connection.ExchangeAsync(cancellation);
    }

    private static async Task<double> MeasureAsync(
        LoadOptions load, string script, Func<RespConnection, int, string, ValueTask> call, CancellationToken cancellation)
    {
        var connections = new List<RespConnection>();
        try
        {
            var hash = "";
            for (var i = 0; i < load.Clients; i++)
            {
                connections.Add(await RespConnection.OpenAsync(load with { EndPoints = [load.EndPoints[i % load.EndPoints.Count]] }, cancellation));
                connections[i].Add("SCRIPT", "LOAD", script);
                hash = await connections[i].ExchangeForTextAsync(cancellation);
            }

            var calls = await CallLoop.RunAsync(load, client => call(connections[client], client, hash), cancellation);
            return calls.Count / load.Duration.TotalSeconds;
        }
        finally
        {
            connections.ForEach(connection => connection.Dispose());
        }
    }
}
