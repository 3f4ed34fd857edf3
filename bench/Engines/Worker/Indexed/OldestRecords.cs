using RaftKv.Hosting.Indexes;

namespace RaftKv.Bench.Engines.Worker.Indexed;

/// <summary>Looks up the first record of the index of scores, with and without expiring records at its start.</summary>
internal sealed class OldestRecords(RaftKvRecords engine, Func<int, Player> create)
{
    /// <summary>Milliseconds before the first expiry, and for which the expiries outlast a measurement.</summary>
    private const int Lead = 200;

    private int _nextScore = -100_000_000;
    private int _seenScore;

    public double MeasureLasting(TimeSpan duration) => Measure(duration, firstScore: 0);

    /// <summary>Adds records of which one expires in each millisecond, in the order of their scores. None is left afterwards.</summary>
    public double MeasureExpiring(TimeSpan duration)
    {
        var (first, count) = (_nextScore, (int)duration.TotalMilliseconds + Lead);
        _nextScore += count;
        engine.Node.DefaultTenant.TransactAsync(async transaction =>
        {
            var players = engine.Players.In(transaction);
            for (var i = 0; i < count; i++)
                await players.PutAsync($"{first + i}", create(first + i), new() { ExpiresAfter = TimeSpan.FromMilliseconds(Lead + i) });
        }).GetAwaiter().GetResult();
        Thread.Sleep(Lead);
        var rate = Measure(duration, first);
        if (Math.Min(_seenScore, _nextScore) - first < (count - Lead) / 2)
            throw new InvalidDataException("the lookups still found records that had expired");
        Thread.Sleep(2 * Lead);
        return rate;
    }

    private double Measure(TimeSpan duration, int firstScore)
    {
        _seenScore = firstScore;
        return CallRate.Measure(duration, LookUpAsync, callers: 1, isBlocking: false);
    }

    private async ValueTask LookUpAsync()
    {
        if ((await engine.Players.FindAsync("score", IndexRange.All))?.Value.Score is not { } score || score < _seenScore || score > 0)
            throw new InvalidDataException($"the oldest record after score {_seenScore} is wrong");
        _seenScore = score;
    }
}
