namespace RaftKv.Hosting.Backup;

/// <summary>The <see cref="BackupsRecord"/> and the other nodes, as one node sees them. Thread-safe.</summary>
internal interface IBackupRegistry
{
    /// <summary>Log time of the meta group.</summary>
    DateTimeOffset Now { get; }

    /// <summary>The record in this node's replica. It can be a moment behind.</summary>
    BackupsRecord Known { get; }

    bool IsMember(string node);

    /// <summary>True if a member is connected and can store writes.</summary>
    bool IsWorking(string node);

    /// <summary>Replaces the record atomically, and calls <paramref name="change"/> again after a conflict.</summary>
    /// <returns>False if the cluster has not answered. That never fails a backup.</returns>
    Task<bool> TryUpdateAsync(Func<BackupsRecord, Task<BackupsRecord>> change, CancellationToken cancellationToken);
}
