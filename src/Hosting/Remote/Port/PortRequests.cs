using System.Text;
using System.Text.Json;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Consensus.Transport;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Sessions;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Hosting.Remote;

/// <summary>Decides what each request of an authenticated connection concerns, and whether its token allows that. Thread-safe.</summary>
/// <remarks>Invariant: a tenant's token reaches only that tenant's partitions, record and sessions (<c>ClientPortTests</c>).</remarks>
internal sealed class PortRequests(PortConnection connection, TokenGrant grant) : IDisposable
{
    private const int MaxCalls = 16;

    /// <summary>Higher numbers would reach into the bits of a <see cref="CommandLink"/>.</summary>
    private const ulong MaxSequence = 1UL << 44;

    private readonly Lock _gate = new();
    private readonly Dictionary<string, PortTenant> _tenants = new(StringComparer.Ordinal);
    private readonly Dictionary<ulong, (long Deadline, Action<bool> Confirmed)> _announced = [];
#pragma warning disable CA2213 // it has no timer, and calls under way still use its token
    private readonly CancellationTokenSource _ended = new();
#pragma warning restore CA2213
    private int _calls;

    public PortConnection Connection => connection;

    public TokenGrant Grant => grant;

    /// <summary>The owner of the client's sessions.</summary>
    public PortOwner Owner { get; } = connection.Port.OwnerOf(grant.IsAdministrator ? OwnedSession.Administrator : grant.TenantId);

    private ClientPort Port => connection.Port;

    public PortTenant Open(ReadOnlySpan<char> name)
    {
        lock (_gate)
        {
            if (_tenants.GetAlternateLookup<ReadOnlySpan<char>>().TryGetValue(name, out var tenant))
                return tenant;
            if (_ended.IsCancellationRequested)
                throw new IOException("the connection has ended");
            var text = name.ToString();
            return _tenants[text] = RaftKvOptions.IsName(text) ? new PortTenant(this, text) : throw new InvalidDataException("it names no tenant");
        }
    }

    public void OnRequest(in RequestFrame request)
    {
        if (!connection.IsTokenConfirmed)
        {
            Answer(request.Id, OperationStatus.Deferred, new(RefusalKind.NoLeader, TokenConfirmations.Missing));
            return;
        }

        if (request.Type == RequestType.Directory)
        {
            OnCall(request);
            return;
        }

        Span<char> name = stackalloc char[RequestFrame.MaxTenantBytes];
        name = name[..Encoding.Latin1.GetChars(request.Tenant, name)];
        var kind = CommandEnvelope.Kind(request.Command);
        var isQuestion = kind == CommandKind.ResolveOutcome;
        var hasTenant = !isQuestion && kind != CommandKind.WatchGroup
            && (request.Type == RequestType.Transaction || request.Group != NodeConfiguration.MetaGroup);
        if (hasTenant && !grant.IsAdministrator && !name.SequenceEqual(grant.Tenant))
        {
            Answer(request.Id, OperationStatus.Unavailable, DescribeOtherTenant());
            return;
        }

        var tenant = hasTenant ? Open(name) : isQuestion && !grant.IsAdministrator ? Open(grant.Tenant) : null;
        // A client expects the review's refusal for a withdrawal, and sends a release then.
        var level = kind == CommandKind.WithdrawClaim ? OwnedSession.Level
            : Math.Clamp((int)CommandEnvelope.Level(request.Command), OwnedSession.Level, FeatureLevel.Current);
        if (request.Type != RequestType.Write && !Owner.HasRoomForRead)
            Answer(request.Id, OperationStatus.Deferred, PortOwner.TooFast);
        else if (level > OwnedSession.Level && Port.QueryLevel < level)
            Answer(request.Id, OperationStatus.Unavailable,
                new(RefusalKind.Maintenance, $"the request needs feature level {level}, which the cluster does not have: upgrade all nodes"));
        else if (request.Type is RequestType.Write or RequestType.Transaction && Port.Runtime.FeatureLevel < level)
            Answer(request.Id, OperationStatus.Deferred,
                new(RefusalKind.Maintenance, $"the node does not know yet that all members have feature level {level}"));
        else if (PortOperation.TryRent(this, request, tenant?.Limiter.Name ?? grant.Tenant ?? "") is not { } operation)
            Answer(request.Id, OperationStatus.Unavailable, Operation.NoMemory);
        else if (operation.Type == RequestType.Write && grant.Role == TokenRole.ReadOnly)
            operation.Refuse(CommandReview.ReadOnlyToken);
        else if (isQuestion)
            OnQuestion(operation, tenant);
        else if (!TryRewriteEnvelope(operation))
            RefuseSession(operation);
        else if (tenant is not null)
            tenant.Submit(operation);
        else if (!CommandReview.MayRunWithoutTenant(operation, grant))
            operation.Refuse(grant.IsAdministrator ? CommandReview.NotForClients : DescribeOtherTenant());
        else if (Owner.TryAdmitSharedWork(1))
            operation.Run();
        else
            operation.Defer(PortOwner.TooFast);
    }

