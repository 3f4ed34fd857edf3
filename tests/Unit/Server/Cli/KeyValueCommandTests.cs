using System.Text.Json;
using RaftKv.Server.Cli;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Server.Http;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Cli;

[Trait(Tier.Name, Tier.Gate)]
public class KeyValueCommandTests
{
    /// <summary>A node ends a body that arrives slowly. The request can have a length only if the input has ended before it.</summary>
    [SkippableFact]
    public async Task Put_reads_standard_input_before_it_sends_the_request()
    {
        await using var node = new FakeNode(_ => FakeNode.Answer("200 OK", ""));
        Assert.Equal((ExitCode.Ok, ""), await BuiltProgram.RunAsync($"printf value | $0 kv put k --endpoint {node.Endpoint}"));
        Assert.Contains("Content-Length: 5\r\n", Assert.Single(node.Requests), StringComparison.Ordinal);
    }

    [SkippableFact]
    public async Task Get_prints_all_pages_of_a_collection_and_scan_its_kind()
    {
        await using var node = await HttpNode.StartAsync();
        // The first page ends with a name that is not text.
        var numbered = TestHashes.Numbered(998);
        await node.PutHashAsync("h", [.. numbered, ("g\t", "base64:"), ("h\xFF", "a\nb"), ("i", "\xE2\x82\xAC")]);
        var at = $"--tenant orders --endpoint 127.0.0.1:{node.Port}";
        var lines = string.Concat(numbered.Select(f => $"{f.Name}\t{f.Value}\n"))
            + "base64:Zwk=\tbase64:YmFzZTY0Og==\nbase64:aP8=\tbase64:YQpi\ni\t\u20AC\n";
        await node.PutSortedSetAsync("z", ("b", 1.5), ("", 2));
        await node.PutStreamAsync("x", (7UL, "\xFF"));
        Assert.Equal((ExitCode.Ok, $"{lines}0\tb\t1.5\n1\t\t2\n7-1\tn\tbase64:/w==\tn\tagain\n"),
            await BuiltProgram.RunAsync($"$0 kv get h {at} && $0 kv get z {at} && $0 kv get x {at}", ("LC_ALL", "en_US.ISO-8859-1")));
        await node.Tenants.Open("orders").PutAsync("s", "1");
        var (exit, text) = await BuiltProgram.RunAsync($"$0 kv scan h --json {at} && $0 kv get h --json {at} && $0 kv get s --json {at}");
        var printed = text.TrimEnd().Split('\n').Select(line => JsonElement.Parse(line)).ToList();
        Assert.Equal((ExitCode.Ok, "hash"), (exit, printed[0].GetProperty("kind").GetString()));
        Assert.Equal([1000, 1], printed[1..^1].Select(page => page.GetProperty("elements").GetArrayLength()));
        Assert.Equal("""{"kind":"string","value":"1"}""", printed[^1].GetRawText());
    }

    [SkippableFact]
    public async Task A_range_is_printed_without_control_characters_counted_and_deleted()
    {
        await using var node = await HttpNode.StartAsync(partitions: 2);
        await node.PutHashAsync("k4", ("f", "v"));
        foreach (var (key, value) in new[] { ("k1", "a"), ("k2", "\e[2J"), ("k3", "c"), ("z", "") })
            await node.Tenants.Open("orders").PutAsync(key, value);
        string[] commands = ["scan k --reverse --limit 3 --values", "get-many k3 none k1", "del-range k --from k2", "count"];
        Assert.Equal((ExitCode.Ok, "k4\nk3\tc\nk2\tbase64:G1sySg==\nk3\tc\nk1\ta\ndeleted 3 keys\n2\n"),
            await BuiltProgram.RunAsync(string.Join(" && ", commands.Select(c => $"$0 kv {c} --tenant orders --endpoint 127.0.0.1:{node.Port}"))));
        Assert.Equal(ExitCode.Usage,
            await CommandLineRoot.RunAsync(["kv", "del-range", "", "--endpoint", $"127.0.0.1:{node.Port}"], TextWriter.Null));
    }

