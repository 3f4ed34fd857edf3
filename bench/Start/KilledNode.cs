using System.Diagnostics;
using System.Globalization;
using System.Net;
using System.Net.Sockets;
using RaftKv.Bench.Load;
using RaftKv.Bench.Peers.Collections;
using RaftKv.Bench.Processes;

namespace RaftKv.Bench.Start;

/// <summary>A single node that is killed after a load, and then started several times from the files that the kill left.</summary>
internal sealed class KilledNode(string program, int keys, string directory) : IDisposable
{
    private const int Clients = 8, BatchBytes = 32 << 10, KeyBytes = 16;
    private static readonly TimeSpan StartLimit = TimeSpan.FromMinutes(10);

    private readonly RaftKvServer _server = RaftKvServer.Cluster(program, 1, Directory.CreateDirectory(directory).FullName)[0];

    public int Keys => keys;

    /// <summary>Peak resident memory before each kill.</summary>
    public List<double> RunningBytes { get; } = [];

    public List<(double Seconds, double ProcessorSeconds, double PeakBytes)> Restarts { get; } = [];

    private string Data => Path.Combine(directory, _server.Id);

    private string Saved => Path.Combine(directory, "killed");

    /// <summary>Creates the node and the keys with these numbers, overwrites keys one by one, and kills the node.</summary>
    public async Task LoadAsync(int[] created, int[] overwritten, int size, CancellationToken cancellation)
    {
        await StartAsync(0, cancellation);
        var load = new LoadOptions { EndPoints = [new("127.0.0.1", _server.RespPort)], Size = size };
        await Task.WhenAll(Enumerable.Range(0, Clients).Select(client => CreateKeysAsync(load, created, client, cancellation)));
        await LoadRun.PreloadAsync(load, overwritten, cancellation);
        RunningBytes.Add(_server.Process.PeakResidentBytes);
        _server.Process.Kill();
        if (Directory.Exists(Saved))
            Directory.Delete(Saved, recursive: true);
        Directory.Move(Data, Saved);
    }

    /// <summary>Measures a start. It uses a copy, because a checkpoint of one start would shorten the next one.</summary>
    public async Task<(double Seconds, double ProcessorSeconds, double PeakBytes)> RestartAsync(CancellationToken cancellation)
    {
        Copy(new DirectoryInfo(Saved), Data);
        var began = Stopwatch.GetTimestamp();
        await StartAsync(keys, cancellation);
        var restart = (Stopwatch.GetElapsedTime(began).TotalSeconds, _server.Process.ProcessorSeconds, _server.Process.PeakResidentBytes);
        _server.Process.Kill();
        Directory.Delete(Data, recursive: true);
        return restart;
    }

    public void Dispose() => _server.Dispose();

    /// <summary>Creates one client's share of the keys, with many keys in each command.</summary>
    private static async Task CreateKeysAsync(LoadOptions load, int[] numbers, int client, CancellationToken cancellation)
    {
        using var connection = await RespConnection.OpenAsync(load, cancellation);
        var value = new string('x', load.Size);
        var batch = Math.Clamp(BatchBytes / (KeyBytes + load.Size), 1, 100);
        for (var first = client * batch; first < numbers.Length; first += Clients * batch)
        {
            var names = numbers.Skip(first).Take(batch).Select(number => string.Create(CultureInfo.InvariantCulture, $"key:{number:D12}"));
            connection.Add(["MSET", .. names.SelectMany(name => new[] { name, value })]);
            await connection.ExchangeAsync(cancellation);
        }
    }

    private static void Copy(DirectoryInfo source, string target)
    {
        Directory.CreateDirectory(target);
        foreach (var directory in source.GetDirectories())
            Copy(directory, Path.Combine(target, directory.Name));
        foreach (var file in source.GetFiles())
        {
            // Otherwise the node's first sync would wait for the copy.
            using var copy = file.CopyTo(Path.Combine(target, file.Name)).OpenWrite();
            copy.Flush(flushToDisk: true);
        }
    }

    private Task StartAsync(int expected, CancellationToken cancellation)
    {
        _server.Process.Start();
        return ServerProcess.UntilAsync(
            "the node answers a read", () => CanReadAsync(expected, cancellation), [_server.Process], StartLimit, cancellation);
    }

    private async Task<bool> CanReadAsync(int expected, CancellationToken cancellation)
    {
        try
        {
            using var client = new TcpClient();
            await client.ConnectAsync(IPAddress.Loopback, _server.RespPort, cancellation);
            await client.GetStream().WriteAsync("DBSIZE\r\n"u8.ToArray(), cancellation);
            using var reader = new StreamReader(client.GetStream());
            if (await reader.ReadLineAsync(cancellation) is not [':', .. var count])
                return false;
            if (count != $"{expected}")
                throw new InvalidOperationException($"{program} has {count} keys instead of {expected}");
            return true;
        }
        catch (Exception e) when (e is SocketException or IOException)
        {
            return false;
        }
    }
}
