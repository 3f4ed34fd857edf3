using RaftKv.Engine.State;
using RaftKv.Engine.State.Sessions;
using Xunit;

namespace RaftKv.Tests.Unit.State;

public sealed class OutcomeRingTests
{
    private const ulong Window = SessionLimits.Window;

    private readonly OutcomeRing _ring = new();

    [Fact]
    public void Packing_changes_no_outcome_over_several_laps_with_gaps_and_late_changes()
    {
        var random = new Random(1);
        var expected = new Dictionary<ulong, SessionOutcome>();
        for (var highest = 1UL; highest < 3 * Window; highest += random.Next(1000) < 2 ? 700UL : 1)
        {
            var span = Math.Min(highest, Window);
            _ring.EnsureRoom(span, highest - span);
            var sequence = highest - (random.Next(1000) < 20 ? Number() % span : 0);
            expected[sequence] = new SessionOutcome
            {
                Sequence = sequence,
                Revision = Pick(sequence, Number()),
                Inline = Pick(0UL, 1UL << 63, ulong.MaxValue, Number()),
                Status = Pick(ResultStatus.Ok, ResultStatus.Cancelled),
                Body = Pick(OutcomeBody.Inline, OutcomeBody.Dropped),
            };
            _ring.Change(sequence) = expected[sequence];
            var asked = highest - (random.Next(1000) < 100 ? Number() % span : 0);
            var found = _ring.Read(asked);
            Assert.True(expected.TryGetValue(asked, out var outcome) ? outcome.Equals(found) : found.Sequence != asked, $"sequence {asked}");
        }

        ulong Number() => (ulong)random.NextInt64();

        T Pick<T>(params T[] choices) => choices[random.Next(choices.Length)];
    }

    [Fact]
    public void A_full_window_of_increments_takes_less_than_five_bytes_each()
    {
        _ring.EnsureRoom(Window, 0);
        for (var i = 1UL; i <= 2 * Window; i++)
            _ring.Change(i) = new SessionOutcome { Sequence = i, Revision = 3 * i, Inline = 3 * i, Body = OutcomeBody.Inline };
        Assert.InRange(_ring.Bytes, 3 * (long)Window, 5 * (long)Window);
    }
}
