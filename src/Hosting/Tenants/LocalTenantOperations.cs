namespace RaftKv.Hosting.Tenants;

/// <summary>Administers tenants with the parts of a node.</summary>
internal sealed class LocalTenantOperations(TenantParts parts) : ITenantOperations
{
    public Task CreateAsync(string name, TenantSettings? settings, CancellationToken cancellationToken) =>
        parts.Administration.CreateAsync(name, settings, cancellationToken);

    public IAsyncEnumerable<TenantDescription> ListAsync(CancellationToken cancellationToken) =>
        parts.Descriptions.ListAsync(cancellationToken);

    public Task<TenantDescription> DescribeAsync(string name, CancellationToken cancellationToken) =>
        parts.Descriptions.DescribeAsync(name, cancellationToken);

    public Task AlterAsync(string name, Func<TenantSettings, TenantSettings> change, CancellationToken cancellationToken) =>
        parts.Administration.AlterAsync(name, change, cancellationToken);

    public Task<bool> DropAsync(string name, CancellationToken cancellationToken) =>
        parts.Administration.DropAsync(name, cancellationToken);

    public Task<string> CreateTokenAsync(string name, CancellationToken cancellationToken) =>
        parts.Tokens.CreateTokenAsync(name, cancellationToken);

    public Task RevokeTokensAsync(string name, CancellationToken cancellationToken) =>
        parts.Tokens.RevokeTokensAsync(name, cancellationToken);

    public Task MoveAsync(string name, int partition, uint? group, CancellationToken cancellationToken) =>
        parts.MoveRequests.MoveAsync(name, partition, group, cancellationToken);

    public Task<PartitionMoveDescription> BeginMoveAsync(string name, int partition, uint? group, bool dryRun, CancellationToken cancellationToken) =>
        parts.MoveRequests.BeginMoveAsync(name, partition, group, dryRun, cancellationToken);

    public IAsyncEnumerable<PartitionMoveDescription> ListMovesAsync(CancellationToken cancellationToken) =>
        parts.Moves.ListMovesAsync(cancellationToken);
}
