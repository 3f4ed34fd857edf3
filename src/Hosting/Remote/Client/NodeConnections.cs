using Microsoft.Extensions.Logging;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Transport;
using RaftKv.Engine.State;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Remote;

/// <summary>Keeps one connection to each address, and chooses the best one for a group. Used under the <see cref="ClientGate"/>.</summary>
/// <remarks>
/// An address can be that of a load balancer. So while all connected nodes are cut off, the client opens trial connections to their addresses.
/// Invariant: only a trial whose node reaches more of the cluster replaces a connection: <c>TrialConnectionTests</c>.
/// </remarks>
/// <param name="dialler">Connects to nodes.</param>
/// <param name="greet">Returns the greeting for a new connection, with the present token.</param>
/// <param name="times">Gets the log times that nodes report.</param>
/// <param name="context">The client's clock, logger and end.</param>
internal sealed partial class NodeConnections(INodeDialler dialler, Func<ClientHello> greet, GroupTimes times, ClientContext context)
{
    public const string Replaced = "another cluster answers at the addresses of this client, whose sessions, routes and locks mean nothing there; "
        + "if the cluster was created again, as in a restore from a backup, restart the application, or create a new client";

    private const int LongestPauseTicks = RemoteExecutor.TicksPerSecond / 2, ResolveTicks = 2 * RemoteExecutor.TicksPerSecond;

    private const int FirstTrialTicks = 2 * RemoteExecutor.TicksPerSecond, TrialTicks = 4 * RemoteExecutor.TicksPerSecond;

    private readonly List<Target> _targets = [];
    private readonly List<NodeConnection> _trials = [];
    private Task _resolving = Task.CompletedTask;
    private long _ticks, _cutOffTicks;
    private ulong? _cluster;

    public ClientGate Gate { get; } = new();

    public GroupTimes Times => times;

    /// <summary>Called after a connection has ended, or a node has reported its groups.</summary>
    public Action OnChanged { get; set; } = static () => { };

    public bool IsConnected => _targets.Exists(static t => t.Connection is { IsReady: true });

    /// <summary>The first data group, according to the node that knows of the most removals; null without a report.</summary>
    public uint? FirstDataGroup => _targets.Max(static t => t.Connection?.FirstDataGroup);

    /// <summary>The feature levels that the connected nodes report.</summary>
    public IEnumerable<int> Levels => _targets.Where(static t => t.Connection is { IsReady: true }).Select(static t => t.Connection!.Level);

    /// <summary>True if a connected node has lately reported a leader of any group.</summary>
    public bool HasLeader => _targets.Exists(static t => t.Connection is { IsReady: true, IsLeaderless: false });

    /// <summary>True if no node is connected, and one of them has dismissed the client because of a limit.</summary>
    public bool IsTurnedAway => !IsConnected && _targets.Exists(static t => t.Problem?.Kind == RefusalKind.Overloaded);

    /// <summary>True if all addresses have failed, and another cluster has taken one of them.</summary>
    public bool IsClusterReplaced => HaveAllFailed && _targets.Exists(static t => t is { Problem.Kind: RefusalKind.OtherCluster, IsWrong: false });

    /// <summary>The reason why a request need not wait for a node: the cluster is replaced, or refuses the token. Otherwise null.</summary>
    public Refusal? Denial => !HaveAllFailed ? null
        : IsClusterReplaced ? new(RefusalKind.OtherCluster, Replaced)
        : _targets.Find(static t => t.Problem!.Kind == RefusalKind.Denied)?.Problem;

    private bool HaveAllFailed => _targets.TrueForAll(static t => t.Problem is not null);

    /// <summary>Returns the state of each address, for a message.</summary>
    public string Describe() => _targets.Count == 0 ? "the name of the nodes has no address yet"
        : string.Join("; ", _targets.Select(t => $"{t.Address}: {(t.Connection is { IsReady: true } ? "connected" : t.Shown ?? "connecting")}"));

    /// <summary>Returns the best connection for a group, and the present one among equals; null if there is none.</summary>
    public NodeConnection? Choose(uint group, NodeConnection? present)
    {
        var best = present is { IsReady: true } ? present : null;
        foreach (var target in _targets)
        {
            if (target.Connection is { IsReady: true } other && (best is null || other.RankFor(group).CompareTo(best.RankFor(group)) > 0))
                best = other;
        }

        return best;
    }

    /// <summary>Checks the connections, and begins those that are due. Takes the gate itself.</summary>
    public void Tick()
    {
        if (_ticks++ % ResolveTicks == 0 && _resolving.IsCompleted)
            _resolving = ResolveAsync();
        List<Target> due;
        List<Target>? cutOff;
        using (Gate.Enter())
        {
            _targets.ForEach(static t => t.Connection?.OnTick());
            due = _targets.FindAll(t => t.RetryAt <= _ticks);
            due.ForEach(static t => t.RetryAt = long.MaxValue);
            _trials.ForEach(static trial => trial.OnTick());
            _trials.RemoveAll(static trial => trial.EndReason is not null);
            _cutOffTicks = _targets.Exists(static t => t.Connection is { ReachesCluster: true }) ? 0 : _cutOffTicks + 1;
            cutOff = _cutOffTicks % TrialTicks == FirstTrialTicks ? _targets.FindAll(static t => t.Connection is { IsReady: true }) : null;
        }

        due.ForEach(target => _ = ConnectAsync(target, isTrial: false));
        cutOff?.ForEach(target => _ = ConnectAsync(target, isTrial: true));
    }