    /// <summary>Keeps the callback until the client confirms the votes of a transaction. False if the connection has ended.</summary>
    public bool TryAwaitProceed(ulong id, long deadline, Action<bool> confirmed)
    {
        lock (_gate)
            return !_ended.IsCancellationRequested && _announced.TryAdd(id, (deadline, confirmed));
    }

    public void OnProceed(ulong id) => EndAnnouncement(id, isConfirmed: true);

    public void OnTick() => ExpireAnnouncements(Port.Runtime.Now);

    public void Dispose()
    {
        _ended.Cancel();
        ExpireAnnouncements(long.MaxValue);
        lock (_gate)
        {
            foreach (var tenant in _tenants.Values)
                Port.Limiters.Release(tenant.Limiter);
            _tenants.Clear();
        }
    }

    /// <summary>The client then opens a session of its own. Its token may have been replaced by one of another owner.</summary>
    private static void RefuseSession(PortOperation operation)
    {
        CommandResult.Write(operation.Result, ResultStatus.UnknownSession);
        operation.Complete(OperationStatus.Completed, null);
    }

    /// <summary>Keeps only the fields of the envelope that a client may choose. False if a write names no session of this owner.</summary>
    private bool TryRewriteEnvelope(PortOperation operation)
    {
        var command = operation.Command.WritableSpan;
        if (operation.Type != RequestType.Write)
        {
            command[1] = Math.Min(command[1], (byte)(operation.Kind == OperationKind.Write ? Port.Runtime.FeatureLevel : Port.QueryLevel));
            CommandEnvelope.SetTenure(command, 0);
            CommandEnvelope.SetIdentity(command, 0, 0, 0);
            return true;
        }

        if (operation.CommandKind == CommandKind.OpenSession)
        {
            operation.Command.Clear();
            OpenSessionCommand.EncodeOwned(operation.Command, OwnedSession.ForWrites(Owner.Id));
            return true;
        }

        var least = Math.Max(OwnedSession.Level, FeatureLevel.Of(operation.CommandKind));
        command[1] = (byte)Math.Max(least, Math.Min(command[1], Port.Runtime.FeatureLevel));
        var session = CommandEnvelope.Session(command);
        var sequence = CommandEnvelope.Sequence(command);
        return OwnedSession.IsOfClient(session) && OwnedSession.OwnerOf(session) == Owner.Id && sequence is > 0 and < MaxSequence
            && CommandEnvelope.AcknowledgedBelow(command) <= sequence;
    }

