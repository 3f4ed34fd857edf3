using RaftKv.Consensus.Tenants;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Hosting.Backup;

/// <summary>A tenant, or one of its databases, that a restore creates or replaces.</summary>
/// <param name="Tenant">Name of the tenant.</param>
/// <param name="Database">Number of the database; 0 for the tenant itself.</param>
/// <param name="Record">Settings and number of partitions. Numbers and groups of the partitions are valid once the restore has begun.</param>
/// <param name="HasSettings">False to leave the settings of the default tenant as they are.</param>
internal sealed record RestoredTenant(string Tenant, int Database, TenantRecord Record, bool HasSettings = true)
{
    /// <summary>Tokens with a name and a role, as they were in the backup.</summary>
    public IReadOnlyList<HashedToken> Tokens { get; init; } = [];

    /// <summary>Its partitions in the backup.</summary>
    public IReadOnlyList<SavedPartition> Saved { get; init; } = [];

    /// <summary><see cref="TenantRecord.Id"/> of the tenant, once the restore has begun.</summary>
    public uint Owner { get; init; }

    /// <summary>The present record of the tenant or database whose data is replaced; null if the restore creates it.</summary>
    public TenantRecord? Replaced { get; init; }

    /// <summary>True if the records go straight into the empty default tenant, which is partition 0 of the first data group.</summary>
    public bool IsDefault => Tenant == TenantRecord.Default && Database == 0 && Replaced is null;

    /// <summary>Name in the catalogue.</summary>
    public string Name => Database == 0 ? Tenant : TenantDatabase.NameOf(Tenant, Owner, Database);

    /// <summary>Names of the tokens of both kinds, as the list of tokens shows them.</summary>
    public IEnumerable<string> TokenNames =>
        Database == 0 ? Tokens.Select(token => token.Record.Name).Concat(Record.TokenHashes.Select(hash => TokenGrant.NameOf(Tenant, hash))) : [];

    public RestoredTenant WithoutTokens() => this with { Tokens = [], Record = Record with { TokenHashes = [] } };
}

/// <summary>A restore that has begun.</summary>
/// <param name="Note">Its record in the catalogue.</param>
/// <param name="Order">Catalogue revision of the record's first version. It numbers the imports.</param>
/// <param name="Tenants">The tenants and databases with their partitions.</param>
/// <param name="GroupCount">Number of groups that accept partitions.</param>
internal sealed record BegunRestore(RestoreRecord Note, ulong Order, IReadOnlyList<RestoredTenant> Tenants, int GroupCount)
{
    /// <inheritdoc cref="RestoreOptions.IsInitial"/>
    public bool IsInitial { get; init; }

    /// <summary>The cluster of the backup; null if only chosen tenants are restored.</summary>
    public string? Ancestor { get; init; }

    public Namesakes Namesakes { get; init; } = Namesakes.None;
}
