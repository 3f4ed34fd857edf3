namespace RaftKv.Bench.Postgres.Instance;

/// <summary>The records, as one instance of a service reaches them. Thread-safe.</summary>
internal interface IMembers : IAsyncDisposable
{
    /// <summary>Creates the indexes. Only one instance calls it.</summary>
    Task CreateAsync();

    /// <summary>Adds or replaces a record, in a transaction of its own.</summary>
    Task PutAsync(Member member);

    Task<Member?> GetAsync(string id);

    Task<Member?> FindAsync(string mail);

    /// <summary>Returns the first members of a team, in the order of their names.</summary>
    Task<IReadOnlyList<Member>> GetPageAsync(string team, int count);
}
