using RaftKv.Engine;
using RaftKv.Engine.Io;
using RaftKv.Hosting.Ports;
using RaftKv.Redis.Connections;

namespace RaftKv.Redis.Listeners;

/// <summary>
/// Divides the file descriptors of the process. Client connections cannot use the descriptors that log, store and peers
/// need (DescriptorBudgetTests, ServerHostTests).
/// </summary>
/// <param name="Limit">Maximum number of open descriptors (RLIMIT_NOFILE).</param>
internal sealed record DescriptorBudget(long Limit, int Nodes)
{
    private const int FewHttpConnections = 512, MinClients = 8;

    /// <summary>Spare connections of a port if no descriptors are left. They are part of <see cref="RuntimeDescriptors"/>.</summary>
    private const int MinSpare = 8;

    /// <summary>Memory of the process for each HTTP connection.</summary>
    private const int ConnectionBytes = 4 << 20;

    /// <summary>Memory of the process for each open request, which takes about half of it.</summary>
    private const int RequestBytes = 64 << 10;

    /// <summary>
    /// Descriptors of the runtime, which keeps about 130 assemblies open and cannot load another one without a free
    /// descriptor; and the least spare connections of the ports.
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

    public static DescriptorBudget OfProcess(int nodes = 1) =>
        new(ProcessLimits.MaxOpenFiles ?? int.MaxValue, nodes) { MemoryBytes = HeapLimit.Original / nodes };

    /// <summary>Descriptors that client connections cannot use.</summary>
    public long Reserve => RuntimeDescriptors + (NodeDescriptors * Nodes);

    /// <summary>True if the operator should raise the limit.</summary>
    public bool IsTight => Limit < Reserve + 128;

    /// <summary>The operator's limit for HTTP; 0 to follow the machine.</summary>
    public int HttpConnections { get; init; }

    /// <summary>Memory of the process, bytes.</summary>
    public long MemoryBytes { get; init; }

    /// <summary>True if the descriptors cut <see cref="HttpConnections"/>, or the setting lowers the limit of the Redis port.</summary>
    public bool IsTightForSetting => MaxHttpConnections < HttpConnections || MaxClients < DefaultClients;

    /// <summary>Limit of the server's HTTP port. The setting takes no spare connections, and at most half of the Redis port's.</summary>
    public int MaxHttpConnections => HttpConnections == 0 ? DefaultHttpConnections
        : (int)Math.Min(HttpConnections, Math.Max(FreeBesideSpare - Math.Max(DefaultClients / 2, MinClients), DefaultHttpConnections));

    public int MaxClients => ClientsOf(FreeBesideSpare - MaxHttpConnections);

    /// <summary>Connections of each of the two ports beyond its limit: see <see cref="ClientAdmission"/>.</summary>
    public int SpareConnections => SpareOf((Free - MaxClients - MaxHttpConnections) / 2);

    /// <summary>Limit of the open requests at an application's web server. By default only the end of descriptors or memory limits them.</summary>
    public int MaxMappedRequests => HttpConnections > 0 ? HttpConnections
        : (int)Math.Clamp(Math.Min(Free - ClientAdmission.DefaultSpare, MemoryBytes / RequestBytes), FewHttpConnections, int.MaxValue);

    /// <summary>Limit of Redis clients in an application, which needs most descriptors itself.</summary>
    public int MaxEmbeddedClients => (int)Math.Clamp(Free / 4, MinClients, int.MaxValue);

    private long Free => Limit - Reserve;

    private long FreeBesideSpare => Free - (DefaultSpare > MinSpare ? 2 * DefaultSpare : 0);

    /// <summary>Half of the descriptors that the Redis port leaves, if memory allows.</summary>
    private int DefaultHttpConnections => (int)Math.Clamp(
        Math.Min((Free - RespServer.DefaultMaxClients) / 2, MemoryBytes / ConnectionBytes), LeastHttpConnections, RespServer.DefaultMaxClients);

    private int DefaultClients => ClientsOf(Free - DefaultHttpConnections);

    private int DefaultSpare => SpareOf((Free - DefaultClients - DefaultHttpConnections) / 2);

    private int LeastHttpConnections => (int)Math.Clamp(Free / 8, 4, FewHttpConnections);

    /// <summary>Returns the spare connections of a Redis port in an application.</summary>
    public int SpareBesideEmbedded(int maxClients) => SpareOf((long)MaxEmbeddedClients - maxClients);

    private static int ClientsOf(long left) => (int)Math.Clamp(left, MinClients, RespServer.DefaultMaxClients);

    private static int SpareOf(long left) => (int)Math.Clamp(left, MinSpare, ClientAdmission.DefaultSpare);
}
