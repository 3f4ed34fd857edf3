namespace RaftKv.Hosting.Transactions;

/// <content>Records from a cache, and other reasons to repeat an attempt.</content>
public sealed partial class TenantTransaction
{
    private bool _hasAssumed;

    /// <summary>Set if the attempt has lacked something, such as an index. It waits for at most the given time, or throws.</summary>
    /// <remarks>The attempt is discarded, also if its delegate has caught the exception. The next one begins after the wait.</remarks>
    internal Func<TimeSpan, CancellationToken, Task>? Prerequisite { get; set; }

    /// <summary>True if the attempt has writes that the next one would leave out in a full tenant.</summary>
    internal bool CanSaveRoom { get; private set; }

    /// <summary>Call it before a write that has a costly substitute. If it returns false and the tenant is full, the attempt is repeated.</summary>
    internal bool ShouldSaveRoom()
    {
        CanSaveRoom = !_retry.IsTenantFull;
        return _retry.IsTenantFull;
    }

    /// <summary>Lets the first attempt use a cached record as if it had read it. The attempt is repeated if the record is outdated.</summary>
    internal void Assume(byte[] key, Entry? cached)
    {
        Enter();
        using var call = new Call(this);
        if (_retry.HasConflicted || IsKnown(key))
            return;
        CountRead(key.Length, cached?.Value.Length ?? 0);
        _reads.Add(key, cached);
        _ownReads++;
        _hasAssumed = true;
    }
}
