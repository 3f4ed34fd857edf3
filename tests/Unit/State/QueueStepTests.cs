using RaftKv.Engine.State.Commands.Queues;
using Xunit;
using static RaftKv.Tests.Unit.State.QueueDriver;

namespace RaftKv.Tests.Unit.State;

/// <summary>Steps for a message of 100 bytes that is added, taken and completed in a queue with a backlog.</summary>
public sealed class QueueStepTests
{
    private const int Messages = 1_280;

    private static readonly string Value = new('v', 100);

    [Theory]
    [InlineData(3, 12, 22, 20.5, 10_000)]
    [InlineData(4, 6, 15, 7, 2_500)]
    public void A_message_with_three_commands_of_its_own_takes_bounded_steps(int level, double reads, double writes, double descents, double bytes)
    {
        using var counter = CreateBacklog(level);
        counter.Count(Messages, _ =>
        {
            counter.Apply(Add(Value));
            var taken = QueueTakeCommand.ReadResult(counter.Apply(Take(1))).Messages.Single();
            counter.Apply(Settle(Settlement.Complete, Text(taken.Number), taken.State.Token));
        }).AssertAtMost(reads, writes, descents, bytes);
    }

    [Theory]
    [InlineData(1, 6, 8, 7, 1_100)]
    [InlineData(64, 5, 2.1, 2.2, 130)]
    public void Messages_that_share_a_command_take_few_steps(int size, double reads, double writes, double descents, double bytes)
    {
        using var counter = CreateBacklog(4);
        List<TakenMessage> taken = [];
        counter.Count(Messages, message =>
        {
            if (message % size != 0)
                return;
            var exchange = Exchange(Take(size), taken.Select(m => (Text(m.Number), m.State.Token)), Enumerable.Repeat(Add(Value), size));
            taken = QueueExchangeCommand.ReadResult(counter.Apply(exchange), out var answers).Messages;
            Assert.Equal((size, false), (taken.Count, answers.Contains((byte)0)));
        }).AssertAtMost(reads, writes, descents, bytes);
    }

    private static StepCounter CreateBacklog(int level)
    {
        var counter = new StepCounter(level);
        for (var i = 0; i < 200; i++)
            counter.Apply(Add(Value));
        return counter;
    }
}
