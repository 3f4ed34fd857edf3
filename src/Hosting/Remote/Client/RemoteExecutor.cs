using System.Collections.Concurrent;
using System.Text;
using Microsoft.Extensions.Logging;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Transactions;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;
using RaftKv.Engine.State.Sessions;
using RaftKv.Engine.Store;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Remote;

/// <summary>
/// Executes operations in a process without data. Routers and transactions run above it as in a node, so it only has to bring an operation to
/// its group. It has no socket and no thread, so a simulation can run it. See docs/inside/remote.md. Thread-safe.
/// </summary>
internal sealed partial class RemoteExecutor : IOperationExecutor, IDisposable
{
    public const int TicksPerSecond = 40;

    public static readonly Refusal Stopped = new(RefusalKind.Stopping, "this client has stopped");

    private static readonly TimeSpan TickInterval = TimeSpan.FromSeconds(1) / TicksPerSecond;

    private readonly IClock _clock;
    private readonly ClientContext _context;
    private readonly NodeConnections _nodes;
    private readonly NodeTransactions _transactions;
    private readonly Dictionary<uint, GroupSender> _groups = [];

    // The name of each partition's tenant, which a node needs to check a request.
    private readonly ConcurrentDictionary<uint, byte[]> _tenants = new();
    private readonly ConcurrentDictionary<string, byte[]> _names = new(StringComparer.Ordinal);
    private readonly ITimer _timer;
    private volatile bool _isDisposed;
    private volatile int _lowestLevel = OwnedSession.Level, _highestLevel = int.MaxValue;
    private volatile uint _defaultGroup = PartitionRoute.Default.Group;

    public RemoteExecutor(INodeDialler dialler, Func<ClientHello> greet, IClock clock, ClientContext context)
    {
        _clock = clock;
        _context = context;
        _tenants[0] = EncodeName(TenantRecord.Default);
        _nodes = new NodeConnections(dialler, greet, new GroupTimes(clock), context) { OnChanged = OnNodesChanged };
        _transactions = new NodeTransactions(this) { Forward = batch => _ = new RemoteTransaction(this, _transactions!, batch).RunAsync() };
        _timer = context.Clock.CreateTimer(_ => Tick(), null, Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);
        _timer.Change(TimeSpan.Zero, Timeout.InfiniteTimeSpan);
    }

    public long Now => _clock.Now;

    public TimeProvider? CallerClock { get; init; }

    /// <summary>The level that all connected nodes know of. Nodes accept no client below <see cref="OwnedSession.Level"/>.</summary>
    public int FeatureLevel => _lowestLevel;

    public GroupTimes Times => _nodes.Times;

    public PartitionRoute DefaultRoute => new(_defaultGroup, 0);

    public bool IsDisposed => _isDisposed;

    public bool MayHaveLevel(int level) => _highestLevel >= level;

    /// <summary>Returns whether a node is connected, whether the cluster is replaced, and the state of each address.</summary>
    public (bool IsConnected, bool IsReplaced, string Description) Describe()
    {
        using (_nodes.Gate.Enter())
            return (_nodes.IsConnected, _nodes.IsClusterReplaced, _nodes.Describe());
    }

    /// <inheritdoc cref="NodeConnections.HasLeader"/>
    public bool HasLeader()
    {
        using (_nodes.Gate.Enter())
            return _nodes.HasLeader;
    }

    /// <summary>Call it before a router uses the record of a tenant.</summary>
    public void OnRecord(string tenant, TenantRecord record)
    {
        var name = EncodeName(tenant);
        foreach (var partition in record.Partitions)
            _tenants[partition.Number] = name;
    }

    public void Submit(Operation operation)
    {
        if (operation.TryPassToRouter())
            return;
        if (operation.IsTransaction)
        {
            _transactions.Run(operation);
            return;
        }

        operation.Begin();
        if (operation.Route == PartitionRoute.Unknown)
            operation.CompleteAsMoved();
        // That command names the partitions of any tenants. Without an answer, the renewer renews each lock alone.
        else if (CommandEnvelope.Kind(operation.Command.Span) == CommandKind.RenewLocks)
            operation.Complete(OperationStatus.Unavailable, new(RefusalKind.Other, "clients renew each lock alone"));
        else
            Send(operation);
    }

    /// <summary>Sends a call to the node that serves the group of its route.</summary>
    public Task CallAsync(NodeCall call)
    {
        Send(call);
        return call.Ended;
    }

    public bool TryReadLocal(PartitionRoute route, ReadOnlySpan<byte> key, PooledBuffer value, out bool found, out RecordHeader header)
    {
        found = false;
        header = default;
        return false;
    }

    public GroupTime TimeOf(uint group) => Times.Of(group);

    public bool IsLeaderReachable(uint group)
    {
        using (_nodes.Gate.Enter())
            return SenderOf(group).Connection?.RankFor(group).HasLeader ?? false;
    }

    public Refusal DescribeSilence(uint group)
    {
        using (_nodes.Gate.Enter())
            return SenderOf(group).DescribeSilence();
    }

    /// <summary>Ends all requests, and closes the connections.</summary>
    public void Dispose()
    {
        using var scope = _nodes.Gate.Enter();
        _isDisposed = true;
        _timer.Dispose();
        foreach (var group in _groups.Values)
            group.EndAll(Stopped);
        _nodes.CloseAll(Stopped);
    }

    [LoggerMessage(532, LogLevel.Error, "the client had an internal error")]
    private static partial void LogDefect(ILogger logger, Exception defect);

    private void Send(Operation operation)
    {
        if (operation.Command.Length > CommandLimits.CommandCeiling)
        {
            CommandCheck.WriteRefusal(operation.Result, CeilingKind.Command);
            operation.Complete(OperationStatus.Completed, null);
            return;
        }

        var request = RemoteRequest.Rent(operation, operation.Route == PartitionRoute.Catalogue ? [] : _tenants[operation.Route.Partition]);
        using var scope = _nodes.Gate.Enter();
        if (_isDisposed)
            _nodes.Gate.End(request, OperationStatus.Unavailable, Stopped);
        else
            SenderOf(operation.Group).Add(request);
    }

    private byte[] EncodeName(string tenant) => _names.GetOrAdd(tenant, static name => Encoding.UTF8.GetBytes(name));

    private GroupSender SenderOf(uint group) =>
        _groups.TryGetValue(group, out var sender) ? sender : _groups[group] = new GroupSender(group, _nodes, _clock);

    private void OnNodesChanged()
    {
        _defaultGroup = _nodes.FirstDataGroup ?? _defaultGroup;
        _lowestLevel = _nodes.Levels.DefaultIfEmpty(OwnedSession.Level).Min();
        _highestLevel = _nodes.Levels.DefaultIfEmpty(int.MaxValue).Max();
        foreach (var group in _groups.Values)
            group.OnNodesChanged();
    }

    private void Tick()
    {
        try
        {
            _nodes.Tick();
            using var scope = _nodes.Gate.Enter();
            var denial = _nodes.Denial;
            foreach (var group in _groups.Values)
            {
                if (denial is null)
                    group.OnTick();
                else
                    group.EndAll(denial);
            }
        }
#pragma warning disable CA1031 // an exception of a timer would end the process
        catch (Exception defect)
#pragma warning restore CA1031
        {
            LogDefect(_context.Logger, defect);
        }

        using (_nodes.Gate.Enter())
        {
            if (!_isDisposed)
                _timer.Change(TickInterval, Timeout.InfiniteTimeSpan);
        }
    }
}
