using Microsoft.Data.Sqlite;

namespace RaftKv.Bench.Engines.Worker;

/// <summary>SQLite with one connection and prepared statements. bench/README.md explains the settings.</summary>
internal sealed class SqliteEngine : IEngine
{
    private const string Settings = """
        PRAGMA page_size = 8192;
        PRAGMA locking_mode = EXCLUSIVE;
        PRAGMA journal_mode = WAL;
        PRAGMA synchronous = FULL;
        PRAGMA mmap_size = 68719476736;
        PRAGMA cache_size = -262144;
        """;

    private readonly Lock _writer = new();
    private readonly SqliteConnection _connection;
    private readonly SqliteCommand _get, _scan, _put;

    public SqliteEngine(string directory)
    {
        _connection = Open(directory, "CREATE TABLE IF NOT EXISTS records (key BLOB PRIMARY KEY, value BLOB) WITHOUT ROWID");
        _get = CreateCommand("SELECT value FROM records WHERE key = $key", "$key");
        _scan = CreateCommand("SELECT key, value FROM records WHERE key >= $key ORDER BY key", "$key");
        _put = CreateCommand("INSERT OR REPLACE INTO records VALUES ($key, $value)", "$key", "$value");
    }

    public static SqliteConnection Open(string directory, string schema)
    {
        var source = new SqliteConnectionStringBuilder { DataSource = Path.Combine(directory, "data.db"), Pooling = false };
        var connection = new SqliteConnection(source.ToString());
        connection.Open();
        using var setup = new SqliteCommand(Settings + schema, connection);
        setup.ExecuteNonQuery();
        return connection;
    }

    public ValueTask<ReadOnlyMemory<byte>> GetAsync(byte[] key) => new(Read(key));

    public ValueTask ScanAsync(byte[] from, ScanCheck check)
    {
        _scan.Parameters[0].Value = from;
        using var rows = _scan.ExecuteReader();
        while (check.Missing > 0 && rows.Read())
            check.Add((byte[])rows[0], (byte[])rows[1]);
        return default;
    }

    public ValueTask PutAsync(byte[] key, byte[] value)
    {
        lock (_writer)
            Write(key, value);
        return default;
    }

    public ValueTask LoadAsync(long[] ids)
    {
        using var transaction = _connection.BeginTransaction();
        _put.Transaction = transaction;
        foreach (var id in ids)
            Write(Records.Key(id), Records.Value(id));
        transaction.Commit();
        _put.Transaction = null;
        return default;
    }

    public ValueTask UpdateAsync(byte[] key)
    {
        lock (_writer)
            Write(key, Records.Changed(Read(key)));
        return default;
    }

    public void Dispose() => _connection.Dispose();

    private SqliteCommand CreateCommand(string text, params string[] parameters)
    {
        var command = new SqliteCommand(text, _connection);
        foreach (var name in parameters)
            command.Parameters.Add(name, SqliteType.Blob);
        return command;
    }

    private byte[]? Read(byte[] key)
    {
        _get.Parameters[0].Value = key;
        return (byte[]?)_get.ExecuteScalar();
    }

    private void Write(byte[] key, byte[] value)
    {
        (_put.Parameters[0].Value, _put.Parameters[1].Value) = (key, value);
        _put.ExecuteNonQuery();
    }
}
