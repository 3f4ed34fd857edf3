using System.Text;
using System.Text.Json;
using RaftKv.AspNetCore.Http;
using RaftKv.Hosting.Locks;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Http;

/// <summary>JSON as people and scripts write it.</summary>
public sealed class RequestJsonTests
{
    private readonly List<string> _warnings = [];

    [Theory]
    [InlineData("\"by\":null", "by is null, but must be a whole number; leave it out to add 1")]
    [InlineData("\"ttlMs\":null", "ttlMs is null, but must be a whole number")]
    [InlineData("\"by\":\"1500\"", "by must be a whole number, without quotes or a unit")]
    [InlineData("\"by\":1500.0", "by must be a whole number, without a point or an exponent")]
    [InlineData("\"by\":99999999999999999999", "by must be a whole number of 64 bits")]
    [InlineData("\"ttl_ms\":1", "ttl_ms is unknown; the nearest field is 'ttlMs'")]
    [InlineData("\"by\":1,\"by\":2", "by occurs twice")]
    [InlineData("\"value\":5", "value must be a text in quotes")]
    public void A_refusal_names_the_field_the_cause_and_the_line(string field, string problem) =>
        Assert.Equal($"success[0].{problem} (line 2)", RefusalOf($"{{\"success\":[\n{{\"increment\":\"n\",{field}}}]}}"));

    [Theory]
    [InlineData("", "not valid JSON: it is empty")]
    [InlineData("""{"success":{}}""", "success must be a list")]
    [InlineData("""{"base64":"true"}""", "base64 must be true or false, without quotes")]
    [InlineData("""{"success":[{"get":topsecret}]}""", "not valid JSON: a text needs double quotes")]
    [InlineData("""{"success":[{"get":"\ud800"}]}""", "a text is not valid UTF-8")]
    public void A_wrong_form_is_refused_with_its_cause(string json, string problem) => Assert.Equal($"{problem} (line 1)", RefusalOf(json));

    [Fact]
    public void Revisions_and_tokens_can_be_in_quotes()
    {
        var request = Read<TransactionRequest>("""{"conditions":[{"key":"null","revision":"0"},{"lock":"a","token":"18446744073709551615"}]}""");
        Assert.Equal([new("null", Revision: 0), new(Lock: "a", Token: ulong.MaxValue)], request.Conditions!);
        Assert.Equal(1798862317472512UL, Read<LeaseRequest>("""{"token":"1798862317472512"}""").Token);
    }

    [Theory]
    [InlineData("1.7988623174725e+15")]
    [InlineData("\"1.7988623174725e+15\"")]
    [InlineData("\"18446744073709551616\"")]
    [InlineData("\"-1\"")]
    [InlineData("\"\"")]
    public void A_token_without_its_exact_digits_is_refused_with_advice(string token) =>
        Assert.Matches("token must be .* all its digits.*RaftKv-Quote-Numbers", RefusalOf($$"""{"conditions":[{"lock":"a","token":{{token}}}]}"""));

    [Fact]
    public void Comments_and_trailing_commas_are_accepted()
    {
        var request = Read<TransactionRequest>("\uFEFF// pay\n{\"success\":[{\"increment\":\"null\", /* cents */ \"by\":5,},],}");
        Assert.Equal(new OperationRequest(Increment: "null", By: 5), Assert.Single(request.Success!));
        Assert.Empty(_warnings);
    }

    [Fact]
    public void A_released_client_can_write_null_for_each_unused_field()
    {
        var request = Read<TransactionRequest>(
            """{"success":[{"put":null,"value":null,"ttlMs":0,"get":null,"delete":null,"increment":"n","by":null}]}""");
        Assert.Equal(new OperationRequest(Increment: "n"), Assert.Single(request.Success!));
    }

    [Fact]
    public void Fields_without_an_effect_get_a_warning()
    {
        Read<TenantRequest>("""{"maxBytes":null}""");
        Read<GuardDescription>("""{"prefix":"a","ttlMs":{"a":1},"lock":"b"}""");
        Assert.Equal(["maxBytes is null, and counts as missing", "ttlMs is unknown, and is ignored"], _warnings);
    }

    private T Read<T>(string json) => RequestJson.Read<T>(Encoding.UTF8.GetBytes(json), _warnings.Add);

    private string RefusalOf(string json) => Assert.Throws<JsonException>(() => Read<TransactionRequest>(json)).Message;
}
