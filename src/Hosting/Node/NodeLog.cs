using Microsoft.Extensions.Logging;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Consensus.Transport;
using RaftKv.Engine;
using RaftKv.Engine.Io;
using RaftKv.Hosting.Settings;

namespace RaftKv.Hosting.Node;

/// <summary>Log messages of a node as a whole.</summary>
internal static partial class NodeLog
{
    /// <summary>Returns the logger of the node. Operators filter by its category, so the name never changes.</summary>
    public static ILogger Create(ILoggerFactory loggers) => loggers.CreateLogger("RaftKv.Hosting.RaftKvNode");

    /// <summary>Logs the version and the settings, before the start changes any file.</summary>
    public static void Starting(ILogger logger, RaftKvOptions o) => Starting(
        logger,
        PeerVersions.Program,
        o.NodeName,
        Path.GetFullPath(o.DataDirectory),
        string.Join(", ", o.Members.Select(m => $"{m.Name}={m.Address}")),
        o.ListenAddress ?? o.Members.Single(m => m.Name == o.NodeName).Address,
        $"{(o.ClusterName is null ? "" : $"cluster {o.ClusterName}, ")}{(o.Groups == 0 ? "" : $"{o.Groups} groups, ")}"
        + $"{(o.KeyFile is null && o.MasterKey is null ? "data is not encrypted" : "data is encrypted")}, "
        + $"election timeout {o.ElectionTimeout.TotalMilliseconds} ms, heartbeat {o.HeartbeatInterval.TotalMilliseconds} ms, "
        + $"lease {o.LeaderLeaseDuration.TotalMilliseconds} ms{(o.IsLeaseAdaptive ? " plus two round trips" : "")}, "
        + $"request timeout {o.RequestTimeout.TotalMilliseconds} ms, "
        + $"keys up to {o.MaxKeyBytes} bytes, values up to {o.MaxValueBytes} bytes, "
        + $"store memory {o.StoreMemoryBytes >> 20} MiB per shard{(o.FixedStoreMemoryBytes is null ? " (adaptive)" : "")}, "
        + $"log segments {(o.FixedLogSegmentBytes is null ? "up to " : "")}{o.LogSegmentBytes >> 20} MiB, "
        + $"a checkpoint {(o.FixedCheckpointBytes is null ? "at least " : "")}every {o.CheckpointBytes >> 20} MiB");

    [LoggerMessage(1, LogLevel.Information, "RaftKv {version} starts node {node} in {directory}: members {members}; listens on {listen}; {settings}")]
    private static partial void Starting(
        ILogger logger, string version, string node, string directory, string members, string listen, string settings);

    [LoggerMessage(2, LogLevel.Information, "node {node} started in {milliseconds} ms: {recovered}")]
    public static partial void Started(ILogger logger, string node, long milliseconds, string recovered);

    [LoggerMessage(17, LogLevel.Information,
        "node {node} runs alone, with its data in {directory}; for three nodes, start two more with a NodeName and a DataDirectory of their own "
            + "and Join = \"{address}\"")]
    public static partial void SingleNode(ILogger logger, string node, string directory, string address);

    /// <summary>
    /// Warns if the process may not use as much memory as the options allow the node. Without memory, the process ends
    /// without a message.
    /// </summary>
    public static void WarnOfLowMemory(ILogger logger, string node, long budget)
    {
        var needed = Math.Max(budget, MemoryDefaults.Least);
        if (MemoryDefaults.Available < needed)
            LittleMemory(logger, node, MemoryDefaults.Available >> 20, needed >> 20, nameof(RaftKvOptions.MemoryBytes));
    }

    [LoggerMessage(414, LogLevel.Warning, "node {node} had too many keys for the default memory budget of {budget} MiB when it was upgraded, "
        + "so it may use all memory of its process: set memoryBytes to limit it")]
    public static partial void BudgetIsWholeProcess(ILogger logger, string node, long budget);

