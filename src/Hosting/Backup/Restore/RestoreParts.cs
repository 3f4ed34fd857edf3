using RaftKv.Hosting.Tenants;

namespace RaftKv.Hosting.Backup;

/// <summary>Creates and connects the parts with which a restore changes the catalogue. They keep no state.</summary>
internal sealed class RestoreParts
{
    public RestoreParts(TenantParts tenants)
    {
        var targets = new RestoreTargets(tenants.Catalogue, tenants.Requests, tenants.Partitions, tenants.Records);
        Replacements = new TenantReplacements(
            tenants.Catalogue, tenants.Requests, tenants.Pending, tenants.Databases, tenants.Records, targets);
        Records = new RestoreRecords(tenants.Catalogue, tenants.Partitions, tenants.Records, targets, Replacements);
        Commit = new RestoreCommit(tenants.Catalogue, tenants.Partitions, tenants.NamedTokens, tenants.Pending);
        Initial = new InitialRestoreRecords(tenants.Catalogue, tenants.Partitions, tenants.Records, targets);
    }

    public TenantReplacements Replacements { get; }

    public RestoreRecords Records { get; }

    public RestoreCommit Commit { get; }

    public InitialRestoreRecords Initial { get; }
}
