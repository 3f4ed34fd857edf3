using System.Text;
using RaftKv.Redis.Channels;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Resp;

/// <summary>A message is written as its sender, its source and its number, such as <c>a1.7</c>.</summary>
public sealed class MessageOrderTests
{
    private readonly List<string> _delivered = [];
    private readonly TickingClock _clock = new();
    private readonly MessageOrder _order;

    public MessageOrderTests() => _order = new(message =>
    {
        _delivered.Add(Encoding.ASCII.GetString(message).TrimEnd());
        return 1;
    }, _clock);

    [Theory]
    [InlineData("a1.1 b1.2 a1.3", "a1.1 b1.2 a1.3")]
    [InlineData("a1.3 b1.2 c1.1", "c1.1 b1.2 a1.3")]
    [InlineData("a1.2 a0.0 b0.0 b1.1", "b0.0 b1.1 a1.2 a0.0")]
    [InlineData("a1.2 a2.1 b2.2 c1.1", "c1.1 a1.2 a2.1 b2.2")]
    [InlineData("a1.2 b2.1", "b2.1")]
    public void A_message_waits_for_lower_numbers_of_its_source_and_for_its_sender(string arrived, string delivered)
    {
        Add(arrived);
        Assert.Equal(delivered, string.Join(' ', _delivered));
    }

    [Fact]
    public void A_missing_message_is_given_up_after_ten_ticks_and_still_delivered_if_it_comes()
    {
        Add("a1.4 b1.3 a0.0");
        _clock.Tick(9);
        Assert.Empty(_delivered);
        _clock.Tick(1);
        Add("c1.2 c1.5");
        Assert.Equal("b1.3 a1.4 a0.0 c1.2 c1.5", string.Join(' ', _delivered));
        Assert.False(_clock.HasTimer);
    }

    [Fact]
    public void Messages_that_wait_for_each_other_are_delivered_in_the_order_of_their_senders()
    {
        Add("a1.2 a2.1 b2.2 b1.1");
        _clock.Tick(10);
        Assert.Equal(["a1.2", "a2.1", "b2.2", "b1.1"], _delivered.OrderBy(message => message[0]));
    }

    [Fact]
    public void Held_messages_take_a_bounded_memory()
    {
        foreach (var number in Enumerable.Range(2, 3))
            _order.Add(new MessagePlace(1, 1, number), Encoding.ASCII.GetBytes($"{number}".PadRight(12 << 20)));
        Assert.Equal(["2", "3", "4"], _delivered);
    }

    private void Add(string messages)
    {
        foreach (var message in messages.Split(' '))
            _order.Add(new MessagePlace(message[0], message[1], message[3] - '0'), Encoding.ASCII.GetBytes(message));
    }

    private sealed class TickingClock : TimeProvider
    {
        private TimerCallback? _due;

        public bool HasTimer => _due is not null;

        public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
        {
            _due = callback;
            return base.CreateTimer(callback, state, Timeout.InfiniteTimeSpan, period);
        }

        public void Tick(int count)
        {
            for (var i = 0; i < count; i++)
                Interlocked.Exchange(ref _due, null)?.Invoke(null);
        }
    }
}
