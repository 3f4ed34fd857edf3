using System.Text;
using RaftKv.Hosting.Cluster;
using RaftKv.Server.Cli;
using RaftKv.Server.Cli.Tables;
using Spectre.Console;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Cli;

/// <summary>Tables in a terminal.</summary>
public class TableLayoutTests
{
    private const string LongName = "customer-of-the-production-cluster-in-frankfurt-with-64-letters1";

    [Theory]
    [InlineData(200)]
    [InlineData(80)]
    [InlineData(60)]
    [InlineData(30)]
    [InlineData(9)]
    public void Numbers_are_never_broken_and_lines_fit(int width)
    {
        var table = new TextTable("tenant", "keys", "bytes", "most keys", "tokens");
        foreach (var name in new[] { "default", LongName, "数据库数据库数据库", "🚀🚀 rocket\u0007\e[31m", "" })
            table.Add(name, Cell.Number(12_345_678), Cell.Bytes(999_500), Cell.Number(100_000), Cell.Number(2));
        var lines = Render(table, width);
        Assert.All(lines, line => Assert.InRange(TextWidth.Of(line), 0, Math.Max(width, "12,345,678".Length)));
        Assert.DoesNotContain(lines, line => line.Any(char.IsControl));
        if (width >= 30)
            Assert.Equal(5, lines.Count(line => line.Contains("12,345,678", StringComparison.Ordinal)));
        if (width >= 80)
            Assert.Contains(lines, line => line.Contains(LongName, StringComparison.Ordinal));
        Assert.Equal(width < 60, lines.Exists(line => line.StartsWith("(too", StringComparison.Ordinal)));
    }

    [Fact]
    public void A_narrow_terminal_shortens_names_and_breaks_lists_between_words()
    {
        var table = new TextTable("group", "leader", "voters", "time");
        table.Add(Cell.Number(3), "node-in-frankfurt-1", "node-in-frankfurt-1 node-in-paris-2 n3", Cell.State("ok"));
        table.Add(Cell.Number(12), "n3", "n1 n2 n3", Cell.State("ok"));
        Assert.Equal(
            [
                "group  leader         voters        time",
                "    3  node-i…furt-1  node-i…urt-1  ok",
                "                      node-i…ris-2",
                "                      n3",
                "   12  n3             n1 n2 n3      ok",
            ],
            Render(table, 40));
    }

    [Fact]
    public void A_long_name_in_the_first_column_is_whole_on_its_own_line()
    {
        var table = new TextTable("tenant", "keys");
        table.Add(LongName, Cell.Number(7));
        table.Add("b", Cell.Number(1_000));
        Assert.Equal([$"{"tenant",-58}   keys", LongName, $"{"",-58}      7", $"{"b",-58}  1,000"], Render(table, 65));
    }

    [Fact]
    public void A_single_row_that_is_too_wide_has_a_line_for_each_cell()
    {
        var table = new TextTable("tenant", "keys", "most keys");
        table.Add("orders", Cell.Number(12_345_678), Cell.Number(100_000_000));
        Assert.Equal(["tenant     orders", "keys       12,345,678", "most keys  100,000,000"], Render(table, 24));
    }

    [Theory]
    [InlineData("orders", 6, "orders")]
    [InlineData("orders-eu-7", 8, "orde…u-7")]
    [InlineData("数据库", 5, "数…库")]
    [InlineData("数据库", 4, "数…")]
    [InlineData("orders", 1, "…")]
    public void Long_names_lose_their_middle(string text, int width, string expected) => Assert.Equal(expected, TextWidth.Shorten(text, width));

    [Theory]
    [InlineData(0, "0 B")]
    [InlineData(999, "999 B")]
    [InlineData(1_000, "1 kB")]
    [InlineData(1_254, "1.25 kB")]
    [InlineData(99_949, "99.9 kB")]
    [InlineData(99_950, "100 kB")]
    [InlineData(999_499, "999 kB")]
    [InlineData(999_500, "1 MB")]
    [InlineData(long.MaxValue, "9.22 EB")]
    public void Bytes_have_three_digits_in_a_terminal(long bytes, string expected)
    {
        Assert.Equal(expected, Cell.Bytes(bytes).Shown);
        Assert.Equal(bytes.ToString("D", null), Cell.Bytes(bytes).Text);
    }

