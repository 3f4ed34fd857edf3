using RaftKv.AspNetCore.Http;
using RaftKv.Hosting.Cluster;
using RaftKv.Hosting.Tenants;
using RaftKv.Server.Cli;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Cli;

[Trait(Tier.Name, Tier.Wide.Cli)]
public class ConfirmationTests
{
    [SkippableTheory]
    [InlineData("orders\n", true)]
    [InlineData(" yes \n", true)]
    [InlineData("YES", true)]
    [InlineData("Orders\n", false)]
    [InlineData("y\n", false)]
    [InlineData("\n", false)]
    [InlineData("", false)]
    public void Only_the_name_or_yes_confirms(string typed, bool isConfirmed)
    {
        var output = new StringWriter();
        var problem = Record.Exception(() => Confirmation.Ask(new StringReader(typed), output, "This deletes orders.", "orders"));
        Assert.StartsWith($"This deletes orders.{Environment.NewLine}Type orders or yes to continue: ", output.ToString(), StringComparison.Ordinal);
        if (isConfirmed)
            Assert.Null(problem);
        else
            Assert.Equal((ExitCode.Usage, "not confirmed; nothing was changed"),
                (Assert.IsType<CommandLineException>(problem).ExitCode, problem.Message));
    }

    [SkippableTheory]
    [InlineData("tenant drop orders")]
    [InlineData("tenant revoke orders")]
    [InlineData("tenant alter orders --partitions 2")]
    [InlineData("node remove n2")]
    [InlineData("group skip --group 1 --index 17")]
    [InlineData("group replicas 1")]
    [InlineData("cluster upgrade")]
    public async Task A_person_at_a_terminal_is_asked_and_a_program_is_not(string command)
    {
        await using var node = new FakeNode(request => request.StartsWith("GET", StringComparison.Ordinal)
            ? FakeNode.Answer("200 OK", ClusterJson.ToText(new TenantDescription("orders", new TenantSettings(), 0, 3, 9, [1])))
            : FakeNode.Answer("400 Bad Request", "refused"));
        var line = $"{command} --endpoint {node.Endpoint}";
        var (exit, text) = await BuiltProgram.RunAsync(InTerminal(line, "no"));
        Assert.Equal(ExitCode.Usage, exit);
        Assert.Contains("not confirmed; nothing was changed", text, StringComparison.Ordinal);
        Assert.DoesNotContain(node.Requests, r => !r.StartsWith("GET", StringComparison.Ordinal));
        foreach (var script in new[] { InTerminal(line, "yes"), InTerminal($"{line} --yes", ""), $"\"$0\" {line}" })
        {
            node.Requests.Clear();
            (exit, text) = await BuiltProgram.RunAsync(script);
            Assert.Equal(ExitCode.Failed, exit);
            Assert.Contains("refused", text, StringComparison.Ordinal);
            Assert.Single(node.Requests, r => !r.StartsWith("GET", StringComparison.Ordinal));
        }
    }

    [SkippableTheory]
    [InlineData(1, "--partitions 2", true)]
    [InlineData(1, "--partitions 1", false)]
    [InlineData(1, "--max-keys 5", false)]
    [InlineData(2, "--partitions 4", false)]
    public async Task The_first_division_of_a_tenant_warns_of_the_calls_that_need_a_tag(int partitions, string options, bool warns)
    {
        var tenant = new TenantDescription("orders", new TenantSettings { Partitions = partitions }, 0, 3, 9, [1]);
        await using var node = new FakeNode(_ => FakeNode.Answer("200 OK", ClusterJson.ToText(tenant)));
        var (exit, text) = await BuiltProgram.RunAsync(InTerminal($"tenant alter orders {options} --endpoint {node.Endpoint}", "yes"));
        Assert.Equal((ExitCode.Ok, warns), (exit, text.Contains("custom command", StringComparison.Ordinal)));
    }

    [SkippableTheory]
    [InlineData("tenant drop orders")]
    [InlineData("group remove 2")]
    public async Task A_person_is_warned_before_the_keys_of_a_lost_group_are_cut_off(string command)
    {
        await using var node = new FakeNode(request => FakeNode.Answer("200 OK", request.Contains("/groups/", StringComparison.Ordinal)
            ? ClusterJson.ToText(new GroupSummary(2, 0, null, ["n1"]) { Partitions = 1, IsGivenUp = true })
            : ClusterJson.ToText(new TenantDescription("orders", new TenantSettings(), 0, 0, 0, [2]) { LostPartitions = 1 })));
        var (exit, text) = await BuiltProgram.RunAsync(InTerminal($"{command} --endpoint {node.Endpoint}", "yes"));
        Assert.Equal((ExitCode.Ok, true), (exit, text.Contains("last replica", StringComparison.Ordinal)));
    }

    /// <summary>Runs the program in a terminal of its own, and types an answer.</summary>
    private static string InTerminal(string arguments, string typed) => $"echo '{typed}' | script -qec \"$0 {arguments}\" /dev/null";
}
