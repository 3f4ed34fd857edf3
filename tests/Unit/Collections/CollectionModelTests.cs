using RaftKv.Hosting;
using RaftKv.Hosting.Collections;
using RaftKv.Hosting.Tenants;
using RaftKv.Hosting.Transactions;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Collections;

/// <summary>Compares random calls on a list, a set, a sorted set and a stream with models, alone and in transactions over several groups.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public sealed class CollectionModelTests
{
    // The long text makes a collection large.
    private static readonly string[] Texts = ["", "a", "ab", "b", "c", new('x', 1_100)];
    private static readonly double[] Scores = [-1, 0, 1, 1, 2.5, double.PositiveInfinity];

    private readonly List<string> _list = [], _stream = [], _ids = [];
    private readonly SortedSet<string> _set = new(StringComparer.Ordinal);
    private readonly Dictionary<string, double> _scores = [];
    private Random _random = null!;
    private Tenant _tenant = null!;
    private string _trace = "";

    [ApiTheory]
    [InlineData(1, false)]
    [InlineData(2, true)]
    public async Task Random_calls_have_the_results_of_the_models(int seed, bool inTransactions)
    {
        await using var cluster = await TestCluster.StartAsync();
        _tenant = await cluster.Api().Tenants.CreateAsync("wide", new TenantSettings { Partitions = 4 });
        _random = new Random(seed);
        for (var round = 0; round < (inTransactions ? 200 : 80); round++)
        {
            _trace = $"seed {seed}, round {round}:";
            _ids.Clear();
            await (inTransactions ? _tenant.TransactAsync(RunAsync, new RequestOptions { Timeout = TimeSpan.FromMinutes(1) }) : RunAsync(null));
            Check(_list, await _tenant.List("list").ScanAsync().ToListAsync());
            Check(_set, await _tenant.Set("set").ScanAsync().ToListAsync());
            Check(Ranking(false), await _tenant.SortedSet("scores").ScanAsync().Select(Describe).ToListAsync());
            var entries = await _tenant.Stream("stream").ScanAsync().ToListAsync();
            Check(_stream, entries.Select(entry => entry.Value));
            // The commit gives entries the ids that the transaction has seen.
            if (_ids.Count > 0)
                Check(_ids, entries.Select(entry => entry.Id));
        }
    }

    private static string Describe(ScoredMember? member) => member is null ? "" : $"{member.Member}={member.Score} {member.Rank} {member.Index}";

    private static List<string> Slice(List<string> all, Range range) =>
        [.. all.Where((_, i) => i >= range.Start.GetOffset(all.Count) && i < range.End.GetOffset(all.Count))];

    private async Task RunAsync(TenantTransaction? tx)
    {
        // Most calls of a round concern one collection, so that reads meet its writes.
        var favourite = _random.Next(5);
        for (var left = _random.Next(1, 16); left > 0; left--)
        {
            var (type, call, text, isDescending) = (_random.Next(4) == 0 ? _random.Next(5) : favourite, _random.Next(16), Pick(Texts), Coin());
            _trace += $" {type}.{call}({text.Length})";
            var (list, set, stream) = (_tenant.List("list"), _tenant.Set("set"), _tenant.Stream("stream"));
            var scores = _tenant.SortedSet("scores", isDescending);
            if (tx is not null)
                (list, set, stream, scores) = (list.In(tx), set.In(tx), stream.In(tx), scores.In(tx));
            await ((type, call) switch
            {
                (0, < 3) => CallAnyAsync(tx, list, call, _list.Count, _list.Clear),
                (1, < 3) => CallAnyAsync(tx, set, call, _set.Count, _set.Clear),
                (2, < 3) => CallAnyAsync(tx, stream, call, _stream.Count, () => { _stream.Clear(); _ids.Clear(); }),
                (_, < 3) => CallAnyAsync(tx, scores, call, _scores.Count, _scores.Clear),
                (0, _) => CallAsync(list, call, text),
                (1, _) => CallAsync(set, call, text),
                (2, _) => CallAsync(stream, call, text),
                _ => CallAsync(scores, call, text, isDescending),
            });
        }
    }

    private async Task CallAnyAsync(TenantTransaction? tx, TenantCollection collection, int call, long count, Action clear)
    {
        switch (call, Coin())
        {
            case (0, true):
                clear();
                await collection.ClearAsync();
                break;
            case (0, false) when tx is not null:
                clear();
                tx.Delete(collection.Key);
                break;
            case (1, true):
                await collection.ExpireAsync(TimeSpan.FromDays(1));
                break;
            case (1, false) when tx is not null:
                Check(count > 0, await Record.ExceptionAsync(() => tx.GetAsync(collection.Key).AsTask()) is WrongValueException);
                break;
            default:
                Check(count, await collection.CountAsync());
                break;
        }
    }

    private async Task CallAsync(TenantList<string> list, int call, string text)
    {
        var (isFirst, most, range) = (Coin(), Coin() ? int.MaxValue : _random.Next(1, 7), PickRange());
        if (call < 10)
        {
            await (isFirst ? list.AddFirstAsync(text, most) : list.AddLastAsync(text, most));
            _list.Insert(isFirst ? 0 : _list.Count, text);
            while (_list.Count > most)
                _list.RemoveAt(isFirst ? _list.Count - 1 : 0);
        }
        else if (call < 12)
        {
            var place = isFirst ? 0 : _list.Count - 1;
            Check(_list.ElementAtOrDefault(place), (await (isFirst ? list.RemoveFirstAsync() : list.RemoveLastAsync()))?.Value);
            if (_list.Count > 0)
                _list.RemoveAt(place);
        }
        else if (call < 14)
        {
            Check(_list.ElementAtOrDefault(range.Start.GetOffset(_list.Count)), (await list.GetAsync(range.Start))?.Value);
        }
        else
        {
            Check(Slice(_list, range), await list.ScanAsync(range).ToListAsync());
        }
    }

    private async Task CallAsync(TenantSet set, int call, string text)
    {
        if (call < 9)
            Check(_set.Add(text), await set.AddAsync(text));
        else if (call < 12)
            Check(_set.Remove(text), await set.RemoveAsync(text));
        else if (call < 14)
            Check(_set.Contains(text), await set.ContainsAsync(text));
        else
            Check(_set.Where(member => member.StartsWith(text, StringComparison.Ordinal)), await set.ScanAsync(text).ToListAsync());
    }

    private async Task CallAsync(TenantStream<string> stream, int call, string text)
    {
        _ids.Clear();
        if (call < 11)
        {
            var most = Coin() ? long.MaxValue : _random.Next(1, 7);
            await stream.AppendAsync(text, most);
            _stream.Add(text);
            _stream.RemoveRange(0, (int)Math.Max(0, _stream.Count - most));
            return;
        }

        var entries = await stream.ScanAsync().ToListAsync();
        Check(_stream, entries.Select(entry => entry.Value));
        _ids.AddRange(entries.Select(entry => entry.Id));
        var skipped = _random.Next(_ids.Count + 1);
        Check(_ids.Skip(skipped), await stream.ScanAsync(_ids.ElementAtOrDefault(skipped - 1)).Select(entry => entry.Id).ToListAsync());
    }

    private async Task CallAsync(TenantSortedSet scores, int call, string member, bool isDescending)
    {
        var (score, max, range, ranking) = (Pick(Scores), Pick(Scores), PickRange(), Ranking(isDescending));
        var between = _scores.Where(pair => pair.Value >= score && pair.Value <= max).Select(pair => pair.Key).ToList();
        switch (call)
        {
            case < 8:
                await scores.PutAsync(member, score, keepBest: call > 4);
                var old = call > 4 ? _scores.GetValueOrDefault(member, score) : score;
                _scores[member] = isDescending ? Math.Max(old, score) : Math.Min(old, score);
                break;
            case < 11:
                Check(_scores[member] = _scores.GetValueOrDefault(member) + score, await scores.IncrementAsync(member, score));
                break;
            case 11:
                Check(_scores.Remove(member), await scores.RemoveAsync(member));
                break;
            case 12:
                Check(between.Count(_scores.Remove), await scores.RemoveByScoreAsync(score, max));
                break;
            case 13:
                Check(ranking.Find(line => line.Split('=')[0] == member) ?? "", Describe(await scores.GetAsync(member)));
                break;
            case 14:
                Check(Slice(ranking, range), await scores.ScanAsync(range).Select(Describe).ToListAsync());
                break;
            default:
                Check(
                    ranking.Where(line => between.Contains(line.Split('=')[0])),
                    await scores.ScanByScoreAsync(score, max).Select(Describe).ToListAsync());
                break;
        }
    }

    private List<string> Ranking(bool isDescending)
    {
        var ordered = _scores.OrderBy(pair => pair.Value).ThenBy(pair => pair.Key, StringComparer.Ordinal).ToList();
        if (isDescending)
            ordered.Reverse();
        return [.. ordered.Select((pair, index) => $"{pair.Key}={pair.Value} {ordered.FindIndex(other => other.Value == pair.Value) + 1} {index}")];
    }

    private void Check(IEnumerable<string> expected, IEnumerable<string> actual) =>
        Check(string.Concat(expected.Select(text => $"{text},")), string.Concat(actual.Select(text => $"{text},")));

    private void Check<T>(T expected, T actual)
        where T : IConvertible? => Assert.True(Equals(expected, actual), $"{_trace} expected {expected}, got {actual}");

    private bool Coin() => _random.Next(2) == 0;

    private T Pick<T>(T[] choices) => choices[_random.Next(choices.Length)];

    private Range PickRange() => new(new Index(_random.Next(5), Coin()), new Index(_random.Next(6), Coin()));
}
