using RaftKv.Consensus.Groups.Status;
using RaftKv.Engine.Wal.Write;

namespace RaftKv.Consensus.Groups.Turns;

/// <summary>The services of a node that its shards use. In a simulation one thread drives all of them.</summary>
internal interface IShardHost
{
    /// <summary>
    /// The members of the cluster. Immutable: a change replaces the object. A shard reads the property when a turn
    /// begins.
    /// </summary>
    Membership Members { get; }

    /// <summary>Measures the work of the shards; null if it is not measured.</summary>
    NodeInstruments? Instruments => null;

    /// <summary>The weights of the tenants. Immutable: a change replaces the object.</summary>
    TenantWeights Weights => TenantWeights.Equal;

    /// <summary>
    /// Feature level that groups may be raised to, because every member has recorded it in its data directory. From any
    /// thread.
    /// </summary>
    int FeatureLevel => Engine.State.FeatureLevel.First;

    /// <summary>True if a new group is about to get a feature level at which its revisions begin at the date. From any thread.</summary>
    bool IsLevelExpected => false;

    /// <summary>True while data groups that cannot raise their revisions yet hold their writes. From any thread.</summary>
    bool AwaitsUpgrade => false;

    /// <summary>Returns the highest feature level that the program of another node knows. From any thread.</summary>
    int LevelOf(ulong node) => Engine.State.FeatureLevel.Current;

    /// <summary>The data groups of the cluster. Immutable: a change replaces the object.</summary>
    GroupMap Groups { get; }

    /// <inheritdoc cref="IOperationExecutor.IsGivenUp"/>
    bool IsGivenUp(uint group) => false;

    /// <summary>Called by the first shard when a peer has reported the version of its list of groups.</summary>
    void OnGroupsRead(ulong peer, ulong version)
    {
    }

    /// <summary>Called by the first shard once a second, when the nodes have exchanged the time of their wall clocks.</summary>
    void OnClocksCompared()
    {
    }

    /// <summary>The wall clocks of a majority were set. Idle shards have no timer by which their leaders would notice it.</summary>
    void OnClocksSet()
    {
    }

    /// <summary>True if a node uses a list of groups that is at least as new as this node's. From any thread.</summary>
    bool HasReadGroups(ulong node) => true;

    /// <summary>False if turns run step by step, as in a simulation. Nothing may depend on the speed of a thread then.</summary>
    bool IsRealTime => false;

    /// <summary>Submits a request for any group.</summary>
    void Submit(Operation operation);

    /// <summary>
    /// Queues a batch for the log. The target is called when the batch is durable. Batches of a shard keep their order.
    /// </summary>
    void PostToLog(WalBatch batch, IWalCompletion target);

    /// <summary>
    /// Grows whenever the disk of the log has accepted bytes of any batch. See
    /// <see cref="Engine.Wal.Log.WalWriter.Progress"/>.
    /// </summary>
    long LogProgress => 0;

    /// <inheritdoc cref="Engine.Wal.Log.WriteAheadLog.IsDamaged"/>
    bool IsLogDamaged => false;

    /// <summary>Runs work that may block, and then <paramref name="end"/>, on any thread.</summary>
    void RunInBackground(Action work, Action<Exception?> end);

    /// <summary>
    /// Called when the log begins to refuse a shard's batches or stops answering, and when it works again. The host
    /// informs the other shards: a shard without writes would not notice.
    /// </summary>
    void OnLogRefuses(int shard, bool refuses);

    /// <summary>Called when a shard that must not lead has transferred every leadership that another node accepts.</summary>
    void OnTransfersEnded();

    /// <summary>Called when a shard can serve its groups again, or no longer.</summary>
    void OnHealthChanged();

    /// <summary>Called with a message that a peer has sent to all nodes. The bytes are valid during the call only.</summary>
    void OnBroadcast(ReadOnlySpan<byte> message)
    {
    }

    /// <summary>Returns the answer to the question of a peer. The bytes are valid during the call only.</summary>
    byte[] AnswerQuestion(ReadOnlySpan<byte> question) => [];

    /// <summary>Called with the answer of a peer. The bytes are valid during the call only.</summary>
    void OnQuestionAnswered(ulong peer, ulong id, ReadOnlySpan<byte> answer)
    {
    }

    /// <summary>Called when a peer has sent an item of an unknown kind. The shard ignores the item.</summary>
    void OnUnknownItem(ulong peer, string what, int kind)
    {
    }

    /// <summary>Called with a change of a group's leader, perhaps several times: see <see cref="LeadershipLog.Changed"/>.</summary>
    void OnLeaderChanged(LeaderChange change)
    {
    }

    /// <summary>Called when the meta group has applied an entry.</summary>
    void OnCatalogueChanged();

    /// <summary>Called when a read has failed because a part of a group's store is damaged. From any thread.</summary>
    void OnDamage(uint group, string damage) => OnFailure(new Engine.Store.StoreDamagedException(damage));

    /// <summary>Stops the node after a failure that it cannot repair.</summary>
    void OnFailure(Exception failure);
}
