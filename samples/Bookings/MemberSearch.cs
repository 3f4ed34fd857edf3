using Microsoft.Data.Sqlite;
using RaftKv.Hosting;
using RaftKv.Hosting.Indexes;

namespace RaftKv.Samples.Bookings;

/// <summary>A full-text index of all customers' members, which a subscription feeds. It stands for a search service, so instances share it.</summary>
internal sealed class MemberSearch(string file)
{
    private const string Schema = """
        PRAGMA journal_mode = WAL;
        CREATE TABLE IF NOT EXISTS customer (name TEXT PRIMARY KEY, version INTEGER);
        CREATE TABLE IF NOT EXISTS member (row INTEGER PRIMARY KEY, customer TEXT, id TEXT, version INTEGER, UNIQUE (customer, id));
        CREATE VIRTUAL TABLE IF NOT EXISTS words USING fts5(text);
        CREATE TRIGGER IF NOT EXISTS forget AFTER DELETE ON member BEGIN DELETE FROM words WHERE rowid = old.row; END;
        """;

    public static void AddTo(WebApplicationBuilder builder)
    {
        var path = builder.Configuration["SearchFile"] ?? "search-data/members.db";
        var search = new MemberSearch(Path.Combine(builder.Environment.ContentRootPath, path));
        builder.Services.AddSingleton(search).AddRaftKvSubscription("search", "member/", BookingsJson.Default.Member, (batch, _, _) =>
        {
            search.Store(batch);
            return Task.CompletedTask;
        });
    }

    /// <summary>Returns the ids of up to 50 members whose name, address or teams have words that begin with the given ones.</summary>
    public Page<string> Find(string customer, string words)
    {
        // Quotes keep the caller's words from acting as operators.
        var query = string.Join(' ', words.Split([' ', '"', '\0'], StringSplitOptions.RemoveEmptyEntries).Select(word => $"\"{word}\"*"));
        using var db = Open();
        using var select = Prepare(db, """
            SELECT id, text FROM words JOIN member ON row = words.rowid WHERE words MATCH $2 AND customer = $1 ORDER BY rank LIMIT 50
            """, customer, query.Length == 0 ? "\"\"" : query);
        using var rows = select.ExecuteReader();
        var found = new List<Item<string>>();
        while (rows.Read())
            found.Add(new(rows.GetString(0), rows.GetString(1)));
        return new(found, null);
    }

    private static SqliteCommand Prepare(SqliteConnection db, string sql, params object[] values)
    {
        var command = db.CreateCommand();
#pragma warning disable CA2100 // all statements are constants
        command.CommandText = sql;
#pragma warning restore CA2100
        command.Parameters.AddRange(values.Select((value, i) => new SqliteParameter($"${i + 1}", value)));
        return command;
    }

    private static int Run(SqliteConnection db, string sql, params object[] values)
    {
        using var command = Prepare(db, sql, values);
        return command.ExecuteNonQuery();
    }

    private void Store(RecordBatch<Member> batch)
    {
        using var db = Open();
        using var transaction = db.BeginTransaction();
        // A lower version comes from an instance that stood still while another one took over. Versions have an order only within one
        // subscription of one set, so another subscription needs its own tables.
        const string Fence = "INSERT INTO customer VALUES ($1, $2) ON CONFLICT DO UPDATE SET version = $2 WHERE version <= $2";
        if (Run(db, Fence, batch.Tenant, batch.Version) == 0)
            return;
        foreach (var id in batch.DeletedKeys.Concat(batch.Records.Select(record => record.Key)))
            Run(db, "DELETE FROM member WHERE customer = $1 AND id = $2", batch.Tenant, id);
        foreach (var (id, member) in batch.Records.Select(record => (record.Key, record.Value)))
        {
            Run(db, "INSERT INTO member VALUES (NULL, $1, $2, $3); INSERT INTO words (rowid, text) VALUES (last_insert_rowid(), $4)",
                batch.Tenant, id, batch.Version, string.Join(' ', [member.Name, member.Email, .. member.Teams ?? []]));
        }

        if (batch.DropBelowVersion is { } version)
            Run(db, "DELETE FROM member WHERE customer = $1 AND version < $2", batch.Tenant, version);
        transaction.Commit();
    }

    private SqliteConnection Open()
    {
        Directory.CreateDirectory(Path.GetDirectoryName(file)!);
        var db = new SqliteConnection(new SqliteConnectionStringBuilder { DataSource = file }.ConnectionString);
        try
        {
            db.Open();
            Run(db, Schema);
            return db;
        }
        catch
        {
            db.Dispose();
            throw;
        }
    }
}
