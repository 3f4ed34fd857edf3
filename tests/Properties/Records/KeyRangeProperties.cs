using RaftKv.Hosting;
using RaftKv.Hosting.Transactions;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Io;
using Xunit;

namespace RaftKv.Tests.Properties.Records;

public sealed class KeyRangeProperties
{
    [SeededProperty(30)]
    public void Ranges_have_the_rows_that_SQLite_selects(Seed seed) => SqliteTwin.Run(seed, "k BLOB PRIMARY KEY, v BLOB", async twin =>
    {
        for (var keys = twin.Pick(0, 30, 400); keys > 0; keys--)
            await new Step(twin, twin.Instances[0], null).PutAsync();
        for (var step = 0; step < 100; step++)
        {
            var tenant = twin.Pick(twin.Instances);
            if (twin.Random.Chance(30))
                twin.Expire();
            else if (twin.Random.Chance(250))
                Assert.Equal(1, await twin.TransactAsync(tenant, transaction => new Step(twin, tenant, transaction).RunAsync()));
            else
                await new Step(twin, tenant, null).RunAsync();
        }
    });

    /// <summary>A random call of the transaction, or of the tenant if there is none.</summary>
    private sealed class Step(SqliteTwin twin, Tenant tenant, TenantTransaction? transaction)
    {
        private const string Row = "hex(k) || '=' || hex(v)";

        public Task RunAsync() => twin.Random.Below(30) switch
        {
            < 12 => PutAsync(),
            < 15 => DeleteAsync(),
            < 16 => DeleteRangeAsync(),
            < 19 => CountAsync(),
            < 21 => GetManyAsync(),
            < 25 => ReadPagesAsync(),
            _ => ScanAsync(),
        };

        public async Task PutAsync()
        {
            var (key, value, expires) = (DrawBytes(4), DrawBytes(4), twin.Random.Chance(200));
            twin.Sql("REPLACE INTO t VALUES ($0, $1, $2)", key, value, expires);
            var options = expires ? SqliteTwin.Expiring : default;
            if (transaction is null)
                await tenant.PutAsync(key, value, options);
            else
                transaction.Put(key, value, options);
        }

        private static string Show(KeyEntry item) => $"{Convert.ToHexString(item.Key.Span)}={Convert.ToHexString(item.Entry.Value.Span)}";

        /// <summary>Few and extreme bytes make keys that are prefixes and direct neighbours of each other.</summary>
        private byte[] DrawBytes(int longest) =>
            [.. Enumerable.Range(0, twin.Random.Between(0, longest)).Select(_ => twin.Pick<byte>(0, 1, 0x7F, 0x80, 0xFF))];

        private (KeyRange Range, string Condition) DrawRange()
        {
            var (from, end) = (DrawBytes(2), DrawBytes(3));
            var (low, high) = (Convert.ToHexString(from), Convert.ToHexString(end));
            return twin.Random.Chance(400)
                ? (KeyRange.Prefix(from), $"hex(k) LIKE '{low}%'")
                : (KeyRange.Between(from, end), end.Length == 0 ? $"k >= x'{low}'" : $"k >= x'{low}' AND k < x'{high}'");
        }

        private List<string> Select(string condition, ScanOptions options, int limit) => twin.Sql(
            $"SELECT {(options.KeysOnly ? "hex(k) || '='" : Row)} FROM t WHERE {condition} ORDER BY k {(options.Reverse ? "DESC" : "")} LIMIT $0",
            limit == 0 ? -1 : limit);

        private async Task DeleteAsync()
        {
            var key = DrawBytes(2);
            twin.Sql("DELETE FROM t WHERE k = $0", key);
            if (transaction is null)
                await tenant.DeleteAsync(key);
            else
                transaction.Delete(key);
        }

        private async Task DeleteRangeAsync()
        {
            var (range, condition) = DrawRange();
            var expected = twin.Sql($"DELETE FROM t WHERE {condition} RETURNING 1").Count;
            Assert.Equal(expected, transaction is null ? await tenant.DeleteRangeAsync(range) : await transaction.DeleteRangeAsync(range));
        }

        private async Task CountAsync()
        {
            var (range, condition) = DrawRange();
            var expected = twin.Sql($"SELECT 1 FROM t WHERE {condition}").Count;
            Assert.Equal(expected, transaction is null ? await tenant.CountAsync(range) : await transaction.CountAsync(range));
        }

        private async Task GetManyAsync()
        {
            var keys = Enumerable.Range(0, twin.Random.Below(8)).Select(_ => new ReadOnlyMemory<byte>(DrawBytes(2))).ToList();
            var expected = keys.ConvertAll(key => twin.Sql("SELECT hex(v) FROM t WHERE k = $0", key.ToArray()).SingleOrDefault());
            var entries = transaction is null ? await tenant.GetManyAsync(keys) : await transaction.GetManyAsync(keys);
            Assert.Equal(expected, entries.Select(entry => entry is { } found ? Convert.ToHexString(found.Value.Span) : null));
        }

        private Task ReadPagesAsync()
        {
            var (range, condition) = DrawRange();
            var options = twin.DrawOptions() with { KeysOnly = twin.Random.Chance(200) };
            return SqliteTwin.ComparePagesAsync(Select(condition, options, 0), options,
                next => transaction is null ? tenant.GetPageAsync(range, next) : transaction.GetPageAsync(range, next), Show);
        }

        /// <summary>Some scans have the continuation of any key, also of one outside their range.</summary>
        private async Task ScanAsync()
        {
            var (range, condition) = DrawRange();
            var options = twin.DrawOptions() with { KeysOnly = twin.Random.Chance(200) };
            if (twin.Random.Chance(300))
            {
                var last = DrawBytes(3);
                options = options with { Continuation = Continuations.Encode(last) };
                condition += $" AND k {(options.Reverse ? '<' : '>')} x'{Convert.ToHexString(last)}'";
            }

            var items = transaction?.ScanAsync(range, options) ?? tenant.ScanAsync(range, options);
            Assert.Equal(Select(condition, options, options.Limit), await items.Select(Show).ToListAsync());
        }
    }
}
