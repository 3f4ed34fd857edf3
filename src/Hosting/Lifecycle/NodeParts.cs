using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Groups.Clock;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine;
using RaftKv.Engine.Budgets;
using RaftKv.Engine.Io;
using RaftKv.Engine.State;
using RaftKv.Hosting.Audit;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Cluster;
using RaftKv.Hosting.Commands;
using RaftKv.Hosting.Locks;
using RaftKv.Hosting.Metrics;
using RaftKv.Hosting.Node;
using RaftKv.Hosting.Ports;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Tenants;
using RaftKv.Hosting.Transactions;

namespace RaftKv.Hosting;

/// <summary>
/// Creates and connects the parts of a node that exist before its start, so that an application can hold them at any time. Their requests wait
/// until the node runs. <see cref="RunningNode"/> has the other parts. Thread-safe.
/// </summary>
internal sealed class NodeParts
{
    private readonly StartingExecutor _starting = new();
    private readonly TaskCompletionSource _restored = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly NodeLink _link = new();

    public NodeParts(RaftKvOptions options, TimeProvider time, IFileSystem files, CancellationToken stopping)
    {
        // The caller can change its options, or use them for another node.
        Options = options.Copy();
        Files = files;
        Memory = ProcessMemory.For(Options);
        Clock = time as ClientClock ?? new ClientClock(time);
        var limits = new CommandLimits { MaxKeyBytes = Options.MaxKeyBytes, MaxValueBytes = Options.MaxValueBytes };
        Renewer = new LockRenewer(_starting);
        Commands = new AnnouncedCommands(Options.Commands, _link.Level);
        Metrics = new NodeMetrics(Options.NodeName);
        var requests = new RequestMemory(Memory.CreateBudget(Options, shards: 1));
        // A write before the initial restore would prevent it.
        Routers = new TenantRouters(_starting, ClientClock.Default, Options.RestoreFrom is null ? null : "the cluster was restored", requests)
        {
            OnRecord = Limiters.OnRecord,
        };
        var context = new ClientContext(Clock)
        {
            InstanceName = Name,
            Metrics = Metrics.Requests,
            Commands = Commands,
            Level = _link.Level,
            ReadClusterId = () => _link.Node.Own.Current.Cluster,
            Stopping = stopping,
        };
        context.Share(() => Renewer);
        DefaultClient = new TenantClient(_starting, DefaultKeys, limits, Options.RequestTimeout, Limiters.Acquire(TenantRecord.Default), context);
        Catalogue = new Catalogue(_starting, Options.RequestTimeout);
        Audit = new AuditTrail(Catalogue, Options.NodeName, stopping);
        NodeQueues.Of(context).Audit = Audit;
        var clients = new TenantClients(Catalogue, limits, Limiters)
        {
            Context = context,
            Restored = Options.RestoreFrom is null ? Task.CompletedTask : _restored.Task,
            Routers = Routers,
        };
        Tenants = new TenantParts(Catalogue, clients, _link.FindRing, Audit);
        Tenants.Partitions.ShouldSpread = !Options.ManualPlacement;
        Members = new MemberDirectory(Catalogue, _link, Options, Audit, context);
        Members.Connect(Tenants.Tokens, Options, Catalogue.Clock);
        Groups = new GroupCatalogue(Catalogue, _link, Members, Tenants, Options.ReplicationFactor, Audit);
        Transactions = new TransactionDirectory(_starting, Groups, Catalogue, Options.RequestTimeout);
        Backups = new NodeBackups(_link, () => Executor, Tenants, Audit, Options, files, stopping);
        Skipper = new EntrySkipper(_link, () => Executor, Audit, Options);
    }

    public string Name => Options.NodeName;

    public ClientClock Clock { get; }

    public IFileSystem Files { get; }

    public ProcessMemory Memory { get; }

    public NodeBackups Backups { get; }

    public EntrySkipper Skipper { get; }

    public RaftKvOptions Options { get; }

    /// <summary>Sends the requests of the default tenant.</summary>
    public TenantClient DefaultClient { get; }

    public Catalogue Catalogue { get; }

    public TenantParts Tenants { get; }

    public MemberDirectory Members { get; }

    public GroupCatalogue Groups { get; }

    public TransactionDirectory Transactions { get; }

    /// <summary>Group that holds the keys of the default tenant.</summary>
    public uint DefaultGroup => Executor.DefaultRoute.Group;

    /// <summary>Routes to the keys of the default tenant.</summary>
    public IKeyRouter DefaultKeys => Routers.Default;

    public TenantRouters Routers { get; }

    /// <summary>Quotas of the tenants' operations and connections on this node.</summary>
    public TenantLimiters Limiters { get; } = new(MonotonicClock.Current);

    /// <summary>The limit of wrong tokens, which all ports share.</summary>
    public LoginLimiter Logins { get; } = new(Ambient.Time);

    /// <summary>Instruments of the node.</summary>
    public NodeMetrics Metrics { get; }

    /// <summary>Renews the locks of this node's callers.</summary>
    public LockRenewer Renewer { get; }

    /// <summary>Custom commands of the cluster's members.</summary>
    public AnnouncedCommands Commands { get; }

    /// <summary>Replicated log of administrative actions.</summary>
    public AuditTrail Audit { get; }

    /// <summary>The Redis port that an application has opened.</summary>
    public PortSlot Port { get; } = new();

    /// <summary>The ports that serve the network without access tokens.</summary>
    public OpenPorts OpenPorts { get; } = new();

    /// <summary>Executes encoded commands. Before the start, it keeps them until the node has started.</summary>
    public IOperationExecutor Executor => _link.FindNode() is { } open && !_starting.IsDisposed ? open.Runtime : _starting;

    public OpenCalls OpenCalls => _starting.OpenCalls;

    public void BeginStart() => _starting.HasStartBegun = true;

    /// <summary>Gives the parts access to the open node. Requests that wait go on waiting.</summary>
    public void Connect(OpenNode open)
    {
        open.Runtime.OpenCalls = OpenCalls;
        _link.Connect(open);
    }

    /// <summary>Lets requests through to the open node, except those that wait for the initial restore.</summary>
    public void AdmitRequests() => _starting.ForwardTo(_link.Node.Runtime);

    /// <summary>Lets all requests through. Call it as the last step of the start.</summary>
    public void CompleteStart()
    {
        var runtime = _link.Node.Runtime;
        if (Options.RestoreFrom is not null)
        {
            Routers.Release();
            _restored.SetResult();
        }

        DefaultClient.SetExecutor(runtime);
    }

    /// <summary>Ends the requests that wait for the start, and refuses later ones.</summary>
    public void FailStart(string reason) => EndWaiting(new(RefusalKind.Fault, $"the node could not start: {reason}"));

    /// <summary>Ends the requests that wait for the start or for the initial restore.</summary>
    public void MarkStopped() => EndWaiting(new(RefusalKind.Stopping, "this node has stopped"));

    /// <summary>Call it after the stop: requests during the stop get an answer that allows to repeat them at another node.</summary>
    public void MarkDisposed()
    {
        _starting.MarkDisposed();
        DefaultClient.SetExecutor(_starting);
        _link.Level.Signal();
    }

    private void EndWaiting(Refusal reason)
    {
        _starting.Fail(reason);
        Routers.Fail(reason);
    }
}
