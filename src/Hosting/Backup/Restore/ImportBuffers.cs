using RaftKv.Engine.Budgets;

namespace RaftKv.Hosting.Backup;

/// <summary>The memory that a restore borrows from the node's budget for its records, however many tenants and partitions it has.</summary>
/// <remarks>
/// Only the partitions of the tenant that is being read have waiting records, and a sent part returns its buffer when it is
/// acknowledged.
/// </remarks>
internal sealed class ImportBuffers : IDisposable
{
    private const long MinBytes = 8 << 20, MaxBytes = 64 << 20, MaxWindowBytes = 4 << 20;

    /// <summary>With its last record, a part usually fits a buffer of 512 KiB.</summary>
    private const int MinPartBytes = 1 << 10, MaxPartBytes = 480 << 10;

    private readonly MemoryBudget? _budget;
    private readonly long _bytes;

    /// <summary>Borrows a sixteenth of a budget. Without a budget, the restore has the largest size.</summary>
    public ImportBuffers(MemoryBudget? budget)
    {
        _budget = budget;
        _bytes = budget is null ? MaxBytes : Math.Clamp(budget.Limit / 16, MinBytes, MaxBytes);
        budget?.Add(MemoryPart.Backups, _bytes);
    }

    /// <summary>Bytes of the parts under way. Each is in memory twice: as records and as a command.</summary>
    public long WindowBytes => Math.Min(_bytes / 4, MaxWindowBytes);

    /// <summary>
    /// Returns the bytes at which a partition of a tenant sends its records. Half of the memory is for the parts under way, and a buffer can be
    /// twice as large as its content.
    /// </summary>
    public int PartBytesOf(int partitions) => (int)Math.Clamp(_bytes / 4 / partitions, MinPartBytes, MaxPartBytes);

    public void Dispose() => _budget?.Add(MemoryPart.Backups, -_bytes);
}