    public void CloseAll(Refusal reason)
    {
        _targets.ForEach(t => t.Connection?.End(reason));
        _trials.ForEach(trial => trial.End(reason));
    }

    /// <summary>Accepts a node of the cluster that answered first. Routes and sessions mean nothing in another cluster.</summary>
    public bool TryWelcome(NodeConnection connection, ulong cluster, CommandLimits limits)
    {
        if ((_cluster ??= cluster) != cluster)
        {
            connection.End(PortRefusal.OtherCluster);
            return false;
        }

        (context.ReportedLimits, context.ReadClusterId) = (limits, () => cluster);
        if (FindTarget(connection) is not { } target)
            return true;
        target.Problem = null;
        target.IsWrong = false;
        target.PauseTicks = 1;
        LogConnected(context.Logger, target.Address);
        return true;
    }

    /// <summary>Called when a node of the client's own cluster has reported its groups.</summary>
    public void OnStatus(NodeConnection connection)
    {
        if (_trials.Remove(connection))
            DecideTrial(connection);
        _targets.ForEach(static t => t.IsWrong |= t.Problem?.Kind == RefusalKind.OtherCluster);
        OnChanged();
    }

    public void OnEnded(NodeConnection connection)
    {
        if (FindTarget(connection) is { } target)
            OnFailed(target, connection.EndReason!);
    }

    [LoggerMessage(530, LogLevel.Information, "the client is connected to the node at {address}")]
    private static partial void LogConnected(ILogger logger, string address);

    [LoggerMessage(531, LogLevel.Warning, "the client has no connection to the node at {address}: {reason}")]
    private static partial void LogDisconnected(ILogger logger, string address, string? reason);

    [LoggerMessage(533, LogLevel.Error, Replaced)]
    private static partial void LogReplaced(ILogger logger);

    /// <summary>Returns null for a trial, and for a connection that a trial has replaced.</summary>
    private Target? FindTarget(NodeConnection connection) => _targets.Find(t => t.Connection == connection);

    private void DecideTrial(NodeConnection trial)
    {
        var reason = new Refusal(RefusalKind.NoLeader, "it is cut off from the cluster");
        var unused = trial;
        if (_targets.Find(t => t.Address == trial.Address) is { Connection: { IsReady: true } former } target && trial.ReachesMoreThan(former))
        {
            target.Connection = trial;
            unused = former;
            LogDisconnected(context.Logger, target.Address, reason.Reason);
            LogConnected(context.Logger, target.Address);
        }

        unused.End(reason);
    }

    private void OnFailed(Target target, Refusal reason)
    {
        var isNew = target.Problem != reason;
        var wasReplaced = IsClusterReplaced;
        target.Connection = null;
        target.Problem = reason;
        target.RetryAt = _ticks + target.PauseTicks;
        target.PauseTicks = Math.Min(2 * target.PauseTicks, LongestPauseTicks);
        if (isNew && !context.Stopping.IsCancellationRequested)
            LogDisconnected(context.Logger, target.Address, target.Shown);
        if (IsClusterReplaced && !wasReplaced && !context.Stopping.IsCancellationRequested)
            LogReplaced(context.Logger);
        OnChanged();
    }

    private async Task ResolveAsync()
    {
        var addresses = await dialler.ResolveAsync(context.Stopping).ConfigureAwait(false);
        using (Gate.Enter())
        {
            // A connection outlasts its address, which a name server may leave out while the node is not ready.
            _targets.RemoveAll(t => addresses.Count > 0 && t.RetryAt != long.MaxValue && !addresses.Contains(t.Address));
            _targets.AddRange(addresses.Except(_targets.ConvertAll(static t => t.Address)).Select(static address => new Target(address)));
        }
    }

    private async Task ConnectAsync(Target target, bool isTrial)
    {
        try
        {
            var hello = greet();
            var channel = await dialler.ConnectAsync(target.Address, context.Stopping).ConfigureAwait(false);
            using (Gate.Enter())
            {
                var connection = new NodeConnection(this, channel, target.Address);
                if (isTrial)
                    _trials.Add(connection);
                else
                    target.Connection = connection;
                channel.Start(connection);
                (hello with { Cluster = _cluster }).SendTo(channel);
                if (context.Stopping.IsCancellationRequested)
                    connection.End(RemoteExecutor.Stopped);
            }
        }
#pragma warning disable CA1031 // the next attempt follows
        catch (Exception e)
#pragma warning restore CA1031
        {
            if (isTrial)
                return;
            using (Gate.Enter())
                OnFailed(target, new(RefusalKind.NoLeader, e.Message.TrimEnd('.')));
        }
    }

    private sealed class Target(string address)
    {
        public string Address => address;

        public NodeConnection? Connection { get; set; }

        /// <summary>The latest failure; null before the first one, and while connected.</summary>
        public Refusal? Problem { get; set; }

        /// <summary>True if another cluster has answered here while the client's own one ran, so it is no successor.</summary>
        public bool IsWrong { get; set; }

        public string? Shown => Problem?.Reason.TrimEnd('.');

        /// <summary>Tick of the next attempt; <see cref="long.MaxValue"/> during an attempt or a connection.</summary>
        public long RetryAt { get; set; }

        public int PauseTicks { get; set; } = 1;
    }
}
