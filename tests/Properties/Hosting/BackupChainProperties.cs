using System.Text;
using RaftKv.Engine;
using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting.Backup;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Backup;
using RaftKv.Tests.Harness.Io;
using Xunit;

namespace RaftKv.Tests.Properties.Hosting;

public class BackupChainProperties
{
    private const string Home = "/backups";

    /// <summary>
    /// Takes a full backup and increments of random changes, also of dropped tenants and of partitions whose earlier keys are forgotten. Each
    /// moment must have the records of a full backup that was made at the same time.
    /// </summary>
    [SeededProperty(150)]
    public void Every_moment_of_a_chain_equals_a_full_backup(Seed seed)
    {
        var random = new SeededRandom(seed);
        var clock = new SteppedTime(DateTimeOffset.UnixEpoch.AddYears(56));
        var cuts = new MemoryCuts(clock);
        cuts.AddTenant("orders", 3, 7);
        var files = new SimulatedFileSystem(Home);
        var master = random.Below(2) == 0 ? null : SampleBackup.Master;
        var expected = new List<(DateTimeOffset Time, BackupSummary Full)>();
        var previous = default((Guid Id, EarlierCut Cut)?);
        for (var step = 1 + random.Below(8); step > 0; step--)
        {
            Change(cuts, random, clock);
            using var cut = new Owned(cuts.OpenAsync(CancellationToken.None).Result);
            var header = SampleBackup.Header with { Id = Guid.NewGuid(), Previous = previous?.Id, Time = cut.Value.Time };
            var file = BackupFiles.CreateAsync(files, Home, async stream =>
            {
                await new CutWriter(cut.Value, clock) { Since = previous?.Cut }.WriteAsync(stream, header, master, CancellationToken.None);
                return header;
            }).Result;
            Assert.StartsWith(Home, file.Path, StringComparison.Ordinal);
            var full = new CutWriter(cut.Value, clock).WriteAsync(Stream.Null, SampleBackup.Header, null, CancellationToken.None).Result.Summary;
            expected.Add((cut.Value.Time, full));
            cut.Value.KeepKeys(previous?.Cut.Id ?? 0);
            previous = (header.Id, new(cut.Value));
        }

        var directory = BackupDirectory.OpenAsync(files, Home, CancellationToken.None).Result;
        Assert.Equal(expected.Select(e => e.Time), directory.Moments.Select(m => m.Header.Time));
        Assert.All(directory.Backups, b => Assert.Null(directory.VerifyAsync(b, master, null, CancellationToken.None).Result.Problem));
        Assert.All(directory.CompareAsync(master, CancellationToken.None).Result.Moments, m => Assert.Null(m.Problem));
        foreach (var (moment, (_, full)) in directory.Moments.Zip(expected))
        {
            Assert.Null(moment.Problem);
            using var chain = directory.OpenAsync(moment, master, CancellationToken.None).Result;
            using var compared = directory.OpenAsync(moment, master, CancellationToken.None).Result;
            chain.Space = compared.Space = new(() => new MemoryStream(), null, 500 << random.Below(12));
            string[] tenants = random.Below(3) switch { 0 => ["orders"], 1 => ["default"], _ => [] };
            var merged = chain.CopyToAsync(Stream.Null, tenants, null, CancellationToken.None).Result;
            Assert.Equal(full.Tenants.Where(t => tenants is [] || t.Name == tenants[0]), merged.Tenants);
            Assert.All(compared.CompareAsync(CancellationToken.None).Result, Assert.Null);
        }
    }

    private static void Change(MemoryCuts cuts, SeededRandom random, SteppedTime clock)
    {
        clock.Advance(TimeSpan.FromMilliseconds(1 + random.Below(1_000)));
        var hasOrders = random.Below(6) != 0;
        if (!hasOrders)
        {
            // The next tenant of this name has other partitions.
            cuts.DropTenant("orders");
            cuts.AddTenant("orders", 100 + (uint)random.Below(1_000), 2_000 + (uint)random.Below(1_000));
        }

        var partitions = cuts.OpenAsync(CancellationToken.None).Result.Tenants.SelectMany(t => t.Partitions).Select(p => p.Number).ToList();
        for (var i = random.Below(40); i > 0; i--)
        {
            var key = Encoding.UTF8.GetBytes($"key-{random.Below(30)}");
            var value = random.Below(4) == 0 ? null : new byte[random.Below(random.Below(20) == 0 ? 100_000 : 100)];
            value?.AsSpan().Fill((byte)random.Below(256));
            var expireAt = random.Below(3) == 0 ? clock.GetUtcNow().ToUnixTimeMilliseconds() + random.Below(1_500) : 0;
            var (partition, hash) = (partitions[random.Below(partitions.Count)], (byte)random.Below(3));
            switch (random.Below(8))
            {
                case 0 when value is null:
                    cuts.Put(partition, [hash], null);
                    break;
                case 0:
                    var values = Enumerable.Range(0, random.Between(1, 5)).Select(_ => new byte[random.Below(2)]).ToList();
                    cuts.PutLargeHash(partition, [hash], hash == 0 ? 0 : ulong.MaxValue - hash, values, expireAt);
                    break;
                case 1:
                    // The last user key and the first element have the same bytes.
                    cuts.Put(partition, new RecordName("last key"u8.ToArray(), IsElement: random.Below(2) == 0), value);
                    break;
                default:
                    cuts.Put(partition, key, value, expireAt);
                    break;
            }
        }

        if (random.Below(3) == 0)
            cuts.Forget(partitions[random.Below(partitions.Count)]);
    }

    private sealed record Owned(IClusterCut Value) : IDisposable
    {
        public void Dispose() => Value.DisposeAsync().AsTask().Wait();
    }
}
