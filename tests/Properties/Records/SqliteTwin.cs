using Microsoft.Data.Sqlite;
using RaftKv.Consensus.Placement;
using RaftKv.Engine;
using RaftKv.Engine.State;
using RaftKv.Hosting;
using RaftKv.Hosting.Tenants;
using RaftKv.Hosting.Transactions;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Io;
using Xunit;

namespace RaftKv.Tests.Properties.Records;

/// <summary>A tenant in three groups without consensus, and the table <c>t</c> of SQLite that is to have the same content.</summary>
internal sealed class SqliteTwin : IDisposable
{
    private const int Groups = 3, ConstraintError = 19;

    private static readonly HashRing Ring = new([new(1), new(2), new(3)], virtualNodes: 16);

    private readonly SeparateGroups _groups = new(Groups);
    private readonly SqliteConnection _sqlite = new("Data Source=:memory:");
    private readonly List<string> _statements = [];
    private long _time = 1_700_000_000_000;

    private SqliteTwin(Seed seed) => Random = new SeededRandom(seed);

    /// <summary>The options of a write that <see cref="Expire"/> ends. Its row has 1 in the column <c>expires</c>.</summary>
    public static WriteOptions Expiring => new() { ExpiresAfter = TimeSpan.FromSeconds(10) };

    public SeededRandom Random { get; }

    /// <summary>True after the first expiry of a row. Its entries in indexes outlive it.</summary>
    public bool HasExpiredRows { get; private set; }

    /// <summary>The tenant, as each of two instances of an application has opened it.</summary>
    public IReadOnlyList<Tenant> Instances { get; private set; } = [];

    /// <summary>Runs a comparison. A failure shows the latest statements.</summary>
    public static void Run(Seed seed, string columns, Func<SqliteTwin, Task> compare)
    {
        using var twin = new SqliteTwin(seed);
        try
        {
            Task.Run(async () =>
            {
                await twin.CreateAsync(columns);
                await compare(twin);
            }).GetAwaiter().GetResult();
        }
        catch (Exception e)
        {
            throw new InvalidOperationException($"The latest statements:\n{string.Join('\n', twin._statements.TakeLast(12))}", e);
        }
    }

    /// <summary>Follows the continuations of a range. Each page must have the next rows, and only the last one no continuation.</summary>
    /// <remarks>With <paramref name="mayEndEmpty"/>, a full page can be followed by an empty one.</remarks>
    public static async Task ComparePagesAsync<T>(
        List<string> expected, ScanOptions options, Func<ScanOptions, ValueTask<RangePage<T>>> getPage, Func<T, string> show,
        bool mayEndEmpty = false)
    {
        var (limit, read) = (options.Limit == 0 ? 100 : options.Limit, 0);
        do
        {
            var page = await getPage(options);
            Assert.Equal(expected.Skip(read).Take(limit), page.Items.Select(show), StringComparer.Ordinal);
            read += limit;
            if (read != expected.Count || !mayEndEmpty)
                Assert.Equal(read < expected.Count, page.Continuation is not null);
            options = options with { Continuation = page.Continuation };
        }
        while (options.Continuation is not null);
    }

    public T Pick<T>(params IReadOnlyList<T> items) => items[Random.Below(items.Count)];

    public ScanOptions DrawOptions() => new() { Reverse = Random.Chance(500), Limit = Pick(0, 0, 1, 2, 7), PageSize = Pick(0, 0, 1, 3) };

    /// <summary>Runs a statement with the parameters <c>$0</c>, <c>$1</c> and so on, and returns the first column of its rows.</summary>
    public List<string> Sql(string statement, params object?[] values)
    {
        _statements.Add($"{statement} -- {string.Join(", ", values.Select(v => v is byte[] bytes ? Convert.ToHexString(bytes) : v ?? "NULL"))}");
        using var command = new SqliteCommand(statement, _sqlite);
        foreach (var (number, value) in values.Index())
            command.Parameters.AddWithValue($"${number}", value ?? DBNull.Value);
        using var reader = command.ExecuteReader();
        var rows = new List<string>();
        while (reader.Read())
            rows.Add(reader.GetString(0));
        return rows;
    }

    /// <summary>Runs a statement. Returns false if it violates a unique index.</summary>
    public bool TrySql(string statement, params object?[] values)
    {
        try
        {
            Sql(statement, values);
            return true;
        }
        catch (SqliteException e) when (e.SqliteErrorCode == ConstraintError)
        {
            return false;
        }
    }

    /// <summary>Runs some steps in a transaction of both stores, and commits or cancels it. Returns the number of its attempts.</summary>
    public async Task<int> TransactAsync(Tenant tenant, Func<TenantTransaction, Task> step)
    {
        var (attempts, isCancelled) = (0, Random.Chance(200));
        Sql("SAVEPOINT attempt");
        try
        {
            await tenant.TransactAsync(async transaction =>
            {
                if (attempts++ > 0)
                    Sql("ROLLBACK TO attempt");
                for (var left = Random.Between(1, 10); left > 0; left--)
                    await step(transaction);
                if (isCancelled)
                    throw new OperationCanceledException();
            });
        }
        catch (OperationCanceledException) when (isCancelled)
        {
            Sql("ROLLBACK TO attempt");
        }

        Sql("RELEASE attempt");
        return attempts;
    }

    /// <summary>Advances the time beyond that of all expiring writes.</summary>
    public void Expire()
    {
        _time += Pick(11_000, 100_000);
        for (var group = 0U; group <= Groups; group++)
        {
            _groups[group].Time = _time;
            _groups[group].Expire(_time);
        }

        HasExpiredRows |= Sql("DELETE FROM t WHERE expires RETURNING 1").Count > 0;
    }

    public void Dispose()
    {
        _sqlite.Dispose();
        _groups.Dispose();
    }

    private async Task CreateAsync(string columns)
    {
        await _sqlite.OpenAsync();
        Sql($"CREATE TABLE t ({columns}, expires)");
        Expire();
        for (var group = 0U; group <= Groups; group++)
            _groups[group].FeatureLevel = FeatureLevel.Current;
        await NewDirectory().CreateAsync("twin", new TenantSettings { Partitions = Pick(1, 2, 5) });
        Instances = [NewDirectory().Open("twin"), NewDirectory().Open("twin")];

        TenantDirectory NewDirectory() => new(_groups, () => Ring, new CommandLimits(), TimeSpan.FromMinutes(2));
    }
}
