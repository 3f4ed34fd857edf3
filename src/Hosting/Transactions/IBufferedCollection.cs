using RaftKv.Engine.Store;

namespace RaftKv.Hosting.Transactions;

/// <summary>What one attempt of a transaction has read and written of a collection.</summary>
internal interface IBufferedCollection
{
    ValueKind Kind { get; }

    /// <summary>True if there are writes for the commit.</summary>
    bool IsChanged { get; }

    /// <summary>True if the transaction has removed the key, so that later calls do not depend on the stored collection.</summary>
    bool IsCleared { get; }

    /// <summary>Returns whether the collection has elements after its writes. The caller has marked the transaction as in use.</summary>
    ValueTask<bool> ExistsAsync();

    /// <summary>Adds a write that removes the key, whatever its kind is.</summary>
    void Delete();

    /// <summary>Adds a command for each element that was read, which fails if the element has changed.</summary>
    void AddConditions(TenantBatch batch);

    void AddWrites(TenantBatch batch);
}
