using System.CommandLine;
using System.Globalization;
using System.Net;
using System.Net.Sockets;
using RaftKv.Bench.Load;
using RaftKv.Bench.Peers.Collections;
using RaftKv.Bench.Processes;

namespace RaftKv.Bench.Memory;

/// <summary>Command <c>elements</c>: measures the memory for an element as a slope, which leaves out the fixed buffers of a node.</summary>
public static class ElementsCommand
{
    private const int Pipeline = 1_000;

    private static readonly string[] Types = ["hash", "list", "set", "zset", "stream"];

    /// <summary>Creates the command.</summary>
    public static Command Create()
    {
        var server = new Option<FileInfo>("--server") { Description = "the host raftkv", Required = true };
        var types = new Option<string>("--types") { Description = "types of collections", DefaultValueFactory = _ => string.Join(',', Types) };
        var from = new Option<int>("--from") { Description = "elements at the first measurement", DefaultValueFactory = _ => 1_000_000 };
        var to = new Option<int>("--to") { Description = "elements at the second measurement", DefaultValueFactory = _ => 5_000_000 };
        var command = new Command("elements", "measure the memory for an element of a large collection") { server, types, from, to };
        command.SetAction(async (parsed, cancellation) =>
        {
            var (chosen, few, many) = (parsed.GetValue(types)!.Split(','), parsed.GetValue(from), parsed.GetValue(to));
            if (few < 1 || many <= few || chosen.Except(Types).Any())
            {
                await Console.Error.WriteLineAsync(
                    $"--from must be at least 1, --to must be greater, and --types are {string.Join(',', Types)}", cancellation);
                return 2;
            }

            try
            {
                foreach (var type in chosen)
                    await MeasureAsync(parsed.GetValue(server)!.FullName, type, few, many, cancellation);
                return 0;
            }
            catch (Exception e) when (e is IOException or InvalidDataException or InvalidOperationException or SocketException or TimeoutException)
            {
                await Console.Error.WriteLineAsync($"failed: {e.Message}", cancellation);
                return 1;
            }
        });
        return command;
    }

    private static async Task MeasureAsync(string program, string type, int few, int many, CancellationToken cancellation)
    {
        var directory = Directory.CreateTempSubdirectory("raftkv-elements-").FullName;
        try
        {
            using var node = RaftKvServer.Cluster(program, 1, directory)[0];
            // Records that have left the memory would flatten the slope.
            node.Process.Variables["RAFTKV_STORE_MEMORY_BYTES"] = (2L << 30).ToString(CultureInfo.InvariantCulture);
            node.Process.Start();
            await ServerProcess.UntilAsync("the node is ready", () => node.IsReadyAsync(cancellation), [node.Process], cancellation);
            var before = await FillAsync(node, type, 0, few, cancellation);
            var after = await FillAsync(node, type, few, many, cancellation);
            Console.WriteLine(string.Create(CultureInfo.InvariantCulture,
                $"{type,-7} {(after - before) / (many - few),4} bytes an element; resident {before >> 20} MiB, then {after >> 20} MiB; "
                + $"{node.Process.ProcessorSeconds:F1} s of processor time"));
        }
        finally
        {
            Directory.Delete(directory, recursive: true);
        }
    }

    /// <summary>Adds each element with a command of its own, and returns the resident bytes of the node.</summary>
    private static async Task<long> FillAsync(RaftKvServer node, string type, int from, int to, CancellationToken cancellation)
    {
        var address = new LoadOptions { EndPoints = [new DnsEndPoint("127.0.0.1", node.RespPort)] };
        using var connection = await RespConnection.OpenAsync(address, cancellation);
        var random = new Random(from);
        for (var element = from; element < to; element++)
        {
            var (name, value) = (CollectionLoad.Name(random.NextInt64(1_000_000_000_000_000)), CollectionLoad.Value(element));
            string[] words = type switch
            {
                "hash" => ["HSET", type, name, value],
                "list" => ["LPUSH", type, value],
                "set" => ["SADD", type, name],
                "zset" => ["ZADD", type, random.Next().ToString(CultureInfo.InvariantCulture), name],
                _ => ["XADD", type, "*", "field", value],
            };
            connection.Add(words);
            if ((to - 1 - element) % Pipeline == 0)
                await connection.ExchangeAsync(cancellation);
        }

        return node.Process.ResidentBytes;
    }
}
