using System.Runtime.CompilerServices;
using System.Text.Json;
using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Consensus.Tenants;

/// <summary>Reads a tenant's record from the catalogue for its router, once for all waiting callers. Under the router's lock.</summary>
/// <remarks>
/// Invariant: the routes never go back to an earlier record (TenantRouterTests), unless the catalogue itself has (GrowingTokenTests).
/// Invariant: a caller is told that the tenant does not exist only by a read that began after its call (TenantRouterTests).
/// </remarks>
#pragma warning disable CA1001 // a source without a timer holds nothing to release
internal sealed class RecordLookup(TenantRouter router, RouterWork work, PartitionQueues queues, TenantRouters node)
#pragma warning restore CA1001
{
    private readonly List<PendingRefresh> _refreshes = [];

    // The refresh of all callers of FindId since the last read began, and its result.
    private (PendingRefresh Refresh, StrongBox<uint> Id)? _shared;

    // Revision of the latest record. It stays when the tenant is dropped.
    private ulong _revision;
    private bool _isReading;

    // Whose data the tenant has by the latest record, and the signal of the next change. A node of version 0.6 changes only the origin.
    private (string? Origin, int Takeovers) _owner;
    private volatile CancellationTokenSource _takenOver = new();

    // The reason for timeouts while the node creates the tenant; otherwise null.
    private volatile string? _creation;

    /// <summary>True if the record may be outdated. The router then reads the record, even if no caller waits.</summary>
    public bool IsInDoubt { get; set; }

    /// <inheritdoc cref="TenantRouter.TakenOver"/>
    public CancellationToken TakenOver => _takenOver.Token;

    public bool HasRefreshes => _refreshes.Count > 0;

    /// <summary>The reason for a caller whose deadline has passed.</summary>
    public Refusal TimeoutReason =>
        node.Awaited is { } awaited ? new(RefusalKind.NoLeader, $"the deadline of the request passed before {awaited}")
        : _creation is { } creation ? new(RefusalKind.Maintenance, creation)
        : DescribeFailure(work.Executor.DescribeSilence(NodeConfiguration.MetaGroup));

    public void AddRefresh(long ticket, long deadline, Action<Refusal?> refreshed) =>
        _refreshes.Add(new PendingRefresh(ticket, deadline, refreshed));

    /// <summary>Returns the place at which the next read leaves the tenant's id. Its callers share it, so their number takes no memory.</summary>
    public StrongBox<uint> FindId(long ticket, long deadline)
    {
        if (_shared is { } shared)
        {
            shared.Refresh.Deadline = Math.Max(shared.Refresh.Deadline, deadline);
            return shared.Id;
        }

        var id = new StrongBox<uint>();
        AddRefresh(ticket, deadline, failure => Volatile.Write(ref id.Value, failure is null ? queues.Table.TenantId : 0));
        _shared = (_refreshes[^1], id);
        return id;
    }

    /// <summary>Uses a record, unless a later one is known.</summary>
    public void Offer(TenantRecord record, ulong revision)
    {
        if (revision <= _revision || node.Awaited is not null)
            return;
        _revision = revision;
        if ((record.Origin, record.Takeovers) != _owner)
        {
            work.Add(_takenOver.Cancel);
            (_owner, _takenOver) = ((record.Origin, record.Takeovers), new());
        }

        node.OnRecord?.Invoke(router.Name, record);
        queues.SetRecord(record);
        node.SetKnown(router, true);
    }

    /// <summary>Uses the record that a read has found. Returns a sentence if it is not readable.</summary>
    public string? Offer(RouterRead read)
    {
        var result = new CommandResult(read.Result.Span);
        try
        {
            if (result.Revision > _revision)
                Offer(TenantRecord.Read(result.Value), result.Revision);
            return null;
        }
        catch (JsonException e)
        {
            return $"the record of tenant {router.Label} cannot be read: {e.Message}";
        }
    }

    public void Expire()
    {
        var now = work.Executor.Now;
        EndRefreshes(r => r.Deadline <= now, TimeoutReason);
    }

    /// <summary>Begins a read if one is needed.</summary>
    public void Advance()
    {
        if (node.Awaited is not null)
        {
            if (node.Refusal is { } refusal)
                Fail(long.MaxValue, refusal);
            return;
        }

        // Its route needs no read of the catalogue.
        if (router.IsDefault)
        {
            if (work.Executor.DefaultRoute is var route && route != queues.Table.RouteOfPartition(0))
                queues.SetRecord(TenantRecord.CreateDefault().At(route));
            EndRefreshes(static _ => true, null);
        }
        else if (!_isReading && (IsAwaited || IsInDoubt))
        {
            Read();
        }
    }

    private bool IsAwaited => HasRefreshes || queues.Unrouted is not null;

    private void Read()
    {
        var now = work.Executor.Now;
        var lastTicket = router.LastTicket;
        var (revision, isDoubted) = (_revision, IsInDoubt || queues.Table.Map is null);
        var needed = _refreshes.Select(r => r.Deadline).Append(queues.Unrouted?.LastDeadline ?? now).Max();
        var read = new RouterRead(ended => work.Change(() => OnRead(ended, lastTicket, revision, isDoubted)))
        {
            Kind = OperationKind.Read,
            Route = PartitionRoute.Catalogue,
            Deadline = RouterRead.DeadlineFor(now, needed),
        };
        GetCommand.Encode(read.Command, TenantRecord.KeyOf(router.Name));
        _isReading = true;
        IsInDoubt = false;
        _shared = null;
        work.Add(() => read.Dispatch(work.Executor));
    }

    /// <summary>The arguments are the ticket of the last caller, the revision of the record, and the doubt about it when the read began.</summary>
    private void OnRead(RouterRead read, long lastTicket, ulong revision, bool isDoubted)
    {
        _isReading = false;
        // A client can outlive a cluster whose directories are put back. The catalogue then counts its revisions a second time.
        if (read.Answer == ResultStatus.Ok && revision == _revision && (isDoubted || new CommandResult(read.Result.Span).Revision < revision))
            _revision = 0;
        switch (read.Answer)
        {
            case ResultStatus.Ok when Offer(read) is { } problem:
                Fail(lastTicket, new(RefusalKind.NoTenant, problem));
                break;
            case ResultStatus.Ok:
                EndRefreshes(r => r.Ticket <= lastTicket, null);
                break;
            case ResultStatus.NotFound:
                // A record that has arrived meanwhile may be later than the answer.
                if (revision == _revision)
                    OnMissing(lastTicket);
                break;
            // The meta group has no leader, or a slow one. Callers with time left keep waiting.
            case null when work.Executor.Now >= read.Deadline:
                break;
            case null when read.IsRefusedAs(RefusalKind.Denied):
                Fail(lastTicket, read.Refusal!);
                break;
            default:
                Fail(lastTicket, new(read.Refusal?.Kind ?? RefusalKind.Other,
                    $"tenant {router.Label} could not be looked up: {read.Reason ?? read.Answer.ToString()}"));
                break;
        }
    }

    private void OnMissing(long lastTicket)
    {
        if (queues.Table.Map is not null)
        {
            queues.SetRecord(null);
            node.SetKnown(router, false);
        }

        if (!IsAwaited)
            return;
        _isReading = true;
        _creation = $"the deadline of the request passed before tenant {router.Label} existed";
        work.Add(() => _ = HandleMissingAsync(lastTicket));
    }

    /// <summary>Lets the node create the tenant, or ends the callers. They wait meanwhile.</summary>
    private async Task HandleMissingAsync(long lastTicket)
    {
        Refusal? failure;
        try
        {
            failure = await node.OnMissing(router.Name, reason => _creation = reason).ConfigureAwait(false);
        }
#pragma warning disable CA1031 // the router would never read its record again
        catch (Exception e)
#pragma warning restore CA1031
        {
            failure = new(RefusalKind.Fault, $"tenant {router.Label} could not be looked up: {e.Message.TrimEnd('.')}");
        }

        work.Change(() =>
        {
            _isReading = false;
            _creation = null;
            if (failure is not null)
                Fail(lastTicket, failure);
        });
    }

    private Refusal DescribeFailure(Refusal cause) => cause with { Reason = $"tenant {router.Label} could not be looked up: {cause}" };

    private void Fail(long lastTicket, Refusal reason)
    {
        queues.Unrouted?.Take(w => w.Operation.Ticket <= lastTicket).ForEach(w => work.Refuse(w.Operation, reason));
        EndRefreshes(r => r.Ticket <= lastTicket, reason);
    }

    private void EndRefreshes(Predicate<PendingRefresh> match, Refusal? failure)
    {
        foreach (var refresh in _refreshes.FindAll(match))
            work.Add(() => refresh.Refreshed(failure));
        _refreshes.RemoveAll(match);
        if (_shared is { } shared && match(shared.Refresh))
            _shared = null;
    }

    private sealed record PendingRefresh(long Ticket, long Deadline, Action<Refusal?> Refreshed)
    {
        public long Deadline { get; set; } = Deadline;
    }
}
