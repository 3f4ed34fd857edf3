using System.Text.Json;
using RaftKv.Engine.Budgets;

namespace RaftKv.Hosting.Cluster;

/// <summary>The memory budget of a node and its use.</summary>
public sealed class MemoryDescription
{
    /// <summary>Size of the budget. See <see cref="RaftKvOptions.MemoryBytes"/>.</summary>
    public long BudgetBytes { get; init; }

    /// <summary>Bytes by which indexes and sessions can grow before the writes of the largest tenant are refused.</summary>
    public long HeadroomBytes { get; init; }

    /// <summary>
    /// Bytes in use for each part: indexes, sessions, log, requests, backups, pages, entries, history and pools. Later versions may add parts.
    /// </summary>
    public IReadOnlyDictionary<string, long> Parts { get; init; } = new Dictionary<string, long>();

    internal static MemoryDescription Of(MemoryBudget budget) => new()
    {
        BudgetBytes = budget.Limit,
        HeadroomBytes = budget.Shortage is null ? Math.Max(0, budget.ShortAt - budget.DataBytes) : 0,
        Parts = MemoryBudget.Parts.ToDictionary(part => JsonNamingPolicy.CamelCase.ConvertName(part.ToString()), budget.BytesOf),
    };
}