    [LoggerMessage(
        12,
        LogLevel.Warning,
        "node {node} can need {needed} MiB of memory, but this process is limited to {available} MiB: raise the limit or lower {option}")]
    private static partial void LittleMemory(ILogger logger, string node, long available, long needed, string option);

    /// <summary>
    /// Warns if all users of the machine can read or replace the node's files. Earlier versions created such directories.
    /// An open root directory with closed contents, which is common for volumes, is no problem.
    /// </summary>
    public static void WarnOfOpenAccess(ILogger logger, DataDirectory directory, string? keyFile)
    {
        var advice = AccessAdvice.ForThisProcess;
        if (keyFile is not null && PrivateAccess.IsReadableByOthers(keyFile))
            KeyIsReadable(logger, keyFile, advice.CommandToRestrict(keyFile, "o="));
        if (PrivateAccess.IsOpenToOthers(directory.FullPath) && PrivateAccess.IsOpenToOthers(directory.WalPath))
            OpenToOthers(logger, directory.FullPath, advice.CommandToRestrict(directory.FullPath, "o=", isRecursive: true));
        if (PrivateAccess.IsWritableByOthers(directory.FullPath))
            WritableByOthers(logger, directory.FullPath, advice.CommandToRestrict(directory.FullPath, "o-w"));
    }

    [LoggerMessage(
        15,
        LogLevel.Warning,
        "every user of this machine can replace files in {directory}, and so take control of the node; to prevent it: {command}")]
    private static partial void WritableByOthers(ILogger logger, string directory, string command);

    [LoggerMessage(400, LogLevel.Information, "the data directory needs the master key with the id {id}")]
    public static partial void MasterKeyInUse(ILogger logger, string id);

    [LoggerMessage(26, LogLevel.Warning, "every user of this machine can read the master key in {file}; to change that: {command}")]
    private static partial void KeyIsReadable(ILogger logger, string file, string command);

    [LoggerMessage(13, LogLevel.Warning, "every user of this machine can read the data in {directory}; to change that: {command}")]
    private static partial void OpenToOthers(ILogger logger, string directory, string command);

    [LoggerMessage(28, LogLevel.Warning,
        "every program that reaches {address} can read and change all data: give all nodes the same secret (--cluster-secret, ClusterSecretFile)")]
    public static partial void WarnOfInsecurePeers(ILogger logger, System.Net.IPEndPoint address);

    [LoggerMessage(18, LogLevel.Information,
        "the number of shards changes from {before} to {now}: groups are copied to other stores before the node serves")]
    public static partial void ShardsChange(ILogger logger, int before, int now);

    [LoggerMessage(16, LogLevel.Information, "groups copied to other stores: {moved}")]
    public static partial void ShardsChanged(ILogger logger, int moved);

    [LoggerMessage(14, LogLevel.Warning, "data directory {directory} keeps its {now} shards and does not get {asked}: {reason}")]
    public static partial void ShardsNotChanged(ILogger logger, string directory, int now, int asked, string reason);

    [LoggerMessage(20, LogLevel.Error,
        "{damage}. The node starts without this store, and the other nodes send its data. The damaged files stay in {directory} until then")]
    public static partial void StoreSetAside(ILogger logger, string damage, string directory);

    [LoggerMessage(21, LogLevel.Information, "the node has all its data again: the damaged files in {directory} are deleted")]
    public static partial void DamagedStoreDeleted(ILogger logger, string directory);

    [LoggerMessage(22, LogLevel.Warning, "the damaged files in {directory} could not be deleted: {reason}")]
    public static partial void DamagedStoreKept(ILogger logger, string directory, string reason);

    [LoggerMessage(23, LogLevel.Error, "{damage}. The node stops as soon as the others can do without it. Its next start gets the data from them")]
    public static partial void StoreDamaged(ILogger logger, string damage);

    [LoggerMessage(546, LogLevel.Warning, "{directory}: {damage}. The node starts from an earlier checkpoint and its log")]
    public static partial void CheckpointSkipped(ILogger logger, string directory, string damage);

