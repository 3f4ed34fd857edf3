namespace RaftKv.Engine.State.Sessions;

/// <summary>Limits of sessions. They are part of the format: all replicas must use the same values.</summary>
public static class SessionLimits
{
    /// <summary>Number of latest requests whose outcomes a session remembers.</summary>
    public const int Window = 65_536;

    /// <summary>Maximum number of sessions of a group. Opening another one evicts the longest idle session of the owner with the most.</summary>
    public const int MaxSessions = 10_000;

    /// <summary>Milliseconds of log time without a request after which a session is evicted.</summary>
    public const long IdleTime = 3_600_000;

    /// <summary>
    /// Bytes of result bodies from which a session is full, not counting results of 8 bytes: see <see cref="NoRoomResult"/>. Below its level
    /// the oldest bodies are dropped instead, and repeating such a request returns Forgotten.
    /// </summary>
    public const int MaxRetainedBytes = 16 * 1024 * 1024;

    /// <summary>
    /// Bytes of result bodies in all sessions of a group above which the bodies of the longest idle sessions are dropped. From
    /// <see cref="NoRoomResult.Level"/> on, only abandoned sessions lose them, and the others become full sooner.
    /// </summary>
    public const int MaxRetainedInAll = 64 * 1024 * 1024;

    /// <summary>Like <see cref="Window"/>, for the session of a client.</summary>
    public const int ClientWindow = 1_024;

    /// <summary>Maximum number of clients' sessions in a group. Another one evicts the longest idle session of the owner with the most.</summary>
    public const int MaxClientSessions = 1_024;

    /// <summary>Number of outcomes in one saved record.</summary>
    internal const int PageSize = 256;
}
