using System.Runtime.CompilerServices;
using System.Text.Json;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants;
using RaftKv.Consensus.Tenants.Balancing;
using RaftKv.Hosting.Cluster;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Hosting.Remote;

/// <summary>Administers tenants through a node.</summary>
internal sealed class RemoteTenantOperations(RemoteExecutor executor, Catalogue catalogue) : ITenantOperations
{
    public async Task CreateAsync(string name, TenantSettings? settings, CancellationToken cancellationToken)
    {
        // After a request, the client knows the feature level.
        if (settings is { MaxPartitions: > 0 })
            await catalogue.FindTenantAsync(TenantRules.CheckName(name), cancellationToken).ConfigureAwait(false);
        await CallAsync(new(DirectoryCall.Create, name) { Settings = CheckLevel(null, settings) }, cancellationToken).ConfigureAwait(false);
    }

    public IAsyncEnumerable<TenantDescription> ListAsync(CancellationToken cancellationToken) =>
        ListAsync(DirectoryCall.List, static reply => reply.Tenants!, cancellationToken);

    public async Task<TenantDescription> DescribeAsync(string name, CancellationToken cancellationToken) =>
        (await CallAsync(new(DirectoryCall.Describe, name), cancellationToken).ConfigureAwait(false)).Tenants![0];

    public async Task AlterAsync(string name, Func<TenantSettings, TenantSettings> change, CancellationToken cancellationToken)
    {
        ArgumentNullException.ThrowIfNull(change);
        var tenant = new PinnedRecord(catalogue, TenantRules.CheckName(name));
        var deadline = new RetryDeadline(executor, catalogue.Timeout);
        while (true)
        {
            var (record, _) = await tenant.GetAsync(cancellationToken).ConfigureAwait(false);
            var present = TenantRules.SettingsOf(record);
            var call = new DirectoryCall(DirectoryCall.Change, name) { Expected = present, Settings = CheckLevel(present, change(present)) };
            // The call carries only the name, and the delegate can have taken any time.
            await tenant.GetAsync(cancellationToken).ConfigureAwait(false);
            if ((await CallAsync(call, cancellationToken).ConfigureAwait(false)).IsDone)
                return;
            deadline.Check("other calls changed the tenant's settings during each attempt");
        }
    }

    public async Task<bool> DropAsync(string name, CancellationToken cancellationToken) =>
        (await CallAsync(new(DirectoryCall.Drop, name), cancellationToken).ConfigureAwait(false)).IsDone;

    public async Task<string> CreateTokenAsync(string name, CancellationToken cancellationToken) =>
        (await CallAsync(new(DirectoryCall.CreateToken, name), cancellationToken).ConfigureAwait(false)).Text!;

    public Task RevokeTokensAsync(string name, CancellationToken cancellationToken) =>
        CallAsync(new(DirectoryCall.RevokeTokens, name), cancellationToken);

    public Task MoveAsync(string name, int partition, uint? group, CancellationToken cancellationToken) =>
        CallAsync(new(DirectoryCall.Move, name) { Partition = partition, Group = group, ShouldWait = true }, cancellationToken);

    public async Task<PartitionMoveDescription> BeginMoveAsync(
        string name, int partition, uint? group, bool dryRun, CancellationToken cancellationToken)
    {
        var call = new DirectoryCall(DirectoryCall.Move, name) { Partition = partition, Group = group, IsDryRun = dryRun };
        return (await CallAsync(call, cancellationToken).ConfigureAwait(false)).Moves![0];
    }

    public IAsyncEnumerable<PartitionMoveDescription> ListMovesAsync(CancellationToken cancellationToken) =>
        ListAsync(DirectoryCall.ListMoves, static reply => reply.Moves!, cancellationToken);

    private async IAsyncEnumerable<T> ListAsync<T>(
        string action, Func<DirectoryReply, List<T>> select, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        foreach (var item in select(await CallAsync(new(action, TenantRecord.Default), cancellationToken).ConfigureAwait(false)))
            yield return item;
    }

    private async Task<DirectoryReply> CallAsync(DirectoryCall call, CancellationToken cancellationToken)
    {
        _ = call.Action == DirectoryCall.Move ? TenantRules.CheckTenantOrDatabase(call.Tenant) : TenantRules.CheckName(call.Tenant);
        cancellationToken.ThrowIfCancellationRequested();
        if (executor.IsDisposed)
            throw TenantChecks.ClientDisposed();
        var request = new NodeCall(RequestType.Directory, catalogue.Clock)
        {
            Kind = call.IsReadOnly ? OperationKind.Read : OperationKind.Write,
            Route = PartitionRoute.Catalogue,
            Deadline = executor.Now + TenantChecks.Nanoseconds(null, catalogue.Timeout),
        };
        request.Command.Write(JsonSerializer.SerializeToUtf8Bytes(call, DirectoryJson.Default.DirectoryCall));
        await executor.CallAsync(request).WaitAsync(cancellationToken).ConfigureAwait(false);
        if (request.Status == OperationStatus.OutcomeUnknown)
            throw new OutcomeUnknownException($"The outcome is not known: {request.Reason}. Repeat the call.", default);
        TenantChecks.ThrowUnlessCompleted(request);
        var reply = JsonSerializer.Deserialize(request.Result.Span, DirectoryJson.Default.DirectoryReply)!;
        if (reply.Error is null)
            return reply;
        var failure = ToException(reply.Error, reply.Cause, reply.Text!, call);
        if (reply.IsPartial)
            PartialEffect.Mark(failure);
        throw failure;
    }

    private static Exception ToException(string type, UnavailableCause cause, string message, DirectoryCall call) => type switch
    {
        nameof(ArgumentException) when call is { Action: DirectoryCall.Create or DirectoryCall.Drop, Tenant: TenantRecord.Default } =>
            BadInput.Create(message),
        nameof(ArgumentException) => new ArgumentException(message),
        nameof(ClientAccessException) => new ClientAccessException(message),
        nameof(TenantExistsException) => new TenantExistsException(call.Tenant),
        nameof(UnknownTenantException) => UnknownTenantException.Because(message.TrimEnd('.')),
        nameof(UnavailableException) => new UnavailableException(cause, message),
        nameof(OutcomeUnknownException) => new OutcomeUnknownException($"{message} Repeat the call.", default),
        nameof(GroupChangeException) => new GroupChangeException(message),
        _ => new RaftKvException(message),
    };

    /// <summary>A node of version 0.5 would ignore the maximum of partitions.</summary>
    private TenantSettings? CheckLevel(TenantSettings? present, TenantSettings? settings) =>
        (settings?.MaxPartitions ?? 0) == (present?.MaxPartitions ?? 0) || executor.FeatureLevel >= BalanceLimits.Level ? settings
            : throw new UnavailableException($"MaxPartitions needs feature level {BalanceLimits.Level}, and the cluster has level "
                + $"{executor.FeatureLevel}. Complete its upgrade first. Nothing was changed.");
}
