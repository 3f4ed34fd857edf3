using RaftKv.Consensus.Placement;
using RaftKv.Hosting.Audit;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Tenants;

/// <summary>Creates and connects the parts that manage tenants. Each part uses only parts that are created before it.</summary>
internal sealed class TenantParts
{
    public TenantParts(Catalogue catalogue, TenantClients clients, Func<HashRing?> findRing, AuditTrail? audit)
    {
        Catalogue = catalogue;
        Clients = clients;
        Requests = new GroupRequests(catalogue.Executor, catalogue.Timeout);
        Partitions = new TenantPartitions(catalogue, Requests, findRing);
        NamedTokens = new NamedTokens(catalogue);
        Pending = new PendingChanges(catalogue, Requests, Partitions, NamedTokens);
        Records = new TenantRecords(catalogue, Partitions, Pending);
        Databases = new TenantDatabases(catalogue, clients.Routers, Partitions, Pending, Records);
        Tokens = new TenantTokens(catalogue, NamedTokens, Records, audit);
        Receipts = new WriteReceipts(catalogue);
        Administration = new TenantAdministration(catalogue, clients, Pending, Records, Databases, audit);
        clients.Routers.OnMissing = Administration.OnMissingAsync;
        Descriptions = new TenantDescriptions(catalogue, Requests, NamedTokens);
        Moves = new PartitionMoves(catalogue, Requests, Partitions, Pending);
        MoveRequests = new MoveRequests(catalogue, Partitions, Moves, audit);
        Splits = new PartitionSplits(catalogue, clients, Partitions, Records);
        Feeds = new TenantFeeds(catalogue, Requests, clients);
    }

    public Catalogue Catalogue { get; }

    public GroupRequests Requests { get; }

    public TenantClients Clients { get; }

    public TenantPartitions Partitions { get; }

    public NamedTokens NamedTokens { get; }

    public PendingChanges Pending { get; }

    public TenantRecords Records { get; }

    public TenantDatabases Databases { get; }

    public TenantTokens Tokens { get; }

    public WriteReceipts Receipts { get; }

    public TenantAdministration Administration { get; }

    public TenantDescriptions Descriptions { get; }

    public PartitionMoves Moves { get; }

    public MoveRequests MoveRequests { get; }

    public PartitionSplits Splits { get; }

    public TenantFeeds Feeds { get; }
}
