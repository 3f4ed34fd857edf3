using System.IO.Pipelines;
using System.Text;
using RaftKv.AspNetCore.Http;
using RaftKv.Hosting;
using RaftKv.Hosting.Export;
using RaftKv.Server.Cli;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Indexes;
using Xunit;

namespace RaftKv.Tests.Unit.Testing;

/// <summary>Which indexes of a file an import adds.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class ImportIndexTests
{
    private const string Acme = IndexedTenant.Name, Copy = "copy";

    [Fact]
    public async Task Bringing_back_a_record_brings_back_no_dropped_index_unless_the_caller_asks()
    {
        await using var t = await IndexedTenant.StartAsync(records: 2);
        var lines = await t.Node.ExportAsync(Acme);
        await t.People.DropIndexAsync("email");
        await t.People.DeleteAsync("001");

        var report = await t.Node.ImportAsync(lines, Acme);
        Assert.Equal((1L, 1L, "", "email"), (report.Stored, report.Kept, Names(report.AddedIndexes), Names(report.OmittedIndexes)));
        Assert.Equal("index email of the records 'p/' in tenant acme", report.OmittedIndexes[0].ToString());
        await t.People.PutAsync("twin", new Person("0@x"));
        await t.People.DeleteAsync("twin");

        using var file = new MemoryStream(Encoding.UTF8.GetBytes(string.Concat(lines)));
        report = await t.Node.ImportAsync(file, new ImportOptions { Tenant = Acme, AddIndexes = true });
        Assert.Equal(("email", ""), (Names(report.AddedIndexes), Names(report.OmittedIndexes)));
        await t.AssertConsistentAsync(2);
    }

    [Fact]
    public async Task An_index_with_another_definition_is_left_out_and_an_unfinished_one_is_completed()
    {
        await using var t = await IndexedTenant.StartAsync(records: 300);
        var lines = await t.Node.ExportAsync(Acme);
        await t.People.DropIndexAsync("email");
        await t.People.DropIndexAsync("age");
        await t.People.AddIndexAsync("age", ["Balance"]);
        await t.BeginEmailAsync();

        var report = await t.Node.ImportAsync(lines, Acme);
        Assert.Equal(("", "age"), (Names(report.AddedIndexes), Names(report.OmittedIndexes)));
        Assert.DoesNotContain("\"isReady\":false", (await t.Tenant.GetAsync("~indexes/p/"))?.Text, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("""{"key":"data-protection:key-1","value":"<key id='1'/>"}""", false)]
    [InlineData("""{"key":"~import/list","value":"1 0123456789abcdef"}""", false)]
    [InlineData("""{"kind":"index","key":"q/","name":"a","fields":[{"path":["a"],"kind":0,"anyCase":false,"omitted":null}]}""", false)]
    [InlineData("""{"key":"data-protection:officer","value":"Ann"}""", true)]
    [InlineData("""{"key":"~own","value":"1"}""", true)]
    [InlineData("""{"kind":"hash","key":"~import/","field":"a","value":"1"}""", true)]
    [InlineData("""{"kind":"list","key":"a","value":"1"}""", true)]
    public async Task Only_keys_of_the_application_count_as_data(string line, bool isData)
    {
        await using var t = await IndexedTenant.StartAsync(records: 2);
        await t.Node.Tenants.CreateAsync(Copy, new() { Partitions = 2 });
        await t.Node.ImportAsync([line], Copy);
        var report = await t.Node.ImportAsync(await t.Node.ExportAsync(Acme), Copy);
        Assert.Equal(isData ? ("", "age email") : ("age email", ""), (Names(report.AddedIndexes), Names(report.OmittedIndexes)));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_repeated_import_adds_the_indexes_and_another_file_does_not(bool isKilled)
    {
        await using var t = await IndexedTenant.StartAsync(records: 2);
        var people = Enumerable.Range(0, 600).Select(i => $$"""{"value":{"email":"{{i}}@y"},"key":"p/y{{i}}"}""");
        string[] lines = [.. people, .. await t.Node.ExportAsync(Acme)];
        var copy = await t.Node.Tenants.CreateAsync(Copy);
        var pipe = new Pipe(new(null, PipeScheduler.Inline, PipeScheduler.Inline, pauseWriterThreshold: 0));
        var import = t.Node.ImportAsync(pipe.Reader.AsStream(), new ImportOptions { Tenant = Copy });
        await pipe.Writer.WriteAsync(Encoding.UTF8.GetBytes(string.Concat(lines[..550])));
        await Wait.UntilAsync(async () => await copy.CountAsync(KeyRange.Prefix("p/")) == 500);
        if (isKilled)
            await t.Cluster.Nodes[0].KillAsync();
        await pipe.Writer.WriteAsync(Encoding.UTF8.GetBytes("wrong"));
        await pipe.Writer.CompleteAsync();
        Assert.NotNull(await Record.ExceptionAsync(() => import));
        if (isKilled)
            await t.Cluster.Nodes[0].RestartAsync();

        Assert.Equal("age email", Names((await t.Node.ImportAsync(lines[1..], Copy)).OmittedIndexes));
        Assert.Equal("age email", Names((await t.Node.ImportAsync(lines, Copy)).AddedIndexes));
        copy = t.Node.Tenants.Open(Copy);
        Assert.Equal(0, await copy.CountAsync(KeyRange.Prefix("~import/")));

        // The complete import has left no permission behind.
        await copy.Records("p/", PersonJson.Default.Person).DropIndexAsync("email");
        Assert.Equal("email", Names((await t.Node.ImportAsync(lines, Copy)).OmittedIndexes));
    }

    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    public async Task A_file_fills_a_quota_exactly_also_after_a_stop_at_a_smaller_one(int firstQuota)
    {
        await using var t = await IndexedTenant.StartAsync(records: 2);
        var (lines, keys) = (await t.Node.ExportAsync(Acme), await t.Tenant.CountAsync(KeyRange.All));
        var copy = await t.Node.Tenants.CreateAsync(Copy, new() { MaxKeys = firstQuota == 0 ? keys : firstQuota });
        if (firstQuota != 0)
        {
            Assert.Equal(1, (await Assert.ThrowsAsync<ImportException>(() => t.Node.ImportAsync(lines, Copy))).Done.Stored);
            await t.Node.Tenants.AlterAsync(Copy, settings => settings with { MaxKeys = keys });
        }

        Assert.Equal("age email", Names((await t.Node.ImportAsync(lines, Copy)).AddedIndexes));
        Assert.Equal(keys, await copy.CountAsync(KeyRange.All));
    }

    [Theory]
    [InlineData("wrong")]
    [InlineData("""{"kind":"export"}""")]
    [InlineData("""{"kind":"stream-consumer","key":"b","group":"g","consumer":"c"}""")]
    [InlineData("""{"key":"old","value":1,"expiresAt":"2020-01-01T00:00Z"} wrong""")]
    [InlineData("""{"key":"long","value":"more bytes than the quota of the tenant has"}""")]
    public async Task A_failed_import_that_has_stored_nothing_leaves_nothing(string line)
    {
        await using var t = await IndexedTenant.StartAsync(hasIndexes: false);
        var copy = await t.Node.Tenants.CreateAsync(Copy, new() { MaxBytes = 32 });
        await Assert.ThrowsAsync<ImportException>(() => t.Node.ImportAsync([line], Copy));
        Assert.Equal(0, await copy.CountAsync(KeyRange.All));
    }

    [Fact]
    public async Task The_report_lists_a_limited_number_of_indexes()
    {
        await using var t = await IndexedTenant.StartAsync(records: 1);
        var index = (await t.Node.ExportAsync(Acme))[^1];
        var report = await t.Node.ImportAsync(Enumerable.Range(0, 101).Select(i => index.Replace("p/", $"q{i}/", StringComparison.Ordinal)), Acme);
        Assert.Equal((100, true), (report.OmittedIndexes.Count, report.HasMoreIndexes));
    }

    [Theory]
    [InlineData("", "")]
    [InlineData(""","addedIndexes":[{"tenant":"a","prefix":"p/","name":"n"}]""", "added: index n of the records 'p/' in tenant a\n")]
    [InlineData(""","omittedIndexes":[{"tenant":"a","prefix":"p/","name":"n"}]""",
        "left out: index n of the records 'p/' in tenant a\nthe tenant had data; --add-indexes adds the indexes that were left out\n")]
    public void The_command_names_the_indexes_below_its_totals(string members, string expected)
    {
        var answer = Encoding.UTF8.GetBytes("""{"lines":2,"stored":1,"kept":0,"expired":0""" + members + "}");
        using var output = new StringWriter { NewLine = "\n" };
        ImportCommand.Show(ClusterJson.Deserialize<ImportReport>(answer), output);
        Assert.Equal("imported 2 lines; keys: 1 stored, 0 kept as they were, 0 expired\n" + expected, output.ToString());
    }

    private static string Names(IEnumerable<TenantIndex> indexes) =>
        string.Join(' ', indexes.Select(index => index.Name).Order(StringComparer.Ordinal));
}
