using System.CommandLine;
using System.Diagnostics;
using System.Globalization;
using System.Text;
using System.Text.Json;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting;
using RaftKv.Hosting.Backup;

namespace RaftKv.Bench.Restore;

/// <summary>
/// Command <c>chain</c>: restores a day's chain, a full backup of the same keys, and one of its ten tenants from a distant store. Each restore gets
/// a new embedded node.
/// </summary>
public static class ChainCommand
{
    private const int ValueBytes = 1_000, Tenants = 10, Increments = ArchiveKeeper.MaxIncrements;

    /// <summary>Creates the command.</summary>
    public static Command Create()
    {
        var size = new Option<int>("--megabytes") { Description = "values, of which half are in the increments", DefaultValueFactory = _ => 128 };
        var delay = new Option<int>("--delay") { Description = "milliseconds until the store answers", DefaultValueFactory = _ => 50 };
        var port = new Option<int>("--port") { Description = "port of the node", DefaultValueFactory = _ => 7531 };
        var command = new Command("chain", "measure the restore of a day's chain, and of one tenant, from a distant store") { size, delay, port };
        command.SetAction(async (parsed, cancellation) =>
        {
            var home = Directory.CreateTempSubdirectory("raftkv-chain-").FullName;
            var (store, keys) = (new DistantStore(home, TimeSpan.FromMilliseconds(parsed.GetValue(delay))), parsed.GetValue(size) * 1_000 / Tenants);
            try
            {
                await WriteChainAsync(Directory.CreateDirectory(Path.Combine(home, "chain")).FullName, keys, cancellation);
                var length = 0L;
                var chain = await RestoreAsync("chain", [], async node =>
                    length = (await node.BackupAsync(Path.Combine(home, "full"), cancellationToken: cancellation)).Length);
                var limit = (3 * (await RestoreAsync("full", [])).Seconds) + 20;
                var share = (await RestoreAsync("full", ["t5"])).Bytes / (double)length;
                Console.WriteLine(string.Create(CultureInfo.InvariantCulture,
                    $"a day's chain: {chain.Seconds:F1} s, limit {limit:F1} s; one tenant of ten: {share:P1} of the bytes, limit 25 %"));
                return chain.Seconds <= limit && share <= 0.25 ? 0 : 1;
            }
            finally
            {
                Directory.Delete(home, recursive: true);
            }

            async Task<(double Seconds, long Bytes)> RestoreAsync(string bucket, string[] tenants, Func<RaftKvNode, Task>? afterwards = null)
            {
                var options = new RaftKvOptions
                {
                    NodeName = "n1", DataDirectory = Path.Combine(home, $"{Guid.NewGuid()}"), BackupStores = [store.Store],
                    Members = [new("n1", $"127.0.0.1:{parsed.GetValue(port)}")], RequestTimeout = TimeSpan.FromSeconds(30),
                };
                await using var node = await RaftKvNode.StartAsync(options, cancellationToken: cancellation);
                await node.FirstReady;
                var (began, used) = (Stopwatch.GetTimestamp(), Environment.CpuUsage.TotalTime);
                var report = await node.RestoreAsync($"s3://{bucket}", new() { Tenants = tenants }, cancellation);
                var (seconds, (requests, bytes)) = (Stopwatch.GetElapsedTime(began).TotalSeconds, store.ResetCounts());
                Console.WriteLine(string.Create(CultureInfo.InvariantCulture,
                    $"{bucket,-5}  {report.Tenants.Sum(t => t.Keys)} keys in {seconds:F1} s  {requests} reads of {bytes / 1e6:F1} MB  "
                    + $"processor {(Environment.CpuUsage.TotalTime - used).TotalSeconds:F1} s"));
                await (afterwards?.Invoke(node) ?? Task.CompletedTask);
                return (seconds, bytes);
            }
        });
        return command;
    }

    /// <summary>The full backup has the even keys of each tenant. The increments take turns with the odd ones, so all of them overlap.</summary>
    private static async Task WriteChainAsync(string directory, int keys, CancellationToken cancellation)
    {
        var (start, previous, value, random) = (DateTimeOffset.UtcNow.AddDays(-1), default(Guid?), new byte[ValueBytes], new Random(1));
        var tenants = Enumerable.Range(1, Tenants).Select(i => (uint)i).Select(i => new BackupTenant
        {
            Name = $"t{i}",
            Record = JsonElement.Parse(new TenantRecord { Id = i, InitialPartitionCount = 1, Partitions = [new(i, 1)] }.Write()),
            Partitions = [new() { Number = i }],
        }).ToList();
        using var records = new PooledBuffer();
        for (var minute = 0; minute <= Increments; minute++)
        {
            var header = new BackupHeader { Id = Guid.NewGuid(), Previous = previous, Cluster = "0", Time = start.AddMinutes(minute), Needs = 2 };
            await using var file = File.Create(Path.Combine(directory, BackupName.Of(header)));
            using var writer = await BackupWriter.BeginAsync(file, header, tenants, null, cancellation);
            for (var partition = 1U; partition <= Tenants; partition++)
            {
                records.Clear();
                for (var (key, step) = minute == 0 ? (0, 2) : ((2 * minute) - 1, 2 * Increments); key < keys; key += step)
                {
                    // Half of the value can be compressed, as in most data.
                    random.NextBytes(value.AsSpan(0, ValueBytes / 2));
                    TransferredRecords.Write(records, Encoding.ASCII.GetBytes(key.ToString("D10", CultureInfo.InvariantCulture)), new(1, 0), value);
                }

                await writer.WriteAsync(partition, records.Memory, replaces: false, cancellation);
            }

            await writer.CompleteAsync(cancellation);
            previous = header.Id;
        }
    }
}
