using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Engine.Encryption;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Hosting;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Export;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;
using static RaftKv.Tests.Unit.Testing.ExportDriver;

namespace RaftKv.Tests.Unit.Testing;

[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class ExportTests : IDisposable
{
    /// <summary>Lines of version 1. Every later version must read them.</summary>
    private static readonly string[] AllKinds = """
        {"kind":"string","key":"m/1","value":{"name":"Zo\u00EB", "n":1.50}}
        {"kind":"string","keyBase64":"/wA=","expiresAt":"2131-01-05T18:00:00Z","valueBase64":"AAH/"}
        {"kind":"string","database":3,"key":"m/1","value":"{\n}"}
        {"kind":"hash","key":"h","expiresAt":"2131-01-05T18:00:00Z","field":"","value":"ä"}
        {"kind":"list","key":"l","value":"b"}
        {"kind":"list","key":"l","value":"a"}
        {"kind":"set","key":"s","member":[1]}
        {"kind":"zset","key":"z","member":"b","score":"-Infinity"}
        {"kind":"zset","key":"z","member":"a","score":0.1}
        {"kind":"stream","key":"x","id":"5-1","fields":[{"field":"f","value":"1"},{"field":"f","value":{}}]}
        {"kind":"stream-group","key":"x","group":"g","lastId":"6-0","entriesRead":2}
        {"kind":"stream-consumer","key":"x","group":"g","consumer":"c","seenAt":"2020-01-02T00:00:00Z"}
        {"kind":"stream-pending","key":"x","group":"g","consumer":"c","id":"6-0","deliveredAt":"2020-01-01T00:00:00Z","deliveries":3}
        {"kind":"stream-state","key":"x","lastId":"6-0","maxDeletedId":"6-0","entriesAdded":2}
        {"kind":"stream-state","key":"empty","lastId":"9-0","maxDeletedId":"0-0","entriesAdded":4}
        {"kind":"queue","key":"{q}","value":"later","id":"a","addedAt":"2020-01-01T00:00:00Z","dueAt":"2131-01-05T18:00:00Z"}
        {"kind":"queue","key":"{q}","value":"again","addedAt":"2020-01-01T00:00:00Z","dueAt":"2020-01-02T00:00:00Z","attempts":2,"error":"no"}
        {"kind":"queue","key":"{q}","value":"now","id":"b","addedAt":"2020-01-03T00:00:00Z"}
        {"kind":"queue","key":"{q}:dead","value":"dead","addedAt":"2020-01-01T00:00:00Z","dueAt":"2020-01-02T00:00:00Z","earlierAttempts":5}
        """.ReplaceLineEndings("\n").Split('\n');

    private readonly string _home = Directory.CreateTempSubdirectory("raftkv-export-").FullName;

    public void Dispose() => Directory.Delete(_home, recursive: true);

    [Theory]
    [InlineData("default")]
    [InlineData("wide")]
    public async Task Every_kind_of_line_comes_back_and_an_imported_queue_works(string tenant)
    {
        await using var cluster = await TestCluster.StartAsync(1, Patient);
        var node = cluster.Nodes[0].Node;
        await node.Tenants.CreateAsync("wide", new() { Partitions = 4 });
        foreach (var (overwrite, stored) in new[] { (false, 11), (false, 0), (true, 11) })
        {
            var report = await node.ImportAsync(AllKinds, tenant, overwrite);
            Assert.Equal((stored, 11 - stored), (report.Stored, report.Kept));
            AssertSame(AllKinds, await node.ExportAsync(tenant));
        }

        AssertSame(AllKinds[^4..], await node.ExportAsync(tenant, "{q}"));
        var queue = node.Tenants.Open(tenant).Queue("q");
        Assert.False(await queue.EnqueueAsync("twin", new() { Id = "b" }));
        await using var first = (await queue.TryDequeueAsync())!;
        await using var second = (await queue.TryDequeueAsync())!;
        Assert.Equal(("again", 3, "no", "now"), (first.Value, first.Attempt, first.Error, second.Value));
        Assert.Null(await queue.TryDequeueAsync());
        Assert.Equal([null, "2", null, null],
            (await node.ExportAsync(tenant, "{q}")).OrderBy(l => Field(l, "key")).Select(l => Field(l, "attempts")));
        Assert.True(await queue.CancelAsync("a"));
        Assert.Equal(1, await queue.RetryDeadLettersAsync());
    }

    [Theory]
    [InlineData("old", 1)]
    [InlineData("old:due", 300)]
    [InlineData("{q}", 1)]
    public async Task A_renamed_queue_is_imported_apart_from_other_queues_and_hides_no_key(string key, int count)
    {
        await using var cluster = await TestCluster.StartAsync(1, Patient);
        var node = cluster.Nodes[0].Node;
        await node.ImportAsync(Enumerable.Repeat("""{"kind":"queue","key":"{q}","value":"parked"}""", count));
        await node.Tenants.Parts.Requests.SendAsync(
            node.Executor.DefaultRoute, OperationKind.Write, into => RenameCommand.Encode(into, "{q}:due"u8, Encoding.UTF8.GetBytes(key)), default);
        await cluster.Tenant.Queue("q").EnqueueAsync("new");
        await node.ImportAsync(["""{"kind":"hash","key":"old:ids","field":"f","value":"own"}"""]);
        var lines = await node.ExportAsync();
        Assert.Equal(
            ["old:ids own", "{q} new", .. Enumerable.Repeat($"{{~renamed}}{key} parked", count)],
            lines.Select(line => $"{Field(line, "key")} {Field(line, "value")}"));
        await node.Tenants.CreateAsync("copy", new() { Partitions = 4 });
        await node.ImportAsync(lines, "copy");
        AssertSame(lines, await node.ExportAsync("copy"));
    }

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public async Task Export_import_and_export_again_gives_the_same_random_data(int seed)
    {
        var random = new Random(seed);
        await using var cluster = await TestCluster.StartAsync(1, Patient);
        var node = cluster.Nodes[0].Node;
        var source = await node.Tenants.CreateAsync("source", new() { Partitions = seed });
        var copy = await node.Tenants.CreateAsync("copy", new() { Partitions = 3 });
        string[] pieces = ["{", "}", "[", "]", "[]", "{\"a\":1.0}", "[\"\\ud800\"]", "\"", "\\", "\n", " ", "1", "null", "😀", "\0", "\uFEFF", ","];
        var values = Enumerable.Range(0, 300).Select(i => i % 5 == 0 ? random.GetItems<byte>([0, 65, 200, 255], i) : Encoding.UTF8.GetBytes(Text()))
            .ToList();
        await InWavesAsync(values.Select((value, i) => source.PutAsync(BitConverter.GetBytes(i), value).AsTask()));
        var (queue, count) = (source.Queue("q"), random.Next(600, 1200));
        // These values exceed the memory of the spool.
        for (var i = 0; i < 6; i++)
            await queue.EnqueueAsync(new string((char)('a' + i), 900_000), new() { Delay = TimeSpan.FromDays(i % 2) });
        await InWavesAsync(Enumerable.Range(0, count).SelectMany(i => new Task[]
        {
            source.Hash("h").PutAsync($"{i}:{Text()}", Text()).AsTask(),
            source.Hash("deleted").PutAsync($"{i}", "").AsTask(),
            source.Set("s").AddAsync($"{i}:{Text()}").AsTask(),
            source.SortedSet("z").PutAsync($"{i}", random.NextDouble()).AsTask(),
            source.List("l").AddLastAsync(Text()).AsTask(),
            source.Stream("x").AppendAsync(Text()).AsTask(),
            queue.EnqueueAsync(Text(), new() { Id = i % 3 == 0 ? $"{i}" : null, Delay = TimeSpan.FromDays(random.Next(2)) }).AsTask(),
        }));
        await source.DeleteAsync("deleted");
        await (await queue.TryDequeueAsync())!.RetryAsync(TimeSpan.FromDays(1), "failed");
        await using var taken = (await queue.TryDequeueAsync())!;

        var lines = await node.ExportAsync("source");
        Assert.Equal(values.Count + (6 * count) + 7, lines.Length);
        await node.ImportAsync(lines, "copy");
        AssertSame(lines, await node.ExportAsync("copy"));
        for (var i = 0; i < values.Count; i++)
            Assert.Equal(values[i], (await copy.GetAsync(BitConverter.GetBytes(i)))?.Value.ToArray());
        await using var next = (await copy.Queue("q").TryDequeueAsync())!;
        Assert.Equal(taken.Value, next.Value);

        string Text() => string.Concat(random.GetItems(pieces, random.Next(4)));

        // A slow node refuses thousands of waiting requests.
        static async Task InWavesAsync(IEnumerable<Task> writes)
        {
            foreach (var wave in writes.Chunk(140))
                await Task.WhenAll(wave);
        }
    }

    [Fact]
    public async Task Keys_of_Data_Protection_need_their_prefix_and_JSON_that_jq_refuses_is_a_string()
    {
        string[] lines =
        [
            """{"kind":"string","key":"data-protection:key-1","value":"<key/>"}""",
            """{"kind":"string","key":"data-protection:officer","value":"<name>Ann</name>"}""",
            """{"kind":"string","key":"half","value":"[\"\\ud83d\"]"}""",
            """{"kind":"string","key":"whole","value":["\uD83D\uDE00",1]}""",
        ];
        await using var cluster = await TestCluster.StartAsync(1, Patient);
        var node = cluster.Nodes[0].Node;
        await node.ImportAsync(lines);
        AssertSame(lines[1..], await node.ExportAsync());
        AssertSame(lines[1..2], await node.ExportAsync(prefix: "data"));
        AssertSame(lines[..2], await node.ExportAsync(prefix: "data-protection:"));
    }

    [Theory]
    [InlineData(5, "19:00")]
    [InlineData(4, "21:00")]
    public async Task Dates_follow_the_lead_of_their_group_and_only_without_one_the_clock_of_the_writer(int level, string expected)
    {
        await using var cluster = await TestCluster.StartAsync(1, Patient);
        await cluster.Nodes[0].Node.ImportAsync([AllKinds[1]]);
        using MemoryStream backup = new(), skewed = new();
        await cluster.Nodes[0].Node.BackupAsync(backup);
        backup.Position = 0;
        using var reader = await BackupReader.OpenAsync(backup, "backup", null, default);
        var tenants = reader.Tenants.Select(t => t with { Partitions = [.. t.Partitions.Select(p => p with { WallLead = 3_600_000 })] }).ToList();
        var header = reader.Header with { Needs = level, Time = reader.Header.Time.AddHours(3) };
        using var writer = await BackupWriter.BeginAsync(skewed, header, tenants, null, default);
        while (await reader.ReadAsync(default))
            await writer.WriteAsync(reader.Partition, reader.Records, reader.Replaces, default);
        await writer.CompleteAsync(default);
        skewed.Position = 0;
        AssertSame([AllKinds[1].Replace("18:00", expected, StringComparison.Ordinal)],
            await LinesOfAsync(into => TenantExport.RunAsync(skewed, null, into, new(), default)));
    }

    [Fact]
    public async Task An_encrypted_backup_is_exported_without_a_cluster_and_a_truncated_one_has_no_last_line()
    {
        var key = MasterKey.CreateText();
        await using (var cluster = await TestCluster.StartAsync(1, o => (o.MasterKey, o.RequestTimeout) = (key, TimeSpan.FromMinutes(1))))
        {
            await cluster.Nodes[0].Node.ImportAsync(AllKinds);
            await (await cluster.Nodes[0].Node.Tenants.CreateAsync("other")).PutAsync("secret", "1");
            AssertSame(AllKinds, await cluster.Nodes[0].Node.ExportAsync());
            await cluster.Nodes[0].Node.BackupAsync(_home);
        }

        AssertSame(AllKinds, await LinesOfAsync(into => JsonLines.ExportBackupAsync(_home, into, new() { MasterKey = key })));
        using var output = new MemoryStream();
        await Assert.ThrowsAnyAsync<IOException>(() => JsonLines.ExportBackupAsync(_home, output));
        await Assert.ThrowsAnyAsync<IOException>(() => JsonLines.ExportBackupAsync(_home, output, new() { MasterKey = key, Tenant = "nobody" }));
        var file = Assert.Single(Directory.GetFiles(_home));
        await File.WriteAllBytesAsync(file, (await File.ReadAllBytesAsync(file))[..^5]);
        await Assert.ThrowsAnyAsync<IOException>(() => JsonLines.ExportBackupAsync(file, output, new() { MasterKey = key }));
        Assert.DoesNotContain("\"end\"", Encoding.UTF8.GetString(output.ToArray()), StringComparison.Ordinal);
    }
}
