using System.Numerics;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Tests.Harness.State;
using Xunit;

namespace RaftKv.Tests.Unit.State;

/// <summary>The token bucket of the state machine.</summary>
public sealed class TakePermitsCommandTests : IDisposable
{
    private static readonly RefillRate EachSecond = new(1, TimeSpan.TicksPerSecond);

    private readonly CommandDriver _group = new();

    public TakePermitsCommandTests() => _group.Apply(into => SetFeatureLevelCommand.Encode(into, FeatureLevel.Current));

    public void Dispose() => _group.Dispose();

    /// <summary>The model counts the permits in the bucket, multiplied by the period, in numbers of any size.</summary>
    [Fact]
    public void Random_calls_agree_with_a_model()
    {
        int[] numbers = [1, 2, 3, 7, 1_000, 999_983, int.MaxValue];
        long[] periods = [1, 3, 9_999, 10_000, 10_001, TimeSpan.TicksPerSecond, TimeSpan.TicksPerDay * 365, long.MaxValue];
        for (var seed = 0; seed < 300; seed++)
        {
            var random = new Random(seed);
            var (limit, rate) = (random.GetItems(numbers, 1)[0], new RefillRate(random.GetItems(numbers, 1)[0], random.GetItems(periods, 1)[0]));
            var (full, inflow) = ((BigInteger)limit * rate.Ticks, (BigInteger)rate.Permits * 10_000);
            var content = full;
            _group.Apply(into => DeleteCommand.Encode(into, "k"u8));
            for (var step = 0; step < 30; step++)
            {
                var permits = random.Next(3) == 0 ? random.Next(2) : (int)random.NextInt64(limit + 1L);
                var lack = ((BigInteger)Math.Max(permits, 1) * rate.Ticks) - content;
                var wait = lack <= 0 ? 0 : (long)BigInteger.Min((lack + inflow - 1) / inflow, TokenBucket.MaxTime);
                content -= wait == 0 ? (BigInteger)permits * rate.Ticks : 0;
                var before = _group.Records();
                Assert.Equal((seed, step, ((int)(content / rate.Ticks), wait)), (seed, step, Take(permits, limit, rate)));
                if (wait > 0 || permits == 0)
                    Assert.Equal(before, _group.Records());

                var pause = Math.Clamp(random.Next(3) == 0 ? random.Next(3) : wait - random.Next(2), 0, 1L << 40);
                _group.Time += pause;
                content = BigInteger.Min(full, content + (pause * inflow));
            }
        }
    }

    [Fact]
    public void The_key_expires_when_the_bucket_is_full()
    {
        Take(2, 5, new RefillRate(3, TimeSpan.TicksPerSecond));
        Assert.Equal(_group.Time + 667, Assert.Single(_group.Records()).Header.ExpireAt);
    }

    [Fact]
    public void Other_options_keep_the_missing_permits_and_the_last_grant_sets_the_rate()
    {
        var eachHour = new RefillRate(1, TimeSpan.TicksPerHour);
        Assert.Equal((2, 0), Take(8, 10, eachHour));
        _group.Time += 1_800_000;
        // 7.5 permits are missing.
        Assert.Equal((0, 12_600_000), Take(1, 5, EachSecond));
        Assert.Equal((11, 0), Take(1, 20, EachSecond));
        Assert.Equal((1, 500), Take(2, 10, eachHour));
    }

    [Fact]
    public void The_largest_options_can_share_a_key()
    {
        Take(int.MaxValue - 2, int.MaxValue, new RefillRate(1, long.MaxValue));
        _group.Time++;
        Assert.Equal((1, 0), Take(1, int.MaxValue, new RefillRate(1, long.MaxValue - 1)));
        Assert.Equal((0, 0), Take(1, int.MaxValue, new RefillRate(1, 1)));
        Assert.Equal((0, 1), Take(1, int.MaxValue, EachSecond));
    }

    [Fact]
    public void A_changed_expiry_costs_no_more_permits_than_were_taken()
    {
        Take(2, 5, EachSecond);
        _group.Apply(into => ExpireCommand.Encode(into, "k"u8, Expiry.After(1_000_000)));
        Assert.Equal((2, 0), Take(1, 5, EachSecond));
        _group.Apply(into => ExpireCommand.Encode(into, "k"u8, Expiry.None));
        Assert.Equal((4, 0), Take(1, 5, EachSecond));
        Assert.Equal(_group.Time + 1_000, Assert.Single(_group.Records()).Header.ExpireAt);
    }

    [Fact]
    public void A_damaged_value_is_refused_unchanged_or_used()
    {
        Take(2, 5, EachSecond);
        var (sound, random, outcomes) = (Convert.FromHexString(_group.Records()[0].Value), new Random(1), new HashSet<ResultStatus>());
        for (var i = 0; i < 1_000; i++)
        {
            var value = sound[..(i % 10 == 0 ? random.Next(1, sound.Length) : sound.Length)];
            value[random.Next(value.Length)] = (byte)(random.Next(2) * random.Next(256));
            _group.Apply(into => PutCommand.Encode(into, "k"u8, value, expiry: Expiry.After(random.NextInt64(1, 1L << random.Next(1, 63)))));
            var before = _group.Records();
            var status = Status(1, 5, EachSecond);
            outcomes.Add(status);
            Assert.True(status == ResultStatus.Ok || before.SequenceEqual(_group.Records()), $"case {i}");
        }

        Assert.Equal([ResultStatus.Ok, ResultStatus.ConditionFailed, ResultStatus.WrongKind], outcomes.Order());
    }

    [Theory]
    [InlineData(-1, 5, 1, 1)]
    [InlineData(6, 5, 1, 1)]
    [InlineData(0, 0, 1, 1)]
    [InlineData(1, -1, 1, 1)]
    [InlineData(1, 5, 0, 1)]
    [InlineData(1, 5, 1, 0)]
    public void Operands_out_of_range_are_malformed(int permits, int limit, int perPeriod, long ticks) =>
        Assert.Equal(ResultStatus.Malformed, Status(permits, limit, new RefillRate(perPeriod, ticks)));

    private ResultStatus Status(int permits, int limit, RefillRate rate) =>
        new CommandResult(_group.Apply(into => TakePermitsCommand.Encode(into, "k"u8, permits, limit, rate))).Status;

    private (int Available, long Wait) Take(int permits, int limit, RefillRate rate)
    {
        var result = new CommandResult(_group.Apply(into => TakePermitsCommand.Encode(into, "k"u8, permits, limit, rate)));
        var answer = TakePermitsCommand.ReadResult(result);
        Assert.Equal(answer.Wait == 0 ? ResultStatus.Ok : ResultStatus.ConditionFailed, result.Status);
        return answer;
    }
}
