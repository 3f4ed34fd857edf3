using System.Collections.Concurrent;
using Microsoft.Extensions.Logging;
using RaftKv.Consensus.Groups.Status;
using RaftKv.Consensus.Groups.Turns;
using RaftKv.Consensus.Transport;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.Store;
using RaftKv.Engine.Wal.Log;
using RaftKv.Engine.Wal.Write;

namespace RaftKv.Consensus.Groups.Node;

/// <summary>Gives the shards of a node access to its log, to background threads and to each other, and passes their events on. Thread-safe.</summary>
internal sealed class ShardHost(NodeRuntime runtime, ulong self, WalWriter writer, INodeDriver driver, ClockSaver clockSaver, ILogger logger)
    : IShardHost
{
    private const int MaxLeaderChanges = 10_000;

    private readonly UnknownItems _unknown = new(logger);
    private readonly ConcurrentDictionary<ulong, ulong> _groupsRead = [];

    /// <summary>
    /// Changes of leaders that the owner has not recorded yet: <see cref="IShardHost.OnLeaderChanged"/>. Beyond
    /// <see cref="MaxLeaderChanges"/>, further ones are dropped.
    /// </summary>
    public ConcurrentQueue<LeaderChange> LeaderChanges { get; } = [];

    public NodeInstruments? Instruments { get; init; }

    public Membership Members => runtime.Members;

    public GroupMap Groups => runtime.Groups;

    public TenantWeights Weights => runtime.Weights;

    public int FeatureLevel => runtime.FeatureLevel;

    public bool IsLevelExpected =>
        Math.Max(runtime.HasUpgradeStalled ? 0 : runtime.Versions.ClusterLevel, FeatureLevel) >= SetFeatureLevelCommand.DatedLevel;

    public bool AwaitsUpgrade => runtime.Versions.AwaitsUpgrade;

    public bool IsRealTime { get; } = driver is ThreadedDriver;

    public long LogProgress => writer.Progress;

    public bool IsLogDamaged => runtime.IsLogDamaged;

    public bool IsGivenUp(uint group) => runtime.IsGivenUp(group);

    public void Submit(Operation operation) => runtime.Submit(operation);

    public void OnBroadcast(ReadOnlySpan<byte> message) => runtime.Messages.OnBroadcast(message);

    public byte[] AnswerQuestion(ReadOnlySpan<byte> question) => runtime.Messages.QuestionReceived?.Invoke(question) ?? [];

    public void OnQuestionAnswered(ulong peer, ulong id, ReadOnlySpan<byte> answer) => runtime.Messages.AnswerReceived?.Invoke(peer, id, answer);

    public int LevelOf(ulong node) => runtime.Versions.VersionOf(node)?.Level ?? Engine.State.FeatureLevel.Current;

    public void OnGroupsRead(ulong peer, ulong version) => _groupsRead.AddOrUpdate(peer, version, (_, before) => Math.Max(before, version));

    public void OnClocksCompared() => clockSaver.SaveIfChanged(this, runtime.Views);

    public void OnClocksSet()
    {
        foreach (var shard in runtime.Shards)
            shard.Inbox.Post(shard.Context.Replicas.ScheduleAll);
    }

    public void OnUnknownItem(ulong peer, string what, int kind) => _unknown.Add(peer, what, kind);

    public bool HasReadGroups(ulong node) => node == self || _groupsRead.GetValueOrDefault(node) >= Groups.Version;

    public void PostToLog(WalBatch batch, IWalCompletion target) => writer.Post(batch, target);

    public void OnLogRefuses(int shard, bool refuses)
    {
        foreach (var other in runtime.Shards)
        {
            if (other.Number != shard)
                other.Inbox.Post(() => other.Context.Health.SetOtherShard(shard, refuses));
        }
    }

    public void OnTransfersEnded() => runtime.Shutdown.SignalTransfersEnded();

    public void RunInBackground(Action work, Action<Exception?> end) => driver.RunInBackground(() => end(BackgroundWork.RunAndCatch(work)));

    public void OnHealthChanged() => runtime.Owner?.OnHealthChanged();

    public void OnLeaderChanged(LeaderChange change)
    {
        if (change.NewLeader == self)
            Instruments?.RecordLeaderChange(change);
        if (LeaderChanges.Count < MaxLeaderChanges)
            LeaderChanges.Enqueue(change);
    }

    public void OnCatalogueChanged() => runtime.Owner?.OnCatalogueChanged();

    public void OnDamage(uint group, string damage)
    {
        if (runtime.Owner?.TryHandleDamage(group, damage) is not true)
            OnFailure(new StoreDamagedException(damage));
    }

    public void OnFailure(Exception failure) => runtime.Fail(failure);
}
