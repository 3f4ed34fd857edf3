using RaftKv.Engine.Io;
using RaftKv.Redis.Connections;

namespace RaftKv.Redis.Listeners;

/// <summary>
/// Divides the file descriptors of the process. Client connections cannot use the descriptors that log, store and peers
/// need (DescriptorBudgetTests, ServerHostTests).
/// </summary>
/// <param name="Limit">Maximum number of open descriptors (RLIMIT_NOFILE).</param>
internal sealed record DescriptorBudget(long Limit, int Nodes)
{
    private const int DefaultMaxHttpConnections = 512;

    /// <summary>
    /// Descriptors of the runtime, which keeps about 130 assemblies open and cannot load another one without a free
    /// descriptor; and connections that are being refused.
    /// </summary>
    private const int RuntimeDescriptors = 224;

    /// <summary>
    /// Log segments (one for each 64 MiB of retained and not yet checkpointed log), files of the stores, connections of
    /// peers, and unidentified connections at the peers' port
    /// (<see cref="Consensus.Transport.TransportOptions.MaxPendingHandshakes"/>).
    /// </summary>
    private const int NodeDescriptors = 96;

    /// <summary>With fewer descriptors a node fails during its start or soon after, with an error of the runtime.</summary>
    public const int Minimum = RuntimeDescriptors + 32;

    public static DescriptorBudget OfProcess(int nodes = 1) => new(ProcessLimits.MaxOpenFiles ?? int.MaxValue, nodes);

    /// <summary>Descriptors that client connections cannot use.</summary>
    public long Reserve => RuntimeDescriptors + (NodeDescriptors * Nodes);

    /// <summary>True if the operator should raise the limit.</summary>
    public bool IsTight => Limit < Reserve + 128;

    public int MaxHttpConnections => (int)Math.Clamp((Limit - Reserve) / 8, 4, DefaultMaxHttpConnections);

    public int MaxClients => (int)Math.Clamp(Limit - Reserve - MaxHttpConnections, 8, RespServer.DefaultMaxClients);

    /// <summary>Limit of Redis clients in an application, which needs most descriptors itself.</summary>
    public int MaxEmbeddedClients => (int)Math.Clamp((Limit - Reserve) / 4, 8, int.MaxValue);
}
