using System.Collections.Concurrent;
using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Consensus.Groups.Status;
using RaftKv.Consensus.Tenants;
using RaftKv.Consensus.Transport;
using RaftKv.Engine.Budgets;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Sessions;
using RaftKv.Hosting.Audit;
using RaftKv.Hosting.Ports;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Hosting.Remote;

/// <summary>
/// Serves clients without data, over any kind of channel. It holds their connections and tells them which groups this node leads. It has no
/// socket and no thread, so a simulation can run it. See docs/inside/remote.md. Thread-safe.
/// </summary>
internal sealed class ClientPort : IDisposable
{
    public const int TicksPerSecond = 20;

    private const int TicksPerStatus = 5;

    private static readonly TimeSpan TickInterval = TimeSpan.FromSeconds(1) / TicksPerSecond;

    private readonly Lock _gate = new();
    private readonly List<PortConnection> _connections = [];
    private readonly ConcurrentDictionary<uint, PortOwner> _owners = new();
    private readonly ITimer _timer;
    private List<GroupReport> _reported = [];
    private long _ticks;
    private bool _isClosed;

    public ClientPort(NodeRuntime runtime, TenantParts tenants, AuditTrail? audit = null)
    {
        Runtime = runtime;
        Tenants = tenants;
        Audit = audit;
        Directory = new DirectoryCalls(new LocalTenantOperations(tenants), audit);
        Admission = new(".NET", 1_000, ClientAdmission.DefaultSpare, NullLogger.Instance, Clock);
        _timer = Clock.CreateTimer(_ => Tick(), null, Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);
    }

    public NodeRuntime Runtime { get; }

    /// <summary>The feature level that reads may use. A node knows it after a restart without a leader.</summary>
    public int QueryLevel => Math.Max(Runtime.FeatureLevel, Runtime.Versions.ClusterLevel);

    public TenantParts Tenants { get; }

    public DirectoryCalls Directory { get; }

    public AuditTrail? Audit { get; }

    public RequestMetrics? Metrics => Tenants.Clients.Context?.Metrics;

    /// <summary>Returns the identity of this node, which changes when the cluster is founded.</summary>
    public required Func<NodeIdentity> Identity { get; init; }

    public required TenantLimiters Limiters { get; init; }

    public required AdministratorToken Tokens { get; init; }

    public required TokenUses TokenUses { get; init; }

    public required LoginLimiter Logins { get; init; }

    public required PortLog Log { get; init; }

    public CommandLimits Limits { get; init; } = CommandLimits.Default;

    public ClientAdmission Admission { get; init; }

    public ClientClock Clock => Tenants.Catalogue.Clock;

    public RequestMemory Memory => Tenants.Clients.Routers.Memory;

    /// <summary>Number of connections with a valid token.</summary>
    public long Clients => Admission.Entered;

    /// <summary>Takes over a new connection, with its place if it has one already.</summary>
    public PortConnection Accept(IFrameChannel channel, string address, ClientAdmission.Place? place = null)
    {
        var connection = new PortConnection(this, channel, address, place ?? Admission.Accept(channel.Close));
        place?.Close = connection.Close;
        lock (_gate)
        {
            _connections.Add(connection);
            channel.Start(connection);
            if (_isClosed)
                connection.Close();
            else if (_connections.Count == 1)
                _timer.Change(TickInterval, Timeout.InfiniteTimeSpan);
        }

        return connection;
    }

    public void Remove(PortConnection connection)
    {
        lock (_gate)
            _connections.Remove(connection);
    }

    public PortOwner OwnerOf(uint id) => _owners.GetOrAdd(id, static (owner, runtime) => new PortOwner(owner, runtime), Runtime);

    /// <summary>Returns the payload of a <see cref="ClientFrame.Status"/>.</summary>
    public byte[] EncodeStatus()
    {
        using var payload = new PooledBuffer();
        foreach (var report in ListGroups())
            (report.Group == GroupReport.LevelMark ? report : report with { Time = Runtime.TimeOf(report.Group) }).WriteTo(payload);
        return payload.Span.ToArray();
    }

    /// <summary>Closes all connections. Their clients continue at other nodes.</summary>
    public void Dispose()
    {
        lock (_gate)
        {
            _isClosed = true;
            _timer.Dispose();
            _connections.ForEach(static connection => connection.Close());
        }
    }

    private List<GroupReport> ListGroups()
    {
        var own = Identity().Number;
        List<GroupReport> groups = [.. Runtime.Views.Select(view => new GroupReport(view.Group, ReachOf(view), view.Term, default))];
        if (QueryLevel > OwnedSession.Level)
            groups.Add(new GroupReport(GroupReport.LevelMark, GroupReach.NoLeader, (ulong)QueryLevel, default));
        return groups;

        GroupReach ReachOf(GroupView view) =>
            !view.IsHealthy ? GroupReach.NoLeader : view.Leader == own ? GroupReach.Leads : GroupReach.ReachesLeader;
    }

    private void Tick()
    {
        List<PortConnection> connections;
        lock (_gate)
            connections = [.. _connections];
        try
        {
            var groups = ListGroups();
            var status = ++_ticks % TicksPerStatus == 0 || !groups.SequenceEqual(_reported) ? EncodeStatus() : null;
            _reported = groups;
            connections.ForEach(connection => connection.OnTick(status));
            if (_ticks % TicksPerSecond == 0)
                TokenUses.BeginCheck(CancellationToken.None);
        }
#pragma warning disable CA1031 // an exception of a timer would end the process
        catch (Exception defect)
#pragma warning restore CA1031
        {
            Log.OnDefect(defect);
        }

        lock (_gate)
        {
            if (!_isClosed && _connections.Count > 0)
                _timer.Change(TickInterval, Timeout.InfiniteTimeSpan);
        }
    }
}
