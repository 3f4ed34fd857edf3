using RaftKv.Engine;
using RaftKv.Tests.Harness.Io;
using Xunit;
using static RaftKv.Tests.Jepsenish.Checkers.Ranges.RangeStep;

namespace RaftKv.Tests.Jepsenish.Checkers.Ranges;

public sealed class RangeCheckerTests
{
    private const int Slots = 4;

    private static readonly Selection All = new(0, Slots), Low = new(0, 2), High = new(2, Slots);

    [Fact]
    public void Two_bookings_of_one_empty_range_are_refused()
    {
        Refuse(During(1, 3, Sees(All), Set(0)), During(2, 4, Sees(All), Set(1)));
        Accept(During(1, 3, Sees(All, 1), Set(0)), During(2, 4, Sees(All), Set(1)));
        Accept(During(1, 3, Sees(Low), Set(0)), During(2, 4, Sees(High), Set(2)));
    }

    [Fact]
    public void Write_skew_through_counts_is_refused()
    {
        RangeTransaction[] first = [During(1, 2, Set(0), Set(2)), During(3, 5, new Count(All, 2), new Delete(Low))];
        Refuse([.. first, During(4, 6, new Count(All, 2), new Delete(High))]);
        Accept([.. first, During(4, 6, new Count(All, 1), new Delete(High))]);
    }

    [Fact]
    public void A_limited_scan_depends_only_on_the_part_before_its_last_item()
    {
        RangeTransaction[] others = [During(1, 2, Set(1)), During(3, 4, Set(3))];
        Accept([.. others, During(5, 6, Sees(All, 1) with { Limit = 1 })]);
        Refuse([.. others, During(5, 6, Sees(All, 1) with { Limit = 2 })]);
        Refuse([.. others, During(5, 6, Sees(All, 1) with { Limit = 1, IsReverse = true })]);
        Refuse([.. others, During(5, 6, Sees(All, 3, 1))]);
    }

    [Fact]
    public void Readers_agree_with_each_other_and_with_real_time()
    {
        Refuse(During(1, 2, Set(0)), During(3, 4, Sees(All)));
        Refuse(During(1, 2, Set(0, 2)), During(3, 4, Sees(All, 0)));
        Refuse(During(1, 4, Set(0), Set(2)), During(2, 3, Sees(All, 2)));
        Refuse(During(1, 5, Set(0)), During(2, 6, Set(2)), During(3, 7, Sees(All, 0)), During(4, 8, Sees(All, 2)));
    }

    [Fact]
    public void A_scan_sees_the_writes_of_its_transaction()
    {
        Refuse(During(1, 2, Set(0), Sees(All)));
        Accept(During(1, 2, Set(0), Set(2), new Delete(High), Sees(All, 0)));
    }

    [Fact]
    public void An_unknown_transaction_takes_effect_at_most_once_and_only_if_its_reads_hold()
    {
        var unknown = During(1, null, Sees(High), Set(0));
        Accept(unknown, During(2, 3, Sees(All)), During(4, 5, Sees(All, 0)));
        Refuse(unknown, During(2, 3, Sees(All), Set(2)), During(4, 5, Sees(All, 0, 2)));
        Refuse(unknown, During(2, 3, Sees(All, 0), new Delete(All)), During(4, 5, Sees(All, 0)));
    }

    [Fact]
    public void A_key_expires_once_and_between_transactions()
    {
        var put = During(1, 2, new Put(0, new(1, CanExpire: true)));
        Accept(put, During(3, 4, Sees(All, 0)), During(5, 6, Sees(All)));
        Refuse(put, During(3, 4, new Count(All, 0)), During(5, 6, Sees(All, 0)));
        Refuse(put, During(3, 4, Sees(All, 0), Sees(All)));
        Refuse(put, During(3, 6, Sees(Low, 0), Set(2)), During(4, 5, Sees(All)));
    }

    [Fact]
    public void A_write_that_depends_on_the_state_before_a_restore_does_not_survive_it()
    {
        RangeTransaction[] before = [During(1, 2, Set(0)), During(3, 6, Sees(Low, 0), Set(2)), During(4, 5, new Delete(All), Set(1))];
        Accept([.. before, During(7, 8, Sees(All, 1))]);
        Refuse([.. before, During(7, 8, Sees(All, 1, 2))]);
    }

    [Fact]
    public void A_member_that_enters_a_range_of_scores_is_a_phantom()
    {
        var scores = All with { Scores = (5, 7) };
        Refuse(During(1, 3, Sees(scores), Set(0, 5)), During(2, 4, Sees(scores), Set(1, 7)));
        Accept(During(1, 3, Sees(scores), Set(0, 5)), During(2, 4, Sees(scores), Set(1, 8)));
        Accept(During(1, 2, Set(0, 7), Set(1, 5), new Scan(scores, [(1, 5), (0, 7)])));
    }

    [Fact]
    public void The_verdict_is_that_of_a_search_through_all_orders()
    {
        var accepted = 0;
        for (var seed = 1UL; seed <= 2_000; seed++)
        {
            var random = new SeededRandom(seed);
            var history = Enumerable.Range(0, 6).Select(i => During(
                2 * i, random.Chance(250) ? null : (2 * (i + random.Below(4))) + 1,
                [.. Enumerable.Range(0, random.Between(1, 2)).Select(_ => DrawStep(random))])).ToList();
            var hasOrder = HasOrder(history, new Slot[Slots]);
            Assert.True(hasOrder == RangeChecker.Check(history, Slots) is null, $"seed {seed}");
            accepted += hasOrder ? 1 : 0;
        }

        Assert.InRange(accepted, 200, 1_800);
    }

    private static RangeStep DrawStep(SeededRandom random) => random.Below(5) switch
    {
        0 or 1 => new Put(random.Below(Slots), new(1, random.Chance(400))),
        2 => new Delete(random.Chance(500) ? Low : High),
        _ => new Count(new(random.Below(Slots), Slots), random.Below(2)),
    };

    private static bool HasOrder(List<RangeTransaction> left, Slot[] state) =>
        left.TrueForAll(t => t.Completed is null)
        || left.Exists(next => !left.Exists(t => t.Completed < next.Invoked) && state.ToArray() is var after
            && next.Steps.All(step => step.TryApply(after)) && HasOrder(left.FindAll(t => t != next), after))
        || Enumerable.Range(0, Slots).Any(slot => state[slot].CanExpire && HasOrder(left, [.. state.Select((s, i) => i == slot ? default : s)]));

    private static RangeTransaction During(long invoked, long? completed, params RangeStep[] steps) => new(steps, invoked, completed);

    private static Put Set(int slot, int value = 1) => new(slot, new(value));

    private static Scan Sees(Selection range, params int[] slots) => new(range, [.. slots.Select(slot => (slot, (int?)1))]);

    private static void Accept(params RangeTransaction[] history) => Assert.Null(RangeChecker.Check(history, Slots));

    private static void Refuse(params RangeTransaction[] history) => Assert.Equal("not serializable", RangeChecker.Check(history, Slots)?.Rule);
}
