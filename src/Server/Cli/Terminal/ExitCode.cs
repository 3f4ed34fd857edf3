namespace RaftKv.Server.Cli;

/// <summary>Exit codes of the process. The numbers never change.</summary>
internal static class ExitCode
{
    /// <summary>Success, or an orderly stop by SIGTERM or SIGINT.</summary>
    public const int Ok = 0;

    /// <summary>
    /// The node stopped because of a failure: a failed disk, a violated invariant, or an identity that its peers
    /// refuse. For other commands: the node refused the request, or the output could not be written.
    /// </summary>
    public const int Failed = 1;

    /// <summary>A flag or the configuration file is invalid; nothing was changed.</summary>
    public const int Usage = 2;

    /// <summary>
    /// The node could not start: a port is in use, or the data directory is damaged, in use, or belongs to another
    /// node.
    /// </summary>
    public const int CannotStart = 3;

    /// <summary>The endpoint does not answer.</summary>
    public const int Unreachable = 4;

    /// <summary>A condition of the transaction did not hold.</summary>
    public const int ConditionFailed = 5;

    /// <summary>The cluster answers, but some groups have no leader, so their keys can be neither read nor written.</summary>
    public const int NoLeader = 6;
}
