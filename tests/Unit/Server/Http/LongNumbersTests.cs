using System.Text;
using System.Text.Json.Nodes;
using RaftKv.AspNetCore.Http;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Http;

/// <summary>A client that keeps only 14 digits of a number.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class LongNumbersTests
{
    [Fact]
    public void Only_whole_numbers_with_more_than_14_digits_are_quoted() => Assert.Equal(
        """[99999999999999,"100000000000000",{"a":"-100000000000000"},"x:100000000000000",0.1234567890123456,1E+300]""",
        Encoding.UTF8.GetString(
            LongNumbers.Quote("""[99999999999999,100000000000000,{"a":-100000000000000},"x:100000000000000",0.1234567890123456,1E+300]"""u8)));

    [Fact]
    public async Task It_gets_each_token_and_revision_as_a_text_and_returns_it()
    {
        await using var cluster = await PatientCluster.StartAsync(1);
        await using var node = await HttpNode.StartAsync(view => view with { Tenants = cluster.Nodes[0].Node.Tenants });
        using var client = new HttpClient { BaseAddress = new(node.Address, "/v1/tenants/default/") };
        client.DefaultRequestHeaders.Add(LongNumbers.Header, "true");
        using var watch = new StreamReader(await client.GetStreamAsync(new Uri("watch?key=k", UriKind.Relative)));
        var token = (string)(await SendAsync("POST", "locks/job", """{"owner":"a","ttlMs":600000}"""))["fencingToken"]!;
        var put = await SendAsync("POST", "txn", $$"""{"conditions":[{"lock":"job","token":"{{token}}"}],"success":[{"put":"k","value":"v"}]}""");
        var revision = (string)put["results"]![0]!["revision"]!;
        var read = await SendAsync("POST", "txn", $$"""{"conditions":[{"key":"k","revision":"{{revision}}"}],"success":[{"get":"k"}]}""");
        Assert.True((bool)read["succeeded"]!);
        foreach (var path in new[] { "keys", "keys?values=true", "locks", "locks/job" })
            await SendAsync("GET", path);
        await SendAsync("POST", "leases/l");
        var line = "";
        while (!line!.Contains("revision", StringComparison.Ordinal))
            line = await watch.ReadLineAsync().WithPatience();
        Assert.Contains($"\"revision\":\"{revision}\"", line, StringComparison.Ordinal);
        client.DefaultRequestHeaders.Clear();
        Assert.Contains($":{token}", await client.GetStringAsync(new Uri("locks", UriKind.Relative)), StringComparison.Ordinal);

        async Task<JsonNode> SendAsync(string method, string path, string? body = null)
        {
            using var request = new HttpRequestMessage(new(method), path) { Content = body is null ? null : new StringContent(body) };
            using var answer = await client.SendAsync(request);
            var text = await answer.Content.ReadAsStringAsync();
            Assert.Matches(@"^(?!.*:\d{15}).*:""\d{16}""", text);
            return JsonNode.Parse(text)!;
        }
    }
}
