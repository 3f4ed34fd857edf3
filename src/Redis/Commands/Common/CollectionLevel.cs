using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Commands;

/// <summary>
/// Delays or refuses commands while the feature level of collections is missing. A new cluster and a restarted node lack it for a moment.
/// Invariant: the reply is ERR only if an operator has to act, because clients do not repeat the command then (RespHashTests).
/// </summary>
internal static class CollectionLevel
{
    /// <summary>Feature level from which a cluster has collections.</summary>
    public static readonly int Number = FeatureLevel.Of(CommandKind.ElementPut);

    /// <summary><see cref="RespCommand.TryPrepare"/> of a command for collections: waits if the level can come by itself.</summary>
    public static bool TryAwait(RespSession session, RespArguments a) =>
        IsReached(session, a) || !TryPause(session, IsQuery(session, a));

    /// <summary>True if a query may use the level. Queries do not check the level of their group, so the recorded level is enough.</summary>
    public static bool CanQuery(ServerContext server) => server.Executor.FeatureLevel >= Number || server.Level?.IsReached(Number) == true;

    /// <summary>Returns the refusal of a cluster that does not have collections yet, or null.</summary>
    public static string? Check(RespSession session, RespArguments a) => IsReached(session, a) ? null
        : session.Server.Level is { } level && !level.IsBlocked(Number)
            ? $"CLUSTERDOWN collections need feature level {Number}, which the cluster does not have yet: {level.DescribeObstacle(Number)}"
            : $"ERR collections need feature level {Number}, and the cluster has level {session.Server.Executor.FeatureLevel}: "
                + "finish the upgrade of all nodes";

    private static bool TryPause(RespSession session, bool isQuery) => session.Server.Level is { } gate && !gate.IsBlocked(Number)
        && session.TryPauseForLevel(gate, () => gate.Current >= Number || (isQuery && gate.IsReached(Number)) || gate.IsBlocked(Number));

    /// <summary>A write above the level of its group would delay the writes of all tenants.</summary>
    private static bool IsReached(RespSession session, RespArguments a) =>
        session.Server.Executor.FeatureLevel >= Number || (CanQuery(session.Server) && IsQuery(session, a));

    /// <summary>False for a read that may go through the log: as part of an EXEC, or as a transaction over several partitions.</summary>
    private static bool IsQuery(RespSession session, RespArguments a)
    {
        var keys = new RequestKeys(session.Keys);
        return session is { LastCommand: { IsWrite: false } command, MultiExec.IsOpen: false }
            && command.ReadsOtherKeysWhen?.Invoke(a) is not true && command.TryAddKeys(a, ref keys);
    }
}