    [Fact]
    public void Groups_are_ranges_in_a_terminal_and_whole_elsewhere()
    {
        var groups = Cell.Numbers([3, 1, 2, 5, 7, 8, 3]);
        Assert.Equal(("3 1 2 5 7 8 3", "1-3 5 7-8"), (groups.Text, groups.Shown));
    }

    [Theory]
    [InlineData(false, "disk: no damage")]
    [InlineData(true, "disk: the node that answered is waiting for data")]
    public void Status_reports_no_sound_disk_during_a_repair(bool isBeingRepaired, string line)
    {
        var cluster = new ClusterDescription([new("n1", "a:1", true)], 1, [new(1, "n1", 3, 1, 1, ["n1"], []) { IsBeingRepaired = isBeingRepaired }])
        {
            Scrub = new() { CompletedAt = DateTimeOffset.UnixEpoch },
        };
        using var text = new StringWriter();
        StatusCommand.Show(cluster, Console(text, 100));
        Assert.Contains(line, text.ToString(), StringComparison.Ordinal);
    }

    [Fact]
    public void Status_shows_the_age_of_the_newest_restore_point_and_each_problem_once()
    {
        var cluster = new ClusterDescription([new("n1", "a:1", true) { Problem = "no mount" }], 1, [])
        {
            Id = "1f",
            Backups = new() { AgeSeconds = 600, Problems = ["node n1: no mount", "node n2: [full]"] },
        };
        using var text = new StringWriter();
        StatusCommand.Show(cluster, Console(text, 100));
        Assert.Matches(@"backups: the newest restore point is 10 min old\s+backups: node n2: \[full]\s+n1: no mount", text.ToString());
        Assert.Contains("cluster id: 1f", text.ToString(), StringComparison.Ordinal);
    }

    [Fact]
    public void Status_shows_problems_of_nodes_and_missing_leaders()
    {
        var cluster = new ClusterDescription([new("n1", "a:1", true), new("n2", "b:1", true)
        {
            Problem = "its disk is\u2028full",
        }], 1, [new(1, null, 3, 1, 1, ["n1", "n2"], [])]);
        using var text = new StringWriter();
        StatusCommand.Show(cluster, Console(text, 100));
        Assert.Contains("n2\tb:1\talive", text.ToString(), StringComparison.Ordinal);
        Assert.Contains("n2: its disk is\uFFFDfull", text.ToString(), StringComparison.Ordinal);
        Assert.False(StatusCommand.HasLeaders(cluster));
        Assert.False(StatusCommand.HasLeaders(cluster with { Groups = [cluster.Groups[0] with { IsGivenUp = true }] }));
        Assert.True(StatusCommand.HasLeaders(cluster with
        {
            Groups = [cluster.Groups[0] with { Leader = "n1" }, cluster.Groups[0] with { IsElsewhere = true }],
        }));
        Assert.False(StatusCommand.HasLeaders(cluster with { Groups = [], Meta = cluster.Groups[0] }));
    }

    [Fact]
    public void Status_does_not_know_the_clock_of_an_unreachable_node()
    {
        using var text = new StringWriter();
        StatusCommand.Show(new ClusterDescription([new("n1", "a:1", true, 0), new("n2", "b:1", false, 0)], 1, []), Console(text, 100));
        Assert.Contains("alive\t0\tok", text.ToString(), StringComparison.Ordinal);
        Assert.Contains("unreachable\t0\t?", text.ToString(), StringComparison.Ordinal);
    }

    private static List<string> Render(TextTable table, int width) => TableLayout.Render(table, width, (text, _) => text);

    private static IAnsiConsole Console(StringWriter text, int width)
    {
        var console = AnsiConsole.Create(new AnsiConsoleSettings { Ansi = AnsiSupport.No, Out = new AnsiConsoleOutput(text) });
        console.Profile.Width = width;
        return console;
    }
}
