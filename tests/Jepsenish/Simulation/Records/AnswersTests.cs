using RaftKv.Hosting.Indexes;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Simulation.Disasters;
using RaftKv.Tests.Jepsenish.Simulation.Whole;
using Xunit;

namespace RaftKv.Tests.Jepsenish.Simulation.Records;

/// <summary>The model has the tickets a and b, with the prices 1 and 2.</summary>
public sealed class AnswersTests
{
    private readonly Findings _findings;
    private readonly TicketModel _model;
    private readonly Answers _answers;

    public AnswersTests()
    {
        var scheduler = new Scheduler();
        _findings = new Findings(new RunTrace(scheduler));
        _model = new TicketModel(scheduler, _findings);
        _model.Settle(Parse("a1 b2").ToDictionary(record => record.Key, record => record.Value), since: 0);
        _answers = new Answers(_model, _findings, Release.All[^1], "the read");
    }

    [Theory]
    [InlineData("a1 b2", 3, null)]
    [InlineData("a1", 1, null)]
    [InlineData("a1", 2, "missing record")]
    [InlineData("b2", 1, "missing record")]
    [InlineData("a1 b2", 1, "wrong hit")]
    [InlineData("a1 b3", 3, "wrong record")]
    [InlineData("b2 a1", 3, "wrong order")]
    public Task A_list_must_equal_the_model(string listed, int limit, string? finding)
    {
        _answers.CheckList(Queries.ByPrice, Parse(listed), limit);
        return ExpectAsync(finding);
    }

    [Theory]
    [InlineData("a1 b2", null)]
    [InlineData("b2 a3", null)]
    [InlineData("b2", "missing record")]
    [InlineData("a1 b2 a3", "listed twice")]
    public Task A_list_beside_a_write_has_its_record_once(string listed, string? finding)
    {
        BeginUpdate();
        _answers.CheckList(Queries.ByPrice, Parse(listed));
        return ExpectAsync(finding);
    }

    [Theory]
    [InlineData(0, "wrong count")]
    [InlineData(1, null)]
    [InlineData(2, null)]
    [InlineData(3, "wrong count")]
    public Task A_count_beside_a_write_may_include_its_record(int count, string? finding)
    {
        BeginUpdate();
        _answers.CheckCount(Queries.OfPrices(1, width: 2), count);
        return ExpectAsync(finding);
    }

    [Theory]
    [InlineData(false, null)]
    [InlineData(true, "lost update")]
    public Task Only_one_of_two_updates_of_the_same_row_can_succeed(bool isSecondDone, string? finding)
    {
        var (first, second) = (BeginUpdate(), BeginUpdate());
        _model.End(first, isDone: true);
        _model.End(second, isSecondDone);
        return ExpectAsync(finding);
    }

    private static List<RecordEntry<Ticket>> Parse(string records) =>
        [.. records.Split(' ').Select(record => new RecordEntry<Ticket> { Key = record[..1], Value = new() { Price = record[1] - '0' } })];

    private Change BeginUpdate() =>
        _model.Begin(new("update", (_, old) => old.Ticket?.Price == 1 ? [new(new() { Price = 3 })] : []) { Keys = ["a"] });

    private async Task ExpectAsync(string? finding)
    {
        var failure = await Record.ExceptionAsync(() => _findings.JudgeAsync(Task.CompletedTask));
        if (finding is null)
            Assert.Null(failure);
        else
            Assert.Contains(finding, failure?.Message, StringComparison.Ordinal);
    }
}
