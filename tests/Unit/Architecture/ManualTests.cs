using System.Globalization;
using System.Reflection;
using RaftKv.Redis.Commands;
using RaftKv.Server.Cli;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Architecture;

/// <summary>Checks README, docs and the pages of samples and measurements against the product.</summary>
[Trait(Tier.Name, Tier.Gate)]
public class ManualTests
{
    private static readonly Func<ManualPage, IEnumerable<string>>[] Rules =
        [DeadLinks, ManualRules.UnknownNames, ManualRules.RefusedCommands, ManualRules.UnknownRoutes];

    [Fact]
    public void Every_link_leads_to_a_page_and_a_heading() => AssertNone(DeadLinks);

    [Fact]
    public void Every_type_member_and_file_exists() => AssertNone(ManualRules.UnknownNames);

    [Fact]
    public void Every_command_is_accepted() => AssertNone(ManualRules.RefusedCommands);

    [Fact]
    public void Every_route_exists() => AssertNone(ManualRules.UnknownRoutes);

    [Fact]
    public void The_page_on_HTTP_has_every_route() =>
        Assert.Empty(ManualRules.Routes.Except(ManualRules.RoutesOn(ManualPage.All["docs/guide/http.md"])));

    [Fact]
    public void The_page_on_Redis_has_every_command()
    {
        var words = SourceTree.Read("docs/guide/redis.md").Split([' ', '\n', '`', '|'], StringSplitOptions.RemoveEmptyEntries);
        var missing = string.Join(' ', CommandTable.All.Select(c => c.Name.ToUpperInvariant()).Except(words));
        Assert.True(missing.Length == 0, $"add to docs/guide/redis.md: {missing}");
    }

    [Fact]
    public void The_page_for_operators_has_every_exit_code()
    {
        var page = SourceTree.Read("docs/guide/command-line.md");
        var codes = typeof(ExitCode).GetFields(BindingFlags.Public | BindingFlags.Static).Select(f => (int)f.GetRawConstantValue()!);
        Assert.All(codes, c => Assert.Contains($"\n| {c.ToString(CultureInfo.InvariantCulture)} | ", page, StringComparison.Ordinal));
    }

    [Fact]
    public void The_page_for_operators_quotes_log_lines_as_they_are()
    {
        var section = SourceTree.Read("docs/guide/troubleshooting.md").Split("\n## ")
            .Single(s => s.StartsWith("A group has no leader", StringComparison.Ordinal));
        var causes = section.Split('\n').Where(l => l.StartsWith("| `", StringComparison.Ordinal)).Select(l => l.Split(" | ")[0]);
        var quotes = new ManualPage("", string.Join('\n', causes)).InlineCode.Select(c => c.Text).ToList();
        var code = string.Concat(SourceTree.Files("src").Select(f => f.Text));
        Assert.NotEmpty(quotes);
        Assert.All(quotes, q => Assert.True(code.Contains(q, StringComparison.Ordinal), q));
    }

    [Theory]
    [InlineData("[there](#nowhere)")]
    [InlineData("[there](other.md)")]
    [InlineData("`Tenant.FlyAsync`")]
    [InlineData("`Tenant.FlyAsync()`")]
    [InlineData("`FlyingTenantKeeper`")]
    [InlineData("`src/Nothing.cs`")]
    [InlineData("`GET /v1/nothing`")]
    [InlineData("`raftkv tenant fly`")]
    [InlineData("`raftkv tenant list --fly`")]
    [InlineData("    raftkv tenant create --max-keys many")]
    [InlineData("    $ raftkv tenant fly")]
    [InlineData("       $ raftkv tenant fly")]
    [InlineData("    T=$(raftkv tenant fly)")]
    [InlineData("    dotnet run --project src/Server -- fly")]
    [InlineData("    redis-cli -p 6379 fly")]
    [InlineData("    redis-cli set k")]
    [InlineData("    curl -X PUT 127.0.0.1:8080/v1/cluster")]
    public void A_mistake_is_found(string text) =>
        Assert.StartsWith("docs/guide/bad.md:3: ", Assert.Single(ViolationsOf($"# Bad\n\n{text}\n")), StringComparison.Ordinal);

    [Theory]
    [InlineData("[here](#good), [there](http.md#limits)")]
    [InlineData("`Tenant.PutAsync`, `Entry.Text`, `ThreadPool.SetMinThreads`")]
    [InlineData("`DELETE /v1/groups/G`, `raftkv tenant list | cut -f1`")]
    [InlineData("    $ raftkv tenant list        # a comment\n    raftkv fly: this is output")]
    [InlineData("    curl 127.0.0.1:8080/v1/tenants/a/txn -d '{\n        \"success\": []}'")]
    [InlineData("    raftkv lock run x -- fly --away")]
    public void A_true_statement_is_accepted(string text) => Assert.Empty(ViolationsOf($"# Good\n\n{text}\n"));

    private static IEnumerable<string> ViolationsOf(string text)
    {
        var page = new ManualPage("docs/guide/bad.md", text);
        return Rules.SelectMany(rule => rule(page));
    }

    private static IEnumerable<string> DeadLinks(ManualPage page) => ManualRules.DeadLinks(page, p => ManualPage.All.GetValueOrDefault(p));

    private static void AssertNone(Func<ManualPage, IEnumerable<string>> rule)
    {
        // Assert.Empty would shorten the list.
        var violations = string.Join('\n', ManualPage.All.Values.SelectMany(rule));
        Assert.True(violations.Length == 0, violations);
    }
}
