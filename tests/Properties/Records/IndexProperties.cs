using RaftKv.Hosting;
using RaftKv.Hosting.Indexes;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Io;
using Xunit;

namespace RaftKv.Tests.Properties.Records;

public sealed class IndexProperties
{
    private static readonly string Columns = string.Join(", ", IndexedItem.Columns);

    /// <summary>Two instances take turns, so each meets indexes that the other one has added, dropped or defined anew.</summary>
    [SeededProperty(20)]
    public void Indexes_find_and_refuse_the_same_records_as_SQLite(Seed seed) => SqliteTwin.Run(seed, $"k PRIMARY KEY, json, {Columns}", async twin =>
    {
        var prefix = twin.Pick("item/", "{item}/");
        var (indexes, written) = (new List<Definition>(), new List<IndexedItem> { IndexedItem.Draw(twin) });
        for (var number = 0; number < 120; number++)
        {
            var tenant = twin.Pick(twin.Instances);
            var records = tenant.Records(prefix, ItemJson.Default.IndexedItem);
            var step = new Step(twin, indexes, written, records, null);
            if (indexes.Count == 0 || twin.Random.Chance(100))
                await step.AddOrDropAsync();
            else if (twin.Random.Chance(30))
                twin.Expire();
            else if (twin.Random.Chance(200))
                await twin.TransactAsync(tenant, transaction => new Step(twin, indexes, written, records, records.In(transaction)).RunAsync());
            else
                await step.RunAsync();
        }

        var last = twin.Instances[0].Records(prefix, ItemJson.Default.IndexedItem);
        Assert.True((await last.VerifyIndexesAsync()).IsConsistent);
        foreach (var index in indexes)
            Assert.True(await last.DropIndexAsync(index.Name));
        Assert.Equal(0, await twin.Instances[0].CountAsync(KeyRange.Prefix("~index/")));
    });

    /// <summary>An index on the properties that have the given places in <see cref="IndexedItem.Columns"/>.</summary>
    private sealed record Definition(string Name, int[] Places, IndexOptions Options)
    {
        /// <summary>The indexed expressions in SQL.</summary>
        public IReadOnlyList<string> Terms => [.. Places.Select((place, i) => Fold(i, IndexedItem.Columns[place]))];

        public bool IsText(int property) => IndexedItem.Columns[Places[property]] == nameof(IndexedItem.Name);

        public string Fold(int property, string term) => Options.IgnoreCase && IsText(property) ? $"lower({term})" : term;
    }

