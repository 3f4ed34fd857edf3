namespace RaftKv.Redis.Protocol;

/// <summary>
/// Limits of one connection. A request over a limit is refused with an error that names the limit, and is never
/// buffered.
/// </summary>
internal sealed record RespLimits
{
    public int MaxKeyBytes { get; init; } = 64 << 10;

    /// <summary>
    /// Longest argument, bytes. Longer arguments up to <see cref="MaxBulkBytes"/> are skipped as they arrive, and the
    /// command is refused.
    /// </summary>
    public int MaxValueBytes { get; init; } = 16 << 20;

    /// <summary>
    /// Longest command, bytes: one value of full size and its other arguments. Longer commands are skipped and refused.
    /// </summary>
    public int MaxCommandBytes { get; init; } = 17 << 20;

    /// <summary>
    /// An announced argument above this length ends the connection, like proto-max-bulk-len of Redis: skipping it would
    /// take too long.
    /// </summary>
    public long MaxBulkBytes { get; init; } = 512L << 20;

    /// <summary>Maximum number of arguments of a command, as in Redis.</summary>
    public int MaxArguments { get; init; } = 1 << 20;

    /// <summary>Longest inline command, and longest line that announces a length, bytes.</summary>
    public int MaxLineBytes { get; init; } = 64 << 10;

    /// <summary>Maximum number of operations in flight. The connection is not read while the limit is reached.</summary>
    public int MaxPendingOperations { get; init; } = 1024;

    /// <summary>
    /// Like <see cref="MaxPendingOperations"/>, for their arguments. An element takes almost as long as a small command, and other clients of
    /// the partition wait behind it.
    /// </summary>
    public int MaxPendingArguments { get; init; } = 8_192;

    /// <summary>Bytes of unsent replies above which the connection flushes before it executes further commands.</summary>
    public int OutputHighWater { get; init; } = 64 << 10;

    /// <summary>
    /// Bytes of commands that are read ahead while the client does not read its replies: about a million short
    /// commands. Many clients send a whole pipeline before they read, and would otherwise block.
    /// </summary>
    public int MaxReadAheadBytes { get; init; } = 64 << 20;

    /// <summary>Bytes of commands in flight. One command is always allowed.</summary>
    public long MaxPendingBytes { get; init; } = 8 << 20;

    /// <summary>
    /// Bytes of results that wait for the client. Above the limit no further command begins, and submitted reads are
    /// deferred.
    /// </summary>
    public long MaxReplyBytes { get; init; } = 16 << 20;

    /// <summary>
    /// Bytes of replies within one EXEC that the node produces itself, like those of COMMAND. Later commands of this
    /// kind are not executed.
    /// </summary>
    public int MaxLocalReplyBytes { get; init; } = 32 << 20;

    /// <summary>Bytes of the keys that one KEYS returns. SCAN lists any number of keys.</summary>
    public int MaxListedBytes { get; init; } = 32 << 20;

    /// <summary>
    /// Maximum number of commands between MULTI and EXEC that the node answers itself, except PUBLISH. They all run in
    /// one step.
    /// </summary>
    public int MaxLocalCommands { get; init; } = 1_000;

    public int MaxWatchedKeys { get; init; } = 16_384;

    public int MaxWatchedBytes { get; init; } = 4 << 20;

    /// <summary>Memory for the different keys that the clients of a tenant wait for at this node, bytes. A short key takes about 1 KiB.</summary>
    public long MaxAwaitedBytes { get; init; } = 64 << 20;

    /// <summary>Bytes that the names of subscribed channels and patterns may take.</summary>
    public int MaxSubscribedBytes { get; init; } = 4 << 20;

    /// <summary>
    /// Bytes of messages that may wait for a subscriber. Above the limit it is disconnected, like
    /// client-output-buffer-limit for pubsub in Redis.
    /// </summary>
    public long MaxMessageBytes { get; init; } = 32 << 20;

    /// <summary>
    /// Time within which a whole command must arrive, plus one second for each <see cref="MinBytesPerSecond"/>
    /// bytes of it.
    /// </summary>
    public TimeSpan CommandTimeout { get; init; } = TimeSpan.FromSeconds(60);

    /// <inheritdoc cref="CommandTimeout"/>
    public int MinBytesPerSecond { get; init; } = 16 << 10;

    /// <summary>Bytes of commands between MULTI and EXEC.</summary>
    public int MaxQueuedBytes { get; init; } = 16 << 20;
}
