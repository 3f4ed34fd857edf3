namespace RaftKv.Bench.Engines.Worker.Indexed;

/// <summary>An engine that stores objects with two indexes.</summary>
internal interface IRecordEngine : IDisposable
{
    /// <summary>True if a call blocks its thread.</summary>
    bool IsBlocking => true;

    /// <summary>Stores the records in large transactions, and creates the indexes.</summary>
    ValueTask LoadAsync(IEnumerable<Player> players);

    ValueTask<Player?> FindAsync(string email);

    /// <summary>Returns the first records with at least this score, in the order of their scores.</summary>
    ValueTask<List<Player>> GetPageAsync(int score, int count);

    /// <summary>Counts the records from one score to before another.</summary>
    ValueTask<long> CountAsync(int from, int end);

    /// <summary>Adds a record in a transaction of its own. Thread-safe.</summary>
    ValueTask AddAsync(Player player);
}
