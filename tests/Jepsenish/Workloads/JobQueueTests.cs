using Xunit;

namespace RaftKv.Tests.Jepsenish.Workloads;

/// <summary>The final check of a queue, with prepared replies. Jobs are digits; the pushes of 1 to 4 were acknowledged.</summary>
public class JobQueueTests
{
    private const int Push = 0, Take = 4, Deliver = 8;

    [Theory]
    [InlineData("12", "1234", "34", "", null)]
    [InlineData("1?", "1234", "34", "", null)]
    [InlineData("1?", "1234", "234", "", null)]
    [InlineData("1", "1234", "4", "23", null)]
    [InlineData("1", "1234", "34", "", "1 jobs are gone")]
    [InlineData("1?", "1234", "4", "", "2 jobs are gone")]
    [InlineData("11", "1234", "234", "", "job 1 was taken twice")]
    [InlineData("21", "1234", "34", "", "job 1 was taken after job 2")]
    [InlineData("12", "1234", "234", "", "job 2 was taken, and it still waits")]
    [InlineData("12", "1234", "34", "2", "job 2 was popped and also moved")]
    [InlineData("1", "1234", "4", "32", "the moved jobs are not")]
    [InlineData("1", "1234", "4", "223", "the moved jobs are not")]
    [InlineData("12", "1234", "43", "", "are not the last ones of the stream")]
    [InlineData("12", "123", "3", "", "job 4 was acknowledged")]
    [InlineData("12", "1243", "43", "", "id 3-0 of the stream is not above")]
    [InlineData("12", "12345", "345", "", "job 5, whose push was refused")]
    [InlineData("1234-", "1234", "", "", null)]
    [InlineData("123?-", "1234", "", "", null)]
    [InlineData("123-", "1234", "4", "", "nil although job 4 was pushed, and that job still waits")]
    [InlineData("123-4", "1234", "", "", "nil although job 4 was pushed, and a later pop")]
    [InlineData("12>", "1234", "34", "", "XREADGROUP got nil although entry 4-0")]
    public async Task A_job_that_is_lost_doubled_or_out_of_order_is_reported(string pops, string stream, string waiting, string done, string? problem)
    {
        var problems = new List<string>();
        var queue = new JobQueue("queue", static (_, _) => { }, problems.Add);
        await StepAsync(Push, Text("OK"));
        foreach (var job in "1234")
            await StepAsync(Push, Items(Text($"{job}-0")));
        // A question mark is a pop without an answer. A minus is a pop that gets nil, and ">" a read of the group that gets nil.
        foreach (var job in pops)
            await StepAsync(job == '>' ? Deliver : Take, job switch { '?' => null, '-' or '>' => new('*', null), _ => Text($"job {job}") });

        var entries = Items([.. stream.Select(job => Items(Text($"{job}-0"), Items(Text("job"), Text($"job {job}"))))]);
        var (count, groups) = (Text($"{stream.Length}"), Items(Items(Text("last-delivered-id"), Text("0-0"))));
        var content = Items(entries, Jobs(waiting), Jobs(done), Jobs(stream), count, Items(Text("client"), count), Items(), groups);
        Assert.True(await queue.VerifyAsync(Answer(content), "n1"));
        if (problem is null)
            Assert.Empty(problems);
        else
            Assert.Contains(problem, Assert.Single(problems), StringComparison.Ordinal);

        Task StepAsync(int choice, RespReply? reply) => queue.StepAsync(Answer(reply), "client", bound => bound == 10 ? choice : 1);
    }

    [Theory]
    [InlineData("ERR syntax error", true)]
    [InlineData("QUOTA exceeded", true)]
    [InlineData("CLUSTERDOWN no leader", false)]
    [InlineData("UNKNOWN the write may or may not have taken effect", false)]
    public async Task The_error_of_a_queued_command_is_reported_unless_a_fault_explains_it(string error, bool isReported)
    {
        var problems = new List<string>();
        var queue = new JobQueue("queue", static (_, _) => { }, problems.Add);
        await queue.StepAsync(Answer(Text("OK")), "client", _ => Push);
        RespReply[] replies = [Text("OK"), new('-', error), new('-', "EXECABORT Transaction discarded because of previous errors.")];
        await queue.StepAsync(_ => Task.FromResult<IReadOnlyList<RespReply>?>(replies), "client", _ => Push);
        Assert.Equal(isReported ? 1 : 0, problems.Count);
    }

    private static Pipeline Answer(RespReply? reply) => _ => Task.FromResult<IReadOnlyList<RespReply>?>(reply is null ? null : [reply]);

    private static RespReply Jobs(string digits) => Items([.. digits.Select(job => Text($"job {job}"))]);

    private static RespReply Items(params RespReply[] items) => new('*', null, items);

    private static RespReply Text(string text) => new('$', text);
}
