using RaftKv.Engine.Io;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;

namespace RaftKv.Consensus.Groups.Status;

/// <summary>
/// State of the disks under the node, and its consequences for one shard: whether it accepts writes, proposes entries
/// and should lead. Changed by the shard's thread.
/// </summary>
/// <param name="onLogRefuses">
/// Called with true when the log refuses the batches of this shard or stops answering, and with false when it works
/// again.
/// </param>
/// <param name="onMayLeadChanged">Called when <see cref="CanLead"/> has changed.</param>
/// <remarks>
/// Invariant: when any shard finds that the log is full or does not answer, all shards transfer their leaderships
/// (simulation: HungDisks).
/// </remarks>
internal sealed class DiskHealth(Action<bool> onLogRefuses, Action onMayLeadChanged)
{
    public static readonly Refusal StoreFull = new(RefusalKind.DiskFull, "the disk under this node's store is full");

    private static readonly Refusal Compacting =
        new(RefusalKind.DiskFull, $"{StoreFull}; further removals are accepted when the space of the earlier ones is free");
    private static readonly Refusal LogFull = new(RefusalKind.DiskFull, "this node's disk is full");
    private static readonly Refusal NoFiles = new(RefusalKind.Fault, "this node can open no more files");
    private static readonly Refusal LogInUse = new(RefusalKind.Fault, "a file of this node's log is open in another program");
    private static readonly Refusal Silent = new(RefusalKind.Fault, "this node's disk does not answer");

    /// <summary>
    /// Longest command for the catalogue that is accepted while the store is nearly full. A tenant's record is shorter.
    /// </summary>
    private const int SmallCommand = 64 << 10;

    private readonly HashSet<int> _otherShards = [];
    private volatile Refusal? _logRefusal;
    private volatile bool _logHangs;
    private volatile bool _storeHangs;
    private volatile bool _storeIsFull;
    private volatile bool _storeRefuses;
    private volatile bool _isStalling;
    private bool _stopping;

    /// <summary>The reason why writes of this node's callers are refused now; null if they are not. From any thread.</summary>
    public Refusal? RefusalOfWrites => _logRefusal ?? (_storeIsFull || _storeRefuses ? StoreFull : null);

    /// <summary>
    /// The reason why this node proposes nothing now; null if it does. From any thread.
    /// While the log does not answer, writes of callers are not refused: they wait for the disk, or for another leader.
    /// </summary>
    public Refusal? RefusalOfProposals => RefusalOfHangingDisk ?? RefusalOfWrites;

    /// <summary>The refusal while the disk of the log or of the store does not answer; otherwise null. From any thread.</summary>
    public Refusal? RefusalOfHangingDisk => _logHangs || _storeHangs ? Silent : null;

    /// <summary>True while the disk of the store does not answer a read. Groups that do not need it still accept writes.</summary>
    public bool IsStoreSilent => _storeHangs;

    /// <summary>
    /// True while the disk of the store is full. New writes are refused, and committed entries are applied while there
    /// is room in memory. From any thread.
    /// </summary>
    public bool IsStoreFull => _storeIsFull;

    /// <summary>True if the disks refuse nothing but new data, so that entries are still logged and applied.</summary>
    public bool RefusesOnlyData => _storeRefuses && !_storeIsFull && !_storeHangs && !IsLogUnavailable;

    /// <summary>True while the shard's thread stands still for most of the time. From any thread.</summary>
    public bool IsStalling => _isStalling;

    /// <summary>True while the store is nearly full.</summary>
    public bool IsStoreShort { get; private set; }

    /// <inheritdoc cref="Engine.Store.IStateStore.IsSpaceCritical"/>
    public bool IsSpaceCritical { get; set; }

    /// <summary>True if the log should keep only its minimum for followers, because the store needs the space.</summary>
    public bool ShouldShrinkLog { get; set; }

    /// <inheritdoc cref="Engine.Store.IStateStore.IsCompactionBehind"/>
    public bool IsCompactionBehind { get; set; }

    /// <summary>True if the store is short of space, and that is not about to pass.</summary>
    public bool IsShortageLasting => _storeRefuses || IsSpaceCritical;

    /// <summary>True while the store has been nearly full for a short time only. Writes that need space wait then.</summary>
    public bool IsGracePeriod { get; private set; }

    /// <summary>True if the last batch of the log was refused, or is not answered.</summary>
    public bool IsLogUnavailable => IsLogFull || _logHangs;

    /// <summary>True if the last batch of the log was refused.</summary>
    public bool IsLogFull => _logRefusal is not null;

