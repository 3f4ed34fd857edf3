using RaftKv.Engine.State;
using RaftKv.Server.Resp.Execution;
using RaftKv.Server.Resp.Protocol;

namespace RaftKv.Server.Resp.Commands;

/// <summary>
/// Delays or refuses commands while the feature level of hashes is missing. A new cluster and a restarted node lack it for a moment.
/// Invariant: the reply is ERR only if an operator has to act, because clients do not repeat the command then (RespHashTests).
/// </summary>
internal static class HashLevel
{
    /// <summary>Feature level from which a cluster has hashes.</summary>
    public static readonly int Number = FeatureLevel.Of(CommandKind.HashPut);

    /// <summary><see cref="RespCommand.TryPrepare"/> of a command for hashes: waits if the level can come by itself.</summary>
    public static bool TryAwait(RespSession session, RespArguments a) =>
        IsReached(session.Server) || session.Server.Level?.IsBlocked(Number) != false || !session.TryPauseForLevel();

    /// <summary>
    /// <see cref="RespCommand.TryPrepare"/> of a command that reads a key of any kind. It waits only if the key can be a hash: this node has
    /// recorded the level, and does not know yet whether the groups have it.
    /// </summary>
    public static bool TryAwaitIfRecorded(RespSession session, RespArguments a) =>
        session.Server.Executor.FeatureLevel >= Number || session.Server.Level?.IsReached(Number) != true || !session.TryPauseForLevel();

    /// <summary>Returns the refusal of a cluster that does not have hashes yet, or null.</summary>
    public static string? Check(RespSession session, RespArguments a) => IsReached(session.Server) ? null
        : session.Server.Level is { } level && !level.IsBlocked(Number)
            ? $"CLUSTERDOWN hashes need feature level {Number}, which the cluster does not have yet: {level.DescribeObstacle(Number)}"
            : $"ERR hashes need feature level {Number}, and the cluster has level {session.Server.Executor.FeatureLevel}: "
                + "finish the upgrade of all nodes";

    private static bool IsReached(ServerContext server) => server.Executor.FeatureLevel >= Number || server.Level?.IsReached(Number) == true;
}
