using LiteDB;

namespace RaftKv.Bench.Engines.Worker.Indexed;

/// <summary>A typed collection of LiteDB. bench/README.md explains the settings.</summary>
internal sealed class LiteDbRecords : IRecordEngine
{
    private readonly BsonExpression
        _hasEmail = BsonExpression.Create("$.Email = @value"),
        _hasScore = BsonExpression.Create("$.Score >= @value"),
        _score = BsonExpression.Create("$.Score");

    private readonly LiteDatabase _database;
    private readonly ILiteCollection<Player> _players;

    public LiteDbRecords(string directory)
    {
        _database = new(new ConnectionString { Filename = Path.Combine(directory, "data.db"), Collation = Collation.Binary });
        _players = _database.GetCollection<Player>("players");
    }

    public ValueTask LoadAsync(IEnumerable<Player> players)
    {
        _players.EnsureIndex(player => player.Email, unique: true);
        _players.EnsureIndex(player => player.Score);
        foreach (var batch in players.Chunk(50_000))
            _players.Insert(batch);
        _database.Checkpoint();
        return default;
    }

    public ValueTask<Player?> FindAsync(string email)
    {
        _hasEmail.Parameters["value"] = email;
        return new(_players.FindOne(_hasEmail));
    }

    public ValueTask<List<Player>> GetPageAsync(int score, int count)
    {
        _hasScore.Parameters["value"] = score;
        return new(_players.Query().Where(_hasScore).OrderBy(_score).Limit(count).ToList());
    }

    public ValueTask<long> CountAsync(int from, int end) => throw new NotSupportedException("The counts of LiteDB are not measured.");

    public ValueTask AddAsync(Player player) => throw new NotSupportedException("Only the reads of LiteDB are measured.");

    public void Dispose() => _database.Dispose();
}