    /// <summary>A random call in the transaction, or of the set if there is none.</summary>
    private sealed class Step(
        SqliteTwin twin, List<Definition> indexes, List<IndexedItem> written, RecordSet<IndexedItem> set, TransactionRecords<IndexedItem>? inside)
    {
        public Task RunAsync() => twin.Random.Below(20) switch
        {
            < 9 => PutAsync(),
            < 11 => DeleteAsync(),
            _ => ReadAsync(twin.Pick(indexes)),
        };

        public async Task AddOrDropAsync()
        {
            var name = twin.Pick("a", "ab", "b", "c");
            if (indexes.RemoveAll(index => index.Name == name) == 0 && await TryAddAsync(name))
                return;
            twin.Sql($"DROP INDEX IF EXISTS {name}");
            Assert.True(await set.DropIndexAsync(name));
            await AssertNotReadyAsync(name);
        }

        private static string Show(RecordEntry<IndexedItem> record) => $"{record.Key} {record.Value}";

        private string DrawKey() => $"{twin.Pick("", "", "{x}", "\u00e9/")}{twin.Random.Below(12)}";

        private Task<IndexNotReadyException> AssertNotReadyAsync(string name) =>
            Assert.ThrowsAsync<IndexNotReadyException>(() => set.FindAsync(name, IndexRange.All).AsTask());

        private async Task<bool> TryAddAsync(string name)
        {
            var places = Enumerable.Range(0, twin.Pick(1, 1, 2, 3)).Select(_ => Math.Max(0, twin.Random.Between(-2, IndexedItem.Columns.Length - 1)));
            var index = new Definition(name, [.. places.Distinct()], new() { Unique = twin.Random.Chance(400), IgnoreCase = twin.Pick(true, false) });
            if (twin.TrySql($"CREATE {(index.Options.Unique ? "UNIQUE" : "")} INDEX {name} ON t ({string.Join(", ", index.Terms)})"))
            {
                await AddAsync();
                indexes.Add(index);
                return true;
            }

            await Assert.ThrowsAsync<DuplicateValueException>(AddAsync);
            await AssertNotReadyAsync(name);
            return false;

            Task AddAsync() => set.AddIndexAsync(name, [.. index.Places.Select(place => IndexedItem.Columns[place])], index.Options);
        }

        private async Task PutAsync()
        {
            var (key, item) = (DrawKey(), twin.Random.Chance(100) ? twin.Pick(written) : IndexedItem.Draw(twin));
            var options = twin.Pick(default, default, SqliteTwin.Expiring, new WriteOptions { KeepExpiry = true });
            written.Add(item);
            object?[] values = [key, item.ToString(), .. item.GetValues().Select(IndexedItem.ToSql), options.ExpiresAfter is not null];
            var names = values.Select((_, i) => $"${i}").ToArray();
            var upsert = $"INSERT INTO t VALUES ({string.Join(", ", names)}) ON CONFLICT (k) DO UPDATE SET (json, {Columns}, expires) = "
                + $"({string.Join(", ", names[1..^1])}, {(options.KeepExpiry ? "expires" : names[^1])})";
            if (twin.TrySql(upsert, values))
                Assert.True(await WriteAsync());
            else
                Assert.Equal(key, (await Assert.ThrowsAsync<DuplicateValueException>(WriteAsync)).Key);

            async Task<bool> WriteAsync() => inside is null ? await set.PutAsync(key, item, options) : await inside.PutAsync(key, item, options);
        }

        private async Task DeleteAsync()
        {
            var key = DrawKey();
            var existed = twin.Sql("DELETE FROM t WHERE k = $0 RETURNING 1", key).Count > 0;
            Assert.Equal(existed, inside is null ? await set.DeleteAsync(key) : await inside.DeleteAsync(key));
        }

        private async Task ReadAsync(Definition index)
        {
            var (name, options) = (index.Name, twin.DrawOptions());
            var (range, expected) = DrawRange(index, options.Reverse);
            if (twin.Random.Chance(400))
            {
                var records = inside?.ScanAsync(name, range, options) ?? set.ScanAsync(name, range, options);
                Assert.Equal(options.Limit == 0 ? expected : expected.Take(options.Limit), await records.Select(Show).ToListAsync());
            }
            else if (twin.Random.Chance(500))
            {
                await SqliteTwin.ComparePagesAsync(
                    expected, options, next => inside is null ? set.GetPageAsync(name, range, next) : inside.GetPageAsync(name, range, next), Show,
                    mayEndEmpty: twin.HasExpiredRows);
            }
            else
            {
                var found = inside is null ? await set.FindAsync(name, range) : await inside.FindAsync(name, range);
                Assert.Equal(options.Reverse ? expected.LastOrDefault() : expected.FirstOrDefault(), found is null ? null : Show(found));
            }
        }

        /// <summary>Returns a range with the values of earlier writes, and the rows that SQLite selects for it.</summary>
        private (IndexRange Range, List<string> Rows) DrawRange(Definition index, bool isReverse)
        {
            var (condition, values) = ("1", new List<object?>());
            var equal = DrawValues()[..twin.Random.Between(0, index.Places.Length)];
            var (range, next) = (equal is [] ? IndexRange.All : IndexRange.Of(equal), equal.Length);
            foreach (var (property, value) in equal.Index())
                Require(property, "IS", value);
            if (next < index.Places.Length && index.IsText(next) && twin.Random.Chance(300))
            {
                var start = IndexedItem.DrawText(twin);
                range = range.StartingWith(start);
                Require(next, ">=", start);
                Require(next, "<", start + "\U0010FFFF");
            }
            else if (next < index.Places.Length)
            {
                if (twin.Random.Chance(500) && DrawValues()[next] is { } low)
                    range = Require(next, twin.Pick(">", ">="), low) == ">" ? range.After(low) : range.From(low);
                if (twin.Random.Chance(500) && DrawValues()[next] is { } high)
                    range = Require(next, twin.Pick("<", "<="), high) == "<" ? range.Before(high) : range.Through(high);
            }

            var order = string.Join(", ", index.Terms.Append("k").Select(term => isReverse ? $"{term} DESC" : term));
            return (range, twin.Sql($"SELECT k || ' ' || json FROM t WHERE {condition} ORDER BY {order}", [.. values]));

            object?[] DrawValues()
            {
                var all = written[^twin.Random.Between(1, Math.Min(30, written.Count))].GetValues();
                return [.. index.Places.Select(place => all[place])];
            }

            string Require(int property, string comparison, object? value)
            {
                condition += $" AND {index.Terms[property]} {comparison} {index.Fold(property, $"${values.Count}")}";
                values.Add(IndexedItem.ToSql(value));
                return comparison;
            }
        }
    }
}
