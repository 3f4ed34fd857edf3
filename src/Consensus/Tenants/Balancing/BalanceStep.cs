namespace RaftKv.Consensus.Tenants.Balancing;

/// <summary>The next thing that a cluster does for its balance.</summary>
/// <param name="Text">What happens and why, for operators, without a full stop.</param>
internal abstract record BalanceStep(string Text);

internal sealed record PlannedMove(PartitionMoveRecord Move, string Text) : BalanceStep(Text);

/// <param name="Record">The record of the tenant from which the split was decided.</param>
/// <param name="Partitions">Number of partitions afterwards.</param>
internal sealed record PlannedSplit(string Tenant, TenantRecord Record, int Partitions, string Text) : BalanceStep(Text);

/// <summary>Something should move or be split, and cannot. Its text has no measured numbers, so it stays the same while the wait lasts.</summary>
/// <param name="NeedsAttention">True if the wait does not end without an operator.</param>
/// <param name="Command">A command line that helps; null if there is none.</param>
internal sealed record BalanceWait(string Text, bool NeedsAttention = false, string? Command = null) : BalanceStep(Text);
