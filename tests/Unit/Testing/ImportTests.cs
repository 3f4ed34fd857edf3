using System.IO.Pipelines;
using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using RaftKv.Hosting;
using RaftKv.Hosting.Export;
using RaftKv.Hosting.Indexes;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;
using static RaftKv.Tests.Unit.Testing.ExportDriver;

namespace RaftKv.Tests.Unit.Testing;

[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class ImportTests : IAsyncLifetime
{
    private TestCluster _cluster = null!;

    private RaftKvNode Node => _cluster.Nodes[0].Node;

    public async Task InitializeAsync() => _cluster = await TestCluster.StartAsync(1, Patient);

    public async Task DisposeAsync() => await _cluster.DisposeAsync();

    [Theory]
    [InlineData("list")]
    [InlineData("queue")]
    public async Task An_interrupted_import_continues_in_the_middle_of_a_key(string kind)
    {
        string[] lines = ["""{"kind":"export"}""", .. Enumerable.Range(0, 1700).Select(i => $$"""{"kind":"{{kind}}","key":"{k}","value":{{i}}}""")];
        foreach (var (length, done) in new[] { (300, 0), (700, 501), (1200, 1001) })
            Assert.Equal(done, (await Assert.ThrowsAsync<ImportException>(() => Node.ImportAsync(lines[..length]))).Done.Lines);
        var other = await Assert.ThrowsAsync<ImportException>(() => Node.ImportAsync(lines[2..]));
        Assert.Contains("other lines", other.Message, StringComparison.Ordinal);
        Assert.Equal(1, (await Node.ImportAsync(lines[1..])).Stored);
        Assert.Equal(1, (await Node.ImportAsync(lines[2..])).Kept);
        Assert.Equal(lines[1..].Select(l => Field(l, "value")), (await Node.ExportAsync()).Select(l => Field(l, "value")));
        await Node.ImportAsync(lines[1000..], overwrite: true);
        Assert.Equal(701, (await Node.ExportAsync()).Length);
    }

    [Theory]
    [InlineData("queue", 2, 2, 0)]
    [InlineData("queue", 600, 600, 0)]
    [InlineData("queue", 600, 550, 100)]
    [InlineData("list", 2, 2, 0)]
    [InlineData("list", 600, 600, 0)]
    [InlineData("list", 600, 550, 100)]
    public async Task A_repeated_import_does_not_refill_a_key_that_workers_have_emptied(string kind, int messages, int sent, int rest)
    {
        string[] lines = [.. Enumerable.Range(0, messages).Select(i => $$"""{"kind":"{{kind}}","key":"{q}","value":{{i}}}"""), Line("a")];
        var key = kind == "queue" ? "{q}:due" : "{q}";
        await Assert.ThrowsAsync<ImportException>(() => Node.ImportAsync([.. lines[..(sent + 1)], "wrong"]));
        Assert.Empty(await Node.ExportAsync(prefix: "~"));
        Assert.True(await _cluster.Tenant.DeleteAsync(key));
        await Node.ImportAsync(lines);
        Assert.Equal(rest, (await Node.ExportAsync(prefix: "{q}")).Length);

        // A complete import leaves no mark.
        await _cluster.Tenant.DeleteAsync(key);
        await Node.ImportAsync(lines);
        Assert.Equal(messages, (await Node.ExportAsync(prefix: "{q}")).Length);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task The_id_of_a_reminder_belongs_to_the_later_of_two_messages(bool isReversed)
    {
        string[] lines =
        [
            """{"kind":"queue","key":"{q}","value":"begun","id":"r","addedAt":"2020-01-01T00:00Z","dueAt":"2020-01-02T00:00Z"}""",
            """{"kind":"queue","key":"{q}","value":"next","id":"r","addedAt":"2020-01-02T00:00Z","dueAt":"2131-01-02T00:00Z"}""",
        ];
        await Node.ImportAsync(isReversed ? Enumerable.Reverse(lines) : lines);
        Assert.True(await _cluster.Tenant.Queue("q").CancelAsync("r"));
        Assert.Equal("begun", Field(Assert.Single(await Node.ExportAsync()), "value"));
    }

    [Theory]
    [InlineData("ahead")]
    [InlineData("complete")]
    [InlineData("emptied")]
    [InlineData("deleted")]
    [Trait(Timing.Name, Timing.Real)]
    public async Task An_import_goes_on_behind_another_one_of_the_same_file_but_not_in_a_deleted_hash(string state)
    {
        string[] lines = [.. Enumerable.Range(0, 1700).Select(i => state == "deleted"
            ? $$"""{"kind":"hash","key":"k","field":"{{i}}","value":""}""" : $$"""{"kind":"list","key":"k","value":"{{i}}"}""")];
        var (pipe, begun) = (new Pipe(new(pauseWriterThreshold: 0)), new TaskCompletionSource());
        var import = Node.ImportAsync(pipe.Reader.AsStream(), new() { Progress = new Progress<ImportReport>(_ => begun.TrySetResult()) });
        await pipe.Writer.WriteAsync(Encoding.UTF8.GetBytes(string.Concat(lines[..700])));
        await Task.WhenAny(begun.Task, import);
        await (state switch
        {
            "ahead" => (Task)Assert.ThrowsAsync<ImportException>(() => Node.ImportAsync([.. lines[..1600], "wrong"])),
            "complete" => Node.ImportAsync(lines),
            _ => _cluster.Tenant.DeleteAsync("k").AsTask(),
        });
        await pipe.Writer.WriteAsync(Encoding.UTF8.GetBytes(string.Concat(lines[700..])));
        await pipe.Writer.CompleteAsync();
        await (state == "deleted" ? Assert.ThrowsAsync<ImportException>(() => import) : (Task)import);
        AssertSame(state == "deleted" ? [] : state == "emptied" ? lines[500..] : lines, await Node.ExportAsync());
        Assert.Equal(state == "deleted", await _cluster.Tenant.GetAsync("~import/k") is not null);
    }

    [Fact]
    public async Task A_complete_import_leaves_no_mark_in_another_database()
    {
        await Node.ImportAsync(["""{"kind":"queue","database":3,"key":"{q}","value":1}"""]);
        // A mark would keep this key out.
        var probe = await Node.ImportAsync(["""{"database":3,"key":"~import/{q}:due","value":1}"""]);
        Assert.Equal((1, 0), (probe.Stored, probe.Kept));
    }

    [Fact]
    public async Task A_wrong_line_is_named_and_the_lines_before_it_are_stored()
    {
        foreach (var (line, reason) in new[]
        {
            ("""{"key":"b","value":"c" """, "not closed"), ("key,value", "no JSON object"), ("""{"key":"b"}""", "'value' is missing"),
            ("""{"key":"b","value":1,"expires":1}""", "'expires' is unknown"), ("""{"key":"b","valueBase64":"?"}""", "Base64"),
            ("""{"key":"b","value":1,"expiresAt":"2131-01-05 18:00"}""", "zone"), ("""{"kind":"queue","key":"b","value":1}""", "braces"),
            ("""{"kind":"export","version":2}""", "later version"), ("""{"key":"b","key":"c"}""", "twice"),
            ("""{"kind":"export","probe":"???"}""", "--output"),
            ("""{"kind":"stream-consumer","key":"b","group":"g","consumer":"c"}""", "does not fit"),
        })
        {
            var failure = await Assert.ThrowsAsync<ImportException>(() =>
                Node.ImportAsync([Line("a", reason) + "\r", "", line, Line("z")], overwrite: true));
            Assert.Contains(reason, failure.Message, StringComparison.Ordinal);
            Assert.Equal((3, 1), (failure.Line, failure.Done.Lines));
            Assert.Equal(reason, Field(Assert.Single(await Node.ExportAsync()), "value"));
        }

        const string Member = """{"kind":"set","key":"s","member":1}""";
        Assert.Equal(3, (await Assert.ThrowsAsync<ImportException>(() => Node.ImportAsync([Member, Line("b"), Member]))).Line);
        await Assert.ThrowsAsync<ImportException>(() => Node.ImportAsync([""]));
    }

    [Fact]
    public async Task Files_are_read_as_editors_save_them()
    {
        const string Text = "// members\r\n[\r\n {\r\n  \"Key\": \"ä\",\r\n  \"value\": {\r\n   \"a\": 1.0\r\n  },\r\n },\r\n]\r\n\r\n";
        Encoding[] encodings = [Encoding.UTF8, Encoding.Unicode, Encoding.BigEndianUnicode, Encoding.UTF32, new UnicodeEncoding(false, false)];
        foreach (var encoding in encodings)
        {
            await Node.ImportAsync(new MemoryStream([.. encoding.GetPreamble(), .. encoding.GetBytes(Text)]));
            Assert.Equal("""{"a":1.0}""", (await _cluster.Tenant.GetAsync("ä"))?.Text);
            await _cluster.Tenant.DeleteAsync("ä");
        }

        Assert.Equal(3, (await Assert.ThrowsAsync<ImportException>(() => Node.ImportAsync(new MemoryStream(Encoding.Latin1.GetBytes(Text))))).Line);
    }

    [Fact]
    public async Task An_import_keeps_present_keys_waits_for_the_quota_of_operations_and_stops_at_that_of_keys()
    {
        var tenant = await Node.Tenants.CreateAsync("small", new() { MaxKeys = 2600, MaxOperationsPerSecond = 2000 });
        await tenant.PutAsync("7", "mine");
        string[] lines = ["""{"key":"old","value":1,"expiresAt":"2020-01-01T00:00Z"}""", .. Enumerable.Range(0, 2610).Select(i => Line($"{i}"))];
        var failure = await Assert.ThrowsAsync<ImportException>(() => Node.ImportAsync(lines, "small"));
        Assert.Equal(TenantQuota.Keys, Assert.IsType<QuotaExceededException>(failure.Cause).Quota);
        Assert.Equal((2602, 2599, 1, 1), (failure.Line, failure.Done.Stored, failure.Done.Kept, failure.Done.Expired));
        Assert.Equal("mine", Field((await Node.ExportAsync("small", "7"))[0], "value"));
    }

    [Fact]
    public async Task An_import_builds_the_indexes_of_the_file_and_maintains_those_of_the_tenant()
    {
        var type = JsonSerializerOptions.Default.GetTypeInfo<Person>();
        var source = _cluster.Tenant.Records("p/", type);
        var copy = (await Node.Tenants.CreateAsync("copy", new() { Partitions = 2 })).Records("p/", type);
        await source.AddIndexAsync("name", ["Name"], new() { Unique = true });
        await source.PutAsync("1", new("Ann"));
        var lines = await Node.ExportAsync(prefix: "p/");
        Assert.Equal(["string", "index"], lines.Select(l => Field(l, "kind")));
        await Node.ImportAsync(lines, "copy");
        AssertSame(lines, await Node.ExportAsync("copy"));
        var edited = lines.Select(l => l.Replace("Ann", "Bea", StringComparison.Ordinal)).ToList();
        Assert.Equal(1, (await Node.ImportAsync(edited, "copy")).Kept);
        Assert.NotNull(await copy.FindAsync("name", "Ann"));
        await Node.ImportAsync(edited, "copy", overwrite: true);
        Assert.NotNull(await copy.FindAsync("name", "Bea"));
        var failure = await Assert.ThrowsAsync<ImportException>(() =>
            Node.ImportAsync(["""{"key":"p/2","value":{"Name":"Cy"}}""", """{"key":"p/3","value":{"Name":"Bea"}}"""], "copy"));
        Assert.Equal((2, true), (failure.Line, failure.Cause is DuplicateValueException));
        Assert.True(await copy.VerifyIndexesAsync() is { IsConsistent: true, Records: 2 });
    }

    [Theory]
    [InlineData(1)]
    [InlineData(4)]
    public async Task An_index_that_is_added_during_an_import_gets_all_records(int partitions)
    {
        var tenant = await Node.Tenants.CreateAsync("copy", new() { Partitions = partitions });
        var people = tenant.Records("p/", JsonSerializerOptions.Default.GetTypeInfo<Person>());
        string[] lines = [.. Enumerable.Range(0, 700).Select(i => $$"""{"value":{"Name":"{{i}}"},"key":"{{(i % 7 == 0 ? "o" : "p")}}/{{i}}"}""")];
        var pipe = new Pipe(new(null, PipeScheduler.Inline, PipeScheduler.Inline, pauseWriterThreshold: 0));
        var import = Node.ImportAsync(pipe.Reader.AsStream(), new() { Tenant = "copy" });
        await pipe.Writer.WriteAsync(Encoding.UTF8.GetBytes(string.Concat(lines[..600])));
        await Wait.UntilAsync(async () => await tenant.CountAsync(KeyRange.Between("", "~")) == 500);
        await people.AddIndexAsync("name", ["Name"], new() { Unique = true });
        await pipe.Writer.WriteAsync(Encoding.UTF8.GetBytes(string.Concat(lines[600..])));
        await pipe.Writer.CompleteAsync();
        Assert.Equal(700, (await import).Stored);
        Assert.True(await people.VerifyIndexesAsync() is { IsConsistent: true, Records: 600 });
    }

    [Fact]
    public async Task An_import_obeys_a_declared_index_whose_definition_is_missing()
    {
        var type = JsonSerializerOptions.Default.GetTypeInfo<Person>();
        using var declared = Node.Tenants.DeclareRecords("p/", type, set => set.Index("name", new IndexOptions { Unique = true }, p => p.Name));
        var people = _cluster.Tenant.Records("p/", type);
        await people.PutAsync("0", new("Ann"));
        await _cluster.Tenant.DeleteRangeAsync(KeyRange.All);
        var failure = await Assert.ThrowsAsync<ImportException>(() =>
            Node.ImportAsync(["""{"key":"p/1","value":{"Name":"Cy"}}""", """{"key":"p/2","value":{"Name":"Cy"}}"""]));
        Assert.Equal((2, true), (failure.Line, failure.Cause is DuplicateValueException));
        Assert.Equal("1", (await people.FindAsync("name", "Cy"))?.Key);
    }

    [Fact]
    public async Task Short_keys_of_two_databases_are_not_taken_for_each_other()
    {
        var lines = Enumerable.Range(0, 200).Select(i => $$"""{"kind":"set","database":{{i / 100}},"key":"u:1{{i % 100:D2}}000","member":1}""");
        Assert.Equal(200, (await Node.ImportAsync(lines)).Stored);
    }

    [Fact]
    public void No_key_of_a_long_import_is_forgotten()
    {
        var (seen, random) = (new SeenKeys(), new Random(1));
        UInt128[] hashes = [.. Enumerable.Range(0, 300_000).Select(i => new UInt128((ulong)random.NextInt64(), (ulong)i))];
        Array.ForEach(hashes[1_000..], seen.Add);
        Assert.Equal((0, 299_000), (hashes[..1_000].Count(seen.Contains), hashes.Count(seen.Contains)));
    }

    [Fact]
    public async Task Lists_fill_a_quota_exactly_and_leave_no_marks()
    {
        var tenant = await Node.Tenants.CreateAsync("small", new() { MaxKeys = 30 });
        await Node.ImportAsync(Enumerable.Range(0, 30).Select(i => $$"""{"kind":"list","key":"l{{i}}","value":1}"""), "small");
        Assert.Equal(30, await tenant.CountAsync(KeyRange.Prefix("l")));
    }

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public async Task Repeating_an_import_after_a_full_quota_adds_no_job_twice(int partitions)
    {
        var tenant = await Node.Tenants.CreateAsync("small", new() { MaxKeys = 20, Partitions = partitions });
        string[] lines = [.. Enumerable.Range(0, 50).Select(i => $$"""{"kind":"list","key":"l{{i}}","value":"{{i}}"}""")];
        var handled = new List<string>();
        for (var isDone = false; !isDone;)
        {
            var failure = await Record.ExceptionAsync(() => Node.ImportAsync([Line("first"), .. lines], "small"));
            await tenant.DeleteAsync("first");
            Assert.True((isDone = failure is null) || failure is ImportException { Cause: QuotaExceededException, Done.Stored: > 1 });
            handled.AddRange(await Node.ExportAsync("small", "l"));
            Assert.Distinct(handled);
            await tenant.DeleteRangeAsync(KeyRange.Prefix("l"));
        }

        Assert.Equal((50, 0), (handled.Count, await tenant.CountAsync(KeyRange.All)));
    }

    [Fact]
    public async Task An_export_that_was_read_in_another_code_page_is_refused()
    {
        using var file = new MemoryStream();
        await Node.ExportAsync(file);
        await Node.ImportAsync([Encoding.UTF8.GetString(file.ToArray())]);
        Assert.Equal(1, (await Assert.ThrowsAsync<ImportException>(() => Node.ImportAsync([Encoding.Latin1.GetString(file.ToArray())]))).Line);
    }

    private static string Line(string key, string value = "v") => $$"""{"key":"{{key}}","value":"{{value}}"}""";

    private sealed record Person(string Name);
}