    [LoggerMessage(24, LogLevel.Critical,
        "{damage}, and no other node has group {group}: make a backup now, and restore it on another disk. Keep the node running until then")]
    public static partial void OnlyCopyDamaged(ILogger logger, string damage, uint group);

    [LoggerMessage(25, LogLevel.Error,
        "{damage}, and the node still needs it: the node runs on, but cannot start again. Make a backup before you stop it. Then, "
            + Advice.Rejoin)]
    public static partial void LogDamaged(ILogger logger, string damage);

    [LoggerMessage(29, LogLevel.Warning, "{damage} on the disk. Its content was restored, so no data is lost. If this repeats, replace the disk")]
    public static partial void DamageRestored(ILogger logger, string damage);

    [LoggerMessage(30, LogLevel.Warning,
        "the write-ahead log is damaged: {damage}. The node starts without this part. If this repeats, replace the disk")]
    public static partial void LogDamageLeftOut(ILogger logger, string damage);

    [LoggerMessage(27, LogLevel.Warning, "the stored data could not be checked for damage: {reason}")]
    public static partial void ScrubFailed(ILogger logger, string reason);

    [LoggerMessage(3, LogLevel.Information, "node {node} is ready: it serves all its groups")]
    public static partial void Ready(ILogger logger, string node);

    /// <summary>Returns the reason why a node does not serve before its cluster is created.</summary>
    public static string DescribeMissingFounders(OwnIdentity own)
    {
        var waits = own.MissingFounders switch
        {
            [] => $"{own.Current.Founders.Split(',')[0]} is not connected to all others yet",
            [var one] => $"{one} has not answered yet",
            var several => $"{string.Join(", ", several)} have not answered yet",
        };
        return $"the nodes create the cluster once all of them are connected, and {waits}; "
            + "to begin with fewer nodes, list fewer and add the others later";
    }

    [LoggerMessage(4, LogLevel.Warning, "node {node} is not ready: {reason}")]
    public static partial void NotReady(ILogger logger, string node, string reason);

    [LoggerMessage(5, LogLevel.Information, "node {node} stopped in {milliseconds} ms: {how}")]
    public static partial void Stopped(ILogger logger, string node, long milliseconds, string how);

    [LoggerMessage(7, LogLevel.Information, "the cluster's members are {members}")]
    public static partial void MembersChanged(ILogger logger, string members);

    [LoggerMessage(8, LogLevel.Information, "group {group}: {changes}")]
    public static partial void ReplicasChanged(ILogger logger, uint group, string changes);

    [LoggerMessage(9, LogLevel.Information, "joined the cluster of {member} as node {number}; its members are {members}")]
    public static partial void Joined(ILogger logger, string member, ulong number, string members);

    [LoggerMessage(37, LogLevel.Information, "node {node} looks for its cluster at {join}: {state}")]
    public static partial void Searching(ILogger logger, string node, string join, string state);

    [LoggerMessage(38, LogLevel.Warning, "node {node} still has no cluster at {join}: {state}")]
    public static partial void StillSearching(ILogger logger, string node, string join, string state);

    [LoggerMessage(10, LogLevel.Information, "the cluster's data groups are {groups}")]
    public static partial void GroupsChanged(ILogger logger, string groups);

    [LoggerMessage(
        11,
        LogLevel.Information,
        "the cluster has feature level {level}: earlier versions of RaftKv can no longer open this data directory")]
    public static partial void LevelRaised(ILogger logger, int level);

    [LoggerMessage(385, LogLevel.Warning,
        "transaction {id} is abandoned: its outcome was lost with a group that is given up, and its writes in {groups} are discarded")]
    public static partial void TransactionAbandoned(ILogger logger, RequestId id, string groups);

    [LoggerMessage(31, LogLevel.Error, "a periodic check of node {node} had an internal error; it runs again within a second")]
    public static partial void CheckFailed(ILogger logger, Exception defect, string node);

    [LoggerMessage(6, LogLevel.Information, "node {node} stops: its leaderships are transferred")]
    public static partial void Stopping(ILogger logger, string node);
}