    /// <summary>Handles a probe, or a question for an outcome. Both can cancel a write.</summary>
    private void OnQuestion(PortOperation operation, PortTenant? tenant)
    {
        var command = operation.Command.Span;
        var isProbe = !ResolveOutcomeCommand.TryRead(command[CommandEnvelope.Size..], out var session, out var sequence);
        if (isProbe)
            (session, sequence) = (CommandEnvelope.Session(command), CommandEnvelope.Sequence(command));
        var isAllowed = grant.IsAdministrator
            ? !isProbe || OwnedSession.OwnerOf(session) == Owner.Id
            : OwnedSession.OwnerOf(session) == Owner.Id && operation.Group != NodeConfiguration.MetaGroup;
        if (!isAllowed || operation.Type != RequestType.Write || (OwnedSession.IsOwned(session) && sequence >= MaxSequence))
        {
            operation.Refuse(new(RefusalKind.Denied, "The id does not belong to a write of a client with a token of this tenant."));
            return;
        }

        var isReceipt = isProbe && ResolveOutcomeCommand.IsReceipt(command);
        operation.Command.Clear();
        if (isReceipt)
            ResolveOutcomeCommand.EncodeReceipt(operation.Command, session, sequence);
        else if (isProbe)
            ResolveOutcomeCommand.EncodeProbe(operation.Command, session, sequence);
        else
            ResolveOutcomeCommand.Encode(operation.Command, session, sequence);
        // The partition only tells the fair queue which tenant pays. The group need not hold it.
        operation.Route = new PartitionRoute(operation.Group, tenant is null ? 0 : grant.TenantId);
        if (tenant is null || Owner.TryAdmitFollowUp(operation, tenant.Limiter))
            operation.Run();
        else
            operation.Defer(PortOwner.TooFast);
    }

    private void OnCall(in RequestFrame request)
    {
        DirectoryCall? call;
        try
        {
            call = request.Command.Length > DirectoryCall.MaxBytes ? null
                : JsonSerializer.Deserialize(request.Command, DirectoryJson.Default.DirectoryCall);
        }
        catch (Exception e) when (e is JsonException or ArgumentException)
        {
            call = null;
        }

        if (call is not { Action: not null, Tenant: not null } or { Action: DirectoryCall.Change, Settings: null })
            throw new InvalidDataException("it has sent a malformed call");
        if (Volatile.Read(ref _calls) >= MaxCalls)
            Answer(request.Id, OperationStatus.Deferred,
                new(RefusalKind.Overloaded, $"{MaxCalls} other administrative calls of this client were under way"));
        else if (!Owner.TryAdmitSharedWork(PortOwner.CostlyTokens))
            Answer(request.Id, OperationStatus.Deferred, PortOwner.TooFast);
        else
            _ = connection.GuardAsync(CallAsync(request.Id, call));
    }

    private async Task CallAsync(ulong id, DirectoryCall call)
    {
        Interlocked.Increment(ref _calls);
        var reply = await Port.Directory.RunAsync(call, grant, connection.Address, _ended.Token).ConfigureAwait(false);
        Interlocked.Decrement(ref _calls);
        var json = JsonSerializer.SerializeToUtf8Bytes(reply, DirectoryJson.Default.DirectoryReply);
        new AnswerFrame { Id = id, Status = OperationStatus.Completed, Body = json }.SendTo(connection.Channel);
    }

    private Refusal DescribeOtherTenant() => new(RefusalKind.Denied, $"The token opens only the keys of tenant {grant.Tenant}.");

    private void Answer(ulong id, OperationStatus status, Refusal refusal) => AnswerFrame.Of(id, status, refusal).SendTo(connection.Channel);

    private void ExpireAnnouncements(long now)
    {
        List<ulong>? due;
        lock (_gate)
            due = _announced.Count == 0 ? null : [.. _announced.Where(pair => pair.Value.Deadline <= now).Select(static pair => pair.Key)];
        due?.ForEach(id => EndAnnouncement(id, isConfirmed: false));
    }

    private void EndAnnouncement(ulong id, bool isConfirmed)
    {
        (long, Action<bool> Confirmed) announced;
        lock (_gate)
            _announced.Remove(id, out announced);
        announced.Confirmed?.Invoke(isConfirmed);
    }
}
