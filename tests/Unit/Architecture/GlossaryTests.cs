using Xunit;

namespace RaftKv.Tests.Unit.Architecture;

/// <summary>Each term of the glossary has one row, which names one type of <c>src</c>.</summary>
public sealed class GlossaryTests
{
    private static readonly string[][] Rows =
    [
        .. SourceTree.Read("docs/inside/glossary.md").Split('\n').Where(line => line.StartsWith('|'))
            .Select(line => line.Split('|', StringSplitOptions.TrimEntries)[1..^1]).Where(cells => cells[0] is not ("term" or "---")),
    ];

    [Fact]
    public void Every_term_names_a_type_that_exists()
    {
        Assert.NotEmpty(Rows);
        Assert.All(Rows, cells => Assert.True(SourceTypes.IsDeclared(cells[^1].Trim('`')), $"{cells[0]}: src has no type {cells[^1]}"));
    }

    [Fact]
    public void No_term_has_two_rows() => Assert.Distinct(Rows.Select(cells => cells[0]));

    [Theory]
    [InlineData("Nothing")]
    [InlineData("RunTurn")]
    [InlineData("Operation.Command")]
    [InlineData(nameof(GlossaryTests))]
    public void A_name_that_is_no_type_of_the_product_is_found(string name) => Assert.False(SourceTypes.IsDeclared(name));
}
