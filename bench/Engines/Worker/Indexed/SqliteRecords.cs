using Microsoft.Data.Sqlite;

namespace RaftKv.Bench.Engines.Worker.Indexed;

/// <summary>A table with a column for each property, and the settings of <see cref="SqliteEngine"/>.</summary>
internal sealed class SqliteRecords : IRecordEngine
{
    private const string Schema = """
        CREATE TABLE players (id INTEGER PRIMARY KEY, email TEXT UNIQUE, score INTEGER, name TEXT, note TEXT);
        CREATE INDEX scores ON players (score);
        """;

    private readonly Lock _writer = new();
    private readonly SqliteConnection _connection;
    private readonly SqliteCommand _find, _page, _count, _add;

    public SqliteRecords(string directory)
    {
        _connection = SqliteEngine.Open(directory, Schema);
        _find = new("SELECT * FROM players WHERE email = $0", _connection);
        _page = new("SELECT * FROM players WHERE score >= $0 ORDER BY score", _connection);
        _count = new("SELECT count(*) FROM players WHERE score >= $0 AND score < $1", _connection);
        _add = new("INSERT INTO players VALUES ($0, $1, $2, $3, $4)", _connection);
    }

    public async ValueTask LoadAsync(IEnumerable<Player> players)
    {
        using var transaction = _connection.BeginTransaction();
        _add.Transaction = transaction;
        foreach (var player in players)
            await AddAsync(player);
        transaction.Commit();
        _add.Transaction = null;
        using var checkpoint = new SqliteCommand("PRAGMA wal_checkpoint(RESTART)", _connection);
        checkpoint.ExecuteNonQuery();
    }

    public ValueTask<Player?> FindAsync(string email)
    {
        using var rows = Bind(_find, email).ExecuteReader();
        return new(rows.Read() ? Read(rows) : null);
    }

    public ValueTask<List<Player>> GetPageAsync(int score, int count)
    {
        using var rows = Bind(_page, score).ExecuteReader();
        var page = new List<Player>(count);
        while (page.Count < count && rows.Read())
            page.Add(Read(rows));
        return new(page);
    }

    public ValueTask<long> CountAsync(int from, int end) => new((long)Bind(_count, from, end).ExecuteScalar()!);

    public ValueTask AddAsync(Player player)
    {
        lock (_writer)
            Bind(_add, player.Id, player.Email, player.Score, player.Name, player.Note).ExecuteNonQuery();
        return default;
    }

    public void Dispose() => _connection.Dispose();

    private static Player Read(SqliteDataReader row) =>
        new() { Id = row.GetInt32(0), Email = row.GetString(1), Score = row.GetInt32(2), Name = row.GetString(3), Note = row.GetString(4) };

    private static SqliteCommand Bind(SqliteCommand command, params ReadOnlySpan<object> values)
    {
        for (var i = 0; i < values.Length; i++)
        {
            if (i == command.Parameters.Count)
                command.Parameters.AddWithValue($"${i}", values[i]);
            else
                command.Parameters[i].Value = values[i];
        }

        return command;
    }
}