    [Fact]
    public async Task A_range_with_an_empty_bound_is_not_deleted()
    {
        await using var node = await HttpNode.StartAsync();
        var orders = node.Tenants.Open("orders");
        await orders.PutAsync("k1", "a");
        string[][] ranges = [["k", "--end", ""], ["k", "--from", ""], ["--from", "k", "--end", ""], ["--all", "--end", ""]];
        foreach (var range in ranges)
        {
            Assert.Equal(ExitCode.Usage, await CommandLineRoot.RunAsync(
                ["kv", "del-range", .. range, "--yes", "--tenant", "orders", "--endpoint", $"127.0.0.1:{node.Port}"], TextWriter.Null));
        }

        Assert.NotNull(await orders.GetAsync("k1"));
    }

    [SkippableFact]
    public async Task Get_fails_if_a_hash_is_deleted_between_its_pages()
    {
        await using var node = new FakeNode(request =>
            request.Contains("/keys/", StringComparison.Ordinal) ? FakeNode.Answer("409 Conflict", "another kind")
            : request.Contains("&after=", StringComparison.Ordinal) ? FakeNode.Answer("404 Not Found", "gone")
            : FakeNode.Answer("200 OK", """{"kind":"hash","revision":1,"count":2,"bytes":9,"elements":[{"name":"a","value":""}],"next":"AmE"}"""));
        var error = new StringWriter();
        Assert.Equal(ExitCode.Failed, await CommandLineRoot.RunAsync(["kv", "get", "h", "--endpoint", node.Endpoint], error));
        Assert.Equal($"raftkv: gone{Environment.NewLine}", error.ToString());
    }

    [SkippableFact]
    public async Task Get_warns_once_if_a_collection_changes_between_its_pages()
    {
        var pages = 0;
        await using var node = new FakeNode(request =>
            request.Contains("/keys/", StringComparison.Ordinal) ? FakeNode.Answer("409 Conflict", "another kind")
            : FakeNode.Answer("200 OK", $$"""{"kind":"list","revision":{{++pages}},"count":3,"bytes":9,"elements":[{"value":"a"}]"""
                + (pages < 3 ? $",\"next\":\"{pages}\"}}" : "}")));
        Assert.Equal((ExitCode.Ok, "raftkv: the collection changed between two pages; elements may be missing or repeated\n"),
            await BuiltProgram.RunAsync($"$0 kv get l --endpoint {node.Endpoint} 2>&1 >/dev/null"));
    }

    /// <summary>A node of an earlier version refuses a tenant's token at a path that it does not know.</summary>
    [SkippableFact]
    public async Task Get_shows_the_first_refusal_if_the_key_has_no_elements()
    {
        await using var node = new FakeNode(request => request.Contains("/keys/", StringComparison.Ordinal)
            ? FakeNode.Answer("409 Conflict", "another kind") : FakeNode.Answer("403 Forbidden", "refused"));
        var error = new StringWriter();
        Assert.Equal(ExitCode.Failed, await CommandLineRoot.RunAsync(["kv", "get", "lock", "--endpoint", node.Endpoint], error));
        Assert.Equal(($"raftkv: another kind{Environment.NewLine}", 2), (error.ToString(), node.Requests.Count));
    }

    [SkippableFact]
    public async Task Put_refuses_an_endless_input()
    {
        await using var node = new FakeNode(_ => FakeNode.Answer("400 Bad Request", "refused"));
        var (exit, text) = await BuiltProgram.RunAsync($"$0 kv put k --endpoint {node.Endpoint} </dev/zero");
        Assert.Equal(ExitCode.Failed, exit);
        Assert.Contains("standard input exceeds the limit of a value, 16777216 bytes", text, StringComparison.Ordinal);
        Assert.Empty(node.Requests);
    }
}
