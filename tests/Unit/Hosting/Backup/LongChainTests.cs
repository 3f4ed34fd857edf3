using RaftKv.Engine;
using RaftKv.Engine.Encryption;
using RaftKv.Engine.Io;
using RaftKv.Hosting.Backup;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Backup;
using RaftKv.Tests.Unit.Server.Cli;
using RaftKv.Tests.Unit.Server.Http;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting.Backup;

/// <summary>Time, bytes and memory that it takes to read backups.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class LongChainTests
{
    private const string Url = "s3://b";

    private readonly MemoryObjects _objects = new();
    private readonly SteppedTime _clock = new(DateTimeOffset.UnixEpoch.AddYears(56));
    private readonly Random _random = new(1);
    private readonly MemoryCuts _cuts;
    private (Guid Id, EarlierCut Cut)? _last;
    private MasterKey? _master;

    public LongChainTests() => _cuts = new(_clock);

    [Fact]
    public async Task A_day_of_increments_comes_from_a_distant_store_in_seconds()
    {
        for (var minute = 0; minute <= ArchiveKeeper.MaxIncrements; minute++)
        {
            _cuts.Put(0, [(byte)(minute % 20)], RandomBytes(5_000));
            await AddFileAsync();
        }

        DelayReads(TimeSpan.FromMilliseconds(50));
        var (began, expected) = (Ambient.Time.GetTimestamp(), await DigestsOfClusterAsync());
        Assert.Equal(expected, (await RestoreAsync()).Digests);
        Assert.Equal(ArchiveKeeper.MaxIncrements + 1, (await BackupVerification.RunAsync(_objects.Store, Url)).RestorePoints.Count);
        await Assert.ThrowsAsync<BackupChoiceException>(() => RestoreAsync("misspelled"));
        Assert.InRange(Ambient.Time.GetElapsedTime(began).TotalSeconds, 1, 20);
    }

    [Theory]
    [InlineData(1)]
    [InlineData(3)]
    public async Task The_receiver_gets_pieces_while_the_store_is_slow(int files)
    {
        for (byte file = 0; file < files; file++)
        {
            _cuts.Put(0, [file], RandomBytes(1_500_000));
            await AddFileAsync();
        }

        DelayReads(TimeSpan.FromSeconds(25));
        var (digests, silence) = await RestoreAsync();
        Assert.Equal(await DigestsOfClusterAsync(), digests);
        Assert.InRange(silence.TotalSeconds, 1, KeepAliveWriter.Interval.TotalSeconds + 1);
    }

    /// <summary>With 6 MiB under way, each request takes 48 s on a link of 128 KiB a second.</summary>
    [Fact]
    public async Task Parallel_reads_have_the_time_to_share_a_slow_link()
    {
        for (var i = 0; i < FileSequence.ParallelFiles; i++)
            _objects.Objects[$"{i}"] = new byte[RangeStream.MaxBytes / FileSequence.ParallelFiles];
        DelayReads(TimeSpan.FromSeconds(48));
        var place = new BackupPlaces(new PhysicalFileSystem(), _objects.Store).ForReading(Url);
        using var files = new FileSequence(place, await place.ListAsync(default));
        await using var first = files.OpenNext();
        Assert.Equal(1, await first.ReadAsync(new byte[1]));
    }

    [Theory]
    [InlineData(false, 1)]
    [InlineData(true, 1)]
    [InlineData(true, 2)]
    public async Task One_tenant_of_ten_takes_less_than_a_quarter_of_the_bytes(bool isEncrypted, int files)
    {
        _master = isEncrypted ? MasterKey.Parse(MasterKey.CreateText(), "the test") : null;
        await AddTenTenantsAsync(files);
        foreach (var tenant in new[] { "default", "t1", "t5", "t10" })
        {
            var before = _objects.BytesRead;
            Assert.Equal(await DigestsOfClusterAsync(tenant), (await RestoreAsync(tenant)).Digests);
            Assert.InRange(_objects.BytesRead - before, 1, _objects.Objects.Values.Sum(o => o.Length) / 4);
        }
    }

    [Fact]
    public async Task Damage_ends_the_restores_of_the_tenants_that_need_its_bytes()
    {
        await AddTenTenantsAsync(1);
        var (name, bytes) = Assert.Single(_objects.Objects);
        _objects.Objects[name] = bytes[..^1];
        Assert.Matches("is incomplete", (await Assert.ThrowsAsync<IOException>(() => RestoreAsync("t1"))).Message);
        (_objects.Objects[name] = bytes)[^10_000] ^= 1;
        Assert.Matches("is damaged", (await Assert.ThrowsAsync<IOException>(() => RestoreAsync("t10"))).Message);
        Assert.Equal(await DigestsOfClusterAsync("t1"), (await RestoreAsync("t1")).Digests);
    }

    [SkippableFact]
    [Trait(Tier.Name, Tier.Wide.Cli)]
    [Trait(Timing.Name, Timing.Real)]
    public async Task A_day_of_large_values_and_many_tenants_is_read_in_half_the_heap_of_a_small_container()
    {
        await AddLargestDayAsync();
        // The node compares the records with the digests of the last file.
        await using var node = await HttpNode.StartAsync(view => view with
        {
            Restore = async (stream, _, _) =>
            {
                Assert.Equal(301, (await ReadAsync(stream)).Digests.Count);
                return new RestoreReport { Time = _clock.GetUtcNow() };
            },
        });
        var home = Directory.CreateTempSubdirectory("raftkv-chain-").FullName;
        try
        {
            foreach (var (name, bytes) in _objects.Objects)
                await File.WriteAllBytesAsync(Path.Combine(home, name), bytes);
            foreach (var command in new[] { "backup verify", $"restore --endpoint {node.Address.Host}:{node.Port}", "export --tenant t7 --backup" })
            {
                var (code, text) = await BuiltProgram.RunAsync($"DOTNET_GCHeapHardLimit={96 << 20:x} TMPDIR=/missing \"$0\" {command} {home} 2>&1");
                Assert.True(code == 0, $"{command}: {text}");
            }
        }
        finally
        {
            Directory.Delete(home, recursive: true);
        }
    }

    /// <summary>The restore compares all keys with the backup. The runtime gives its heap three quarters of a container.</summary>
    [SkippableFact]
    [Trait(Tier.Name, Tier.Wide.Cli)]
    [Trait(Timing.Name, Timing.Real)]
    public async Task A_node_in_256_MiB_restores_a_day_of_large_values_and_many_tenants_from_a_distant_store()
    {
        await AddLargestDayAsync();
        await using var bucket = await DistantBucket.StartAsync(_objects.Objects, TimeSpan.FromMilliseconds(50));
        var home = Directory.CreateTempSubdirectory("raftkv-ceiling-").FullName;
        using var node = BuiltProgram.Start(
            $"exec \"$0\" serve --id n1 --data {home} --cluster n1=127.0.0.1:{FreePorts.Take()} --resp 127.0.0.1:0 --http 127.0.0.1:0 "
                + $"--restore-from {DistantBucket.Url}",
            [.. bucket.Variables, ("TZ", "UTC"), ("DOTNET_GCHeapHardLimit", $"{192 << 20:x}")]);
        try
        {
            using var late = new CancellationTokenSource(3 * Wait.Patience);
            var log = "";
            while (!log.Contains("is ready", StringComparison.Ordinal))
                log += $"{await node.StandardOutput.ReadLineAsync(late.Token) ?? throw new IOException($"the node has ended:\n{log}")}\n";
            Assert.Contains($"the cluster is restored from {DistantBucket.Url} as of 2026-01-02 00:01:00", log, StringComparison.Ordinal);
        }
        finally
        {
            node.Kill();
            await node.WaitForExitAsync();
            Directory.Delete(home, recursive: true);
        }
    }

    /// <summary>Returns the digest of each tenant, and the longest wait for bytes.</summary>
    private static async Task<(List<string> Digests, TimeSpan Silence)> ReadAsync(Stream stream)
    {
        var (times, received) = (new List<DateTimeOffset> { Ambient.Time.GetUtcNow() }, new MemoryStream());
        for (var buffer = new byte[64 << 10]; await stream.ReadAsync(buffer) is var count and > 0; times.Add(Ambient.Time.GetUtcNow()))
            received.Write(buffer, 0, count);
        received.Position = 0;
        using var reader = await BackupReader.OpenAsync(received, "the backup", null, default);
        while (await reader.ReadAsync(default))
            Assert.False(reader.Records.IsEmpty);
        return ([.. reader.Summary!.Tenants.Select(t => t.Digest)], times.Zip(times.Skip(1), (a, b) => b - a).Max());
    }

    private async Task<(List<string> Digests, TimeSpan Silence)> RestoreAsync(params string[] tenants)
    {
        var directory = await BackupDirectory.OpenAsync(new BackupPlaces(new PhysicalFileSystem(), _objects.Store).ForReading(Url), default);
        using var chosen = await new BackupChoice(directory, new() { Tenants = tenants }, "--at", "--from-cluster").OpenAsync(_master, default);
        return await chosen.RestoreAsync(tenants, ReadAsync);
    }

    private async Task<List<string>> DigestsOfClusterAsync(params string[] tenants)
    {
        await using var cut = await _cuts.OpenAsync(default);
        var (summary, _) = await new CutWriter(cut, _clock) { Tenants = tenants }.WriteAsync(Stream.Null, HeaderOf(cut), null, default);
        return [.. summary.Tenants.Select(t => t.Digest)];
    }

    /// <summary>A document of 1 MB changes in each minute, and values of the greatest length in each hour.</summary>
    private async Task AddLargestDayAsync()
    {
        for (var i = 1U; i <= 300; i++)
            _cuts.AddTenant($"t{i}", i);
        var (document, longest) = (new byte[1_000_000], new byte[16 << 20]);
        _random.NextBytes(longest.AsSpan(0, 1 << 20));
        for (var minute = 0U; minute <= ArchiveKeeper.MaxIncrements; minute++)
        {
            _cuts.Put(0, [0], document);
            _cuts.Put(1 + (minute % 300), [0], RandomBytes(5_000));
            if (minute % 60 == 0)
                _cuts.Put(0, [(byte)(1 + (minute % 7))], longest);
            await AddFileAsync();
        }
    }

    /// <summary>The two partitions of a tenant are far apart in each file.</summary>
    private async Task AddTenTenantsAsync(int files)
    {
        for (var i = 1U; i <= 10; i++)
            _cuts.AddTenant($"t{i}", i, 10 + i);
        for (byte file = 0; file < files; file++)
        {
            for (var partition = 1U; partition <= 20; partition++)
                _cuts.Put(partition, [file], RandomBytes(20_000));
            await AddFileAsync();
        }
    }

    private async Task AddFileAsync()
    {
        _clock.Advance(TimeSpan.FromMinutes(1));
        await using var cut = await _cuts.OpenAsync(default);
        var (header, file) = (HeaderOf(cut) with { Previous = _last?.Id }, new MemoryStream());
        await new CutWriter(cut, _clock) { Since = _last?.Cut }.WriteAsync(file, header, _master, default);
        _objects.Objects[BackupName.Of(header)] = file.ToArray();
        cut.KeepKeys(instead: _last?.Cut.Id ?? 0);
        _last = (header.Id, new(cut));
    }

    private BackupHeader HeaderOf(IClusterCut cut) => new ClusterBackup(_cuts, 1, null, _clock).Describe(cut);

    private void DelayReads(TimeSpan delay) =>
        _objects.BeforeRequest = (request, token) => request == "ReadAsync" ? Wait.SimulatedAsync(delay, token) : Task.CompletedTask;

    private byte[] RandomBytes(int count)
    {
        var bytes = new byte[count];
        _random.NextBytes(bytes);
        return bytes;
    }
}