    /// <summary>
    /// True if this node should lead groups of this shard: all its disks work as far as any shard knows, the shard does not
    /// keep stalling, and the node is not about to stop.
    /// </summary>
    public bool CanLead { get; private set; } = true;

    /// <summary>
    /// Returns the reason why a command of this node's callers is refused now, or null. Commands that remove data are
    /// accepted while the store is only nearly full, as fast as compaction frees their tombstones.
    /// </summary>
    public Refusal? RefusalOf(uint group, ReadOnlySpan<byte> command) =>
        _storeRefuses && !_storeIsFull && NeedsNoSpace(group, command) ? _logRefusal ?? RefusalOfRemoval(group, command) : RefusalOfWrites;

    /// <summary>Returns the reason why a command is not proposed now, or null.</summary>
    public Refusal? RefusalOfProposal(uint group, ReadOnlySpan<byte> command) => _logHangs ? RefusalOfProposals : RefusalOf(group, command);

    /// <summary>True if a command must wait. It is accepted when there is space, or refused after the grace period.</summary>
    public bool MustWait(uint group, ReadOnlySpan<byte> command) =>
        IsStoreShort && IsGracePeriod && (!NeedsNoSpace(group, command) || RefusalOfRemoval(group, command) is not null);

    /// <summary>
    /// True for a command that is accepted although the store is nearly full: one that removes data, or a short one for
    /// the catalogue, where a tenant is dropped. The compare-and-set that cancels a restore lists all its partitions, so it can be longer.
    /// </summary>
    public static bool NeedsNoSpace(uint group, ReadOnlySpan<byte> command) =>
        command.Length >= CommandEnvelope.Size
        && (CommandTable.NeedsNoSpace(command) || (group == NodeConfiguration.MetaGroup
            && (command.Length <= SmallCommand || CommandEnvelope.Kind(command) == CommandKind.CompareAndSet)));

    /// <summary>True for a command that renews or ends a claim of a lock, or that the session of such a command needs.</summary>
    public static bool IsNeededByHolders(ReadOnlySpan<byte> command) => command.Length >= CommandEnvelope.Size && CommandEnvelope.Kind(command)
        is CommandKind.RenewLock or CommandKind.RenewLocks or CommandKind.KeepClaims or CommandKind.ReleaseLock or CommandKind.WithdrawClaim
        or CommandKind.OpenSession or CommandKind.ConfirmResults;

    /// <summary>Records the state of the log.</summary>
    /// <param name="refusal">The reason why the log refused the last batch; null if it did not.</param>
    /// <param name="hangs">True if the log does not answer.</param>
    public void SetLog(DiskFullException? refusal, bool hangs)
    {
        _logRefusal = refusal switch
        {
            null => null,
            FileInUseException => LogInUse,
            { IsOutOfFiles: true } => NoFiles,
            _ => LogFull,
        };
        _logHangs = hangs;
        onLogRefuses(IsLogUnavailable);
        Update();
    }

    /// <summary>Records the state of the store.</summary>
    /// <param name="isFull">True if its disk is full.</param>
    /// <param name="isShort">True if it is nearly full.</param>
    /// <param name="isGrace">See <see cref="IsGracePeriod"/>.</param>
    public void SetStore(bool isFull, bool isShort, bool isGrace)
    {
        (IsStoreShort, IsGracePeriod) = (isShort, isGrace);
        _storeIsFull = isFull;
        _storeRefuses = isShort && !isGrace;
        Update();
    }

    /// <summary>Sets <see cref="IsStoreSilent"/>.</summary>
    public void SetStoreSilent(bool isSilent)
    {
        _storeHangs = isSilent;
        Update();
    }

    /// <summary>Sets <see cref="IsStalling"/>.</summary>
    public void SetStalling(bool isStalling)
    {
        _isStalling = isStalling;
        Update();
    }

    /// <summary>Records that the log refuses the batches of another shard, or no longer does.</summary>
    public void SetOtherShard(int other, bool refuses)
    {
        if (refuses)
            _otherShards.Add(other);
        else
            _otherShards.Remove(other);
        Update();
    }

    /// <summary>Records that the node is about to stop.</summary>
    public void Stop()
    {
        _stopping = true;
        Update();
    }

    private Refusal? RefusalOfRemoval(uint group, ReadOnlySpan<byte> command) =>
        IsCompactionBehind && group != NodeConfiguration.MetaGroup && CommandTable.WritesTombstones(command) ? Compacting : null;

    private void Update()
    {
        var may = RefusalOfProposals is null && _otherShards.Count == 0 && !IsStalling && !_stopping;
        if (may == CanLead)
            return;
        CanLead = may;
        onMayLeadChanged();
    }
}
