namespace RaftKv.Engine.Wal;

/// <summary>Result of opening a log.</summary>
public sealed record WalRecovery
{
    public required IReadOnlyDictionary<uint, WalRecoveredGroup> Groups { get; init; }

    /// <summary>Bytes of a torn write that were overwritten with zeros.</summary>
    public long TornBytes { get; init; }

    /// <summary>
    /// Describes damage because of which frames were left out, without a full stop; null for an intact log. The logs of the groups may then
    /// begin behind their checkpoints.
    /// </summary>
    public string? LeftOutDamage { get; init; }

    /// <summary>Describes damage that recovery has repaired without a loss, without a full stop; null if there was none.</summary>
    public string? RepairedDamage { get; init; }
}
