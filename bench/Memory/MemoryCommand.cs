using System.CommandLine;
using System.Net.Sockets;

namespace RaftKv.Bench.Memory;

/// <summary>Command <c>memory</c>: measures the memory and the disk space of a node with little data and many writes.</summary>
public static class MemoryCommand
{
    /// <summary>Creates the command.</summary>
    public static Command Create()
    {
        var server = new Option<FileInfo>("--server") { Description = "the host raftkv", Required = true };
        var writes = new Option<long>("--writes") { Description = "small writes after the data was loaded", DefaultValueFactory = _ => 10_000_000 };
        var container = new Option<int?>("--container") { Description = "MiB in which the load, a restart, a backup and a restore must fit" };
        var command = new Command("memory", "measure memory and disk space of one node with 25 MB of data") { server, writes, container };
        command.SetAction(async (parsed, cancellation) =>
        {
            if (parsed.GetValue(writes) < 1 || parsed.GetValue(container) < 1)
            {
                await Console.Error.WriteLineAsync("--writes and --container must be at least 1", cancellation);
                return 2;
            }

            var directory = Directory.CreateTempSubdirectory("raftkv-memory-").FullName;
            try
            {
                var run = new MemoryRun(parsed.GetValue(server)!.FullName, directory, parsed.GetValue(container) * (1L << 20), cancellation);
                return await run.RunAsync(parsed.GetValue(writes)) ? 0 : 1;
            }
            catch (Exception e) when (e is IOException or InvalidDataException or InvalidOperationException or SocketException or TimeoutException)
            {
                await Console.Error.WriteLineAsync($"failed: {e.Message}", cancellation);
                foreach (var log in Directory.EnumerateFiles(directory, "n1.log", SearchOption.AllDirectories))
                    await Console.Error.WriteLineAsync(
                        string.Join('\n', (await File.ReadAllLinesAsync(log, cancellation)).TakeLast(20)), cancellation);
                return 1;
            }
            finally
            {
                Directory.Delete(directory, recursive: true);
            }
        });
        return command;
    }
}
