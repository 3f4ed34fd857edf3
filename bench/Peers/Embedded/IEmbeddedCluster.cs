namespace RaftKv.Bench.Peers.Embedded;

/// <summary>The members of an embedded cluster in this process. Requests go to the leader if it is one of them.</summary>
internal interface IEmbeddedCluster : IAsyncDisposable
{
    /// <summary>Starts the members on free local ports with data below a directory.</summary>
    Task StartAsync(string directory);

    /// <summary>Waits for a leader, and chooses the member that receives the following requests.</summary>
    Task FindLeaderAsync();

    /// <summary>Returns how many of a load's callers run in this process.</summary>
    int ShareOf(int callers) => callers;

    /// <summary>Writes a value. Returns when the write is committed.</summary>
    ValueTask PutAsync(int key, ReadOnlyMemory<byte> value);

    /// <summary>Reads a key linearizably.</summary>
    ValueTask GetAsync(int key);
}
