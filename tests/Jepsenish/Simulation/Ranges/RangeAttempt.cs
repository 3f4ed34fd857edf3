using RaftKv.Engine;
using RaftKv.Hosting;
using RaftKv.Hosting.Transactions;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Harness.Scheduling;
using RaftKv.Tests.Jepsenish.Checkers.Ranges;
using static RaftKv.Tests.Jepsenish.Simulation.Ranges.RangeKeys;

namespace RaftKv.Tests.Jepsenish.Simulation.Ranges;

/// <summary>One run of a transaction's delegate. It makes random calls, and records them as steps for the checker.</summary>
internal sealed class RangeAttempt(Tenant tenant, TenantTransaction transaction, SeededRandom random)
{
    public List<RangeStep> Steps { get; } = [];

    /// <summary>Reads ranges and then writes, mostly to keys that it has not read. Some runs also write first, or only read.</summary>
    /// <param name="setPerMille">Calls per thousand that use the sorted set.</param>
    /// <param name="pauseAsync">Lets time pass after a read.</param>
    public async Task RunAsync(int setPerMille, Func<Task> pauseAsync)
    {
        var writes = random.Pick([0, 1, 1, 2]);
        if (writes > 0 && random.Chance(250))
            await WriteAsync();
        for (var reads = random.Pick([1, 1, 2]); reads > 0; reads--)
        {
            await (random.Chance(setPerMille) ? ScanMembersAsync(DrawScores(), DrawLimit()) : ReadKeysAsync());
            await pauseAsync();
        }

        for (; writes > 0; writes--)
            await WriteAsync();

        Task WriteAsync() => random.Chance(setPerMille) ? WriteMembersAsync() : WriteKeysAsync();
    }

    /// <summary>Reads all slots and writes all keys, which succeeds only if no range is held any more.</summary>
    public async Task ReplaceAllAsync()
    {
        await ScanKeysAsync(AllKeys, int.MaxValue);
        await ScanMembersAsync(AllMembers, int.MaxValue);
        for (var slot = 0; slot < Keys; slot++)
            Put(slot);
    }

    /// <summary>Scans the range of one key, and puts another key.</summary>
    public async Task CrossAsync(int scanned, int written)
    {
        await ScanKeysAsync(Selection.Of(scanned), DrawLimit());
        Put(written);
    }

    private int DrawLimit() => random.Pick([1, 2, int.MaxValue, int.MaxValue]);

    private Selection DrawScores()
    {
        var min = random.Between(1, HighestScore);
        return AllMembers with { Scores = (min, min + random.Below(5)) };
    }

    private async Task ReadKeysAsync()
    {
        var range = DrawRange(random, random.Pick([4, 8, Keys]));
        switch (random.Below(10))
        {
            case 0:
                int[] slots = [range.End - 1, range.From];
                string[] names = [.. slots.Select(NameOf)];
                Steps.AddRange(slots.Zip(await transaction.GetManyAsync(names), ReadOf));
                break;
            case 1 or 2:
                Steps.Add(new RangeStep.Count(range, await transaction.CountAsync(RangeOf(range))));
                break;
            case 3 or 4:
                await ReadPagesAsync(range);
                break;
            default:
                await ScanKeysAsync(range, DrawLimit());
                break;
        }
    }

    /// <summary>The limit is either an option, or the loop ends early.</summary>
    private async Task ScanKeysAsync(Selection range, int limit)
    {
        var options = new ScanOptions
        {
            Reverse = random.Chance(500),
            KeysOnly = random.Chance(150),
            PageSize = random.Pick([0, 0, 1, 2]),
            Limit = limit < int.MaxValue && random.Chance(500) ? limit : 0,
        };
        var items = new List<(int, int?)>();
        await foreach (var item in transaction.ScanAsync(RangeOf(range), options))
        {
            items.Add((SlotOf(item.Name), options.KeysOnly ? null : ValueOf(item.Entry)));
            if (options.Limit == 0 && items.Count == limit)
                break;
        }

        Steps.Add(new RangeStep.Scan(range, items, options.Reverse, limit));
    }

    /// <summary>Reads up to two pages. A page without a continuation claims that the range has no further key.</summary>
    private async Task ReadPagesAsync(Selection range)
    {
        var options = new ScanOptions { Reverse = random.Chance(500), Limit = random.Between(1, 2) };
        var (items, pages) = (new List<(int, int?)>(), random.Between(1, 2));
        do
        {
            var page = await transaction.GetPageAsync(RangeOf(range), options);
            items.AddRange(page.Items.Select(item => (SlotOf(item.Name), (int?)ValueOf(item.Entry))));
            options = options with { Continuation = page.Continuation };
        }
        while (--pages > 0 && options.Continuation is not null);
        Steps.Add(new RangeStep.Scan(range, items, options.Reverse, options.Continuation is null ? int.MaxValue : items.Count));
    }

    private async Task ScanMembersAsync(Selection range, int limit)
    {
        var (isReverse, (min, max)) = (random.Chance(500), range.Scores!.Value);
        var items = new List<(int, int?)>();
        await foreach (var member in tenant.SortedSet(SortedSet, isReverse).In(transaction).ScanByScoreAsync(min, max))
        {
            items.Add((SlotOf(member.Member), (int)member.Score));
            if (items.Count == limit)
                break;
        }

        Steps.Add(new RangeStep.Scan(range, items, isReverse, limit));
    }

    private async Task WriteKeysAsync()
    {
        var (slot, range) = (random.Below(Keys), DrawRange(random, 4));
        if (random.Chance(550))
        {
            Put(slot);
        }
        else if (random.Chance(700))
        {
            transaction.Delete(NameOf(slot));
            Steps.Add(new RangeStep.Delete(Selection.Of(slot)));
        }
        else
        {
            AddRemoval(range, await transaction.DeleteRangeAsync(RangeOf(range)));
        }
    }

    private async Task WriteMembersAsync()
    {
        var set = tenant.SortedSet(SortedSet).In(transaction);
        var (slot, range) = (random.Between(Keys, Slots - 1), DrawScores());
        var (min, max) = range.Scores!.Value;
        if (random.Chance(700))
        {
            await set.PutAsync(NameOf(slot), min);
            Steps.Add(new RangeStep.Put(slot, new(min)));
        }
        else if (random.Chance(700))
        {
            AddRemoval(Selection.Of(slot), await set.RemoveAsync(NameOf(slot)) ? 1 : 0);
        }
        else
        {
            AddRemoval(range, await set.RemoveByScoreAsync(min, max));
        }
    }

    private void Put(int slot)
    {
        var content = DrawContent(random, slot);
        transaction.Put(NameOf(slot), TextOf(content), DrawExpiry(random, content));
        Steps.Add(new RangeStep.Put(slot, content));
    }

    private void AddRemoval(Selection range, long count)
    {
        Steps.Add(new RangeStep.Count(range, count));
        Steps.Add(new RangeStep.Delete(range));
    }
}
