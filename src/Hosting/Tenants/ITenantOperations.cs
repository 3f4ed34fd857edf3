namespace RaftKv.Hosting.Tenants;

/// <summary>The administrative methods of <see cref="TenantDirectory"/>. A node runs them itself, and a client asks a node.</summary>
internal interface ITenantOperations
{
    Task CreateAsync(string name, TenantSettings? settings, CancellationToken cancellationToken);

    IAsyncEnumerable<TenantDescription> ListAsync(CancellationToken cancellationToken);

    Task<TenantDescription> DescribeAsync(string name, CancellationToken cancellationToken);

    Task AlterAsync(string name, Func<TenantSettings, TenantSettings> change, CancellationToken cancellationToken);

    Task<bool> DropAsync(string name, CancellationToken cancellationToken);

    Task<string> CreateTokenAsync(string name, CancellationToken cancellationToken);

    Task RevokeTokensAsync(string name, CancellationToken cancellationToken);

    Task MoveAsync(string name, int partition, uint? group, CancellationToken cancellationToken);

    Task<PartitionMoveDescription> BeginMoveAsync(string name, int partition, uint? group, bool dryRun, CancellationToken cancellationToken);

    IAsyncEnumerable<PartitionMoveDescription> ListMovesAsync(CancellationToken cancellationToken);
}
