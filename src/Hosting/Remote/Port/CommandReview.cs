using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Placement;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Custom;
using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Remote;

/// <summary>Checks the bytes of a client's command: its kinds, its partitions, its lengths, and the role that it needs.</summary>
/// <remarks>Invariant: a command is refused unless its definition opens it to clients (<c>ClientPortTests</c>).</remarks>
internal struct CommandReview(PortOperation operation, TenantMap map, TokenGrant grant, ClientPort port)
{
    public static readonly Refusal NotForClients = new(RefusalKind.Denied, "Clients cannot send this command.");
    public static readonly Refusal ReadOnlyToken = new(RefusalKind.Denied, "The token allows only to read.");
    public static readonly Refusal Malformed = new(RefusalKind.Invalid, "The command is malformed.");

    private OperandCheck _operands = new(port.Limits, KeyPartitioner.AreColocated);

    /// <summary>The reason why the command must not run; null if there is none.</summary>
    public Refusal? Refusal { get; private set; }

    /// <summary>True if the refusal is likely to end soon.</summary>
    public bool IsTemporary { get; private set; }

    /// <summary>True if the tenant's record has no such partition in the group, or has a key of the command in another partition.</summary>
    public bool IsMisrouted { get; private set; }

    /// <summary>Number of operations that the tenant's quota counts.</summary>
    public int Operations { get; private set; }

    /// <summary>True if the refusal is for the number of keys and elements.</summary>
    public readonly bool HasTooManyOperands => _operands.HasTooMany;

    /// <summary>True if the command waits, or continues or ends work that the quota has admitted. The library decides how often it is sent.</summary>
    public readonly bool IsFollowUp => operation.CommandKind is CommandKind.Watch or CommandKind.AwaitLock or CommandKind.ReadTenure
        or CommandKind.ReserveKeys or CommandKind.EndReservation
        or CommandKind.RenewLock or CommandKind.ReleaseLock or CommandKind.WithdrawClaim || QueueExchangeCommand.OnlySettles(operation.Command.Span)
        || operation is { CommandKind: CommandKind.QueuePeek or CommandKind.QueuePoll, IsClaimedFollowUp: true };

    public static CommandReview Of(PortOperation operation, TenantMap map, TokenGrant grant, ClientPort port)
    {
        var review = new CommandReview(operation, map, grant, port);
        review.CheckAll();
        return review;
    }

    /// <summary>
    /// Any token reads its tenant's record. An administrator reads all records, watches whole groups, and writes the keys of Data Protection.
    /// </summary>
    public static bool MayRunWithoutTenant(PortOperation operation, TokenGrant grant)
    {
        var kind = operation.CommandKind;
        var body = operation.Command.Span[CommandEnvelope.Size..];
        if (kind == CommandKind.WatchGroup)
            return grant.IsAdministrator && operation is { Type: RequestType.Read, Route.Partition: 0 };
        if (operation.Route != PartitionRoute.Catalogue || operation.HasDates)
            return false;
        if (!grant.IsAdministrator)
        {
            return operation.Kind != OperationKind.Write && kind == CommandKind.Get && GetCommand.TryRead(body, out var get)
                && get.Key.SequenceEqual(TenantRecord.KeyOf(grant.Tenant!));
        }

        if (operation.Kind != OperationKind.Write)
            return kind is CommandKind.Get or CommandKind.Scan or CommandKind.Watch;
        if (kind != CommandKind.Batch || !BatchCommand.TryRead(body, out var batch))
            return kind == CommandKind.OpenSession || WritesKeyRing(kind, body);
        foreach (var (partKind, part) in batch)
        {
            if (!WritesKeyRing(partKind, part))
                return false;
        }

        return true;
    }

    private static bool WritesKeyRing(CommandKind kind, ReadOnlySpan<byte> body)
    {
        var keys = CommandTable.ReadKeys(kind, body).GetEnumerator();
        return kind is CommandKind.Put or CommandKind.CompareAndSet && keys.MoveNext() && keys.Current.StartsWith("key-ring"u8);
    }

    private void CheckAll()
    {
        var command = operation.Command.WritableSpan;
        var kind = operation.CommandKind;
        var isTransaction = operation.Type == RequestType.Transaction;
        var index = isTransaction ? -1 : FindPartition(operation.Route.Partition);
        // A transaction names one partition, which tells its tenant from a later one with the same name. Clients up to 0.5 name 0.
        IsMisrouted |= isTransaction && operation.Route.Partition != 0 && map.Record.IndexOf(operation.Route.Partition) < 0;
        if (kind == CommandKind.OpenSession && operation.Type == RequestType.Write)
            return;
        var hasBatches = kind == CommandKind.Batch
            || (!isTransaction && kind == (operation.Kind == OperationKind.Write ? CommandKind.GroupBatch : CommandKind.ReadTransaction));
        if (hasBatches && CommandBatches.TryRead(command, out var batches))
        {
            for (var previous = -1L; Refusal is null && !IsMisrouted && batches.TryReadNext(out var partition, out var batch); previous = partition)
            {
                // No ceiling counts batches, so each partition may have only one.
                if (Require(partition > previous))
                    CheckBatch(command, batch, isTransaction ? -1 : FindPartition(partition));
            }

            Operations = Math.Max(1, Operations);
        }
        // In the log, a query would cost every replica, and an urgent one would pass the fair queue.
        else if (isTransaction || (operation.Kind == OperationKind.Write && kind.IsReadOnly()))
        {
            Refusal = NotForClients;
        }
        else
        {
            Check(ref command[0], command[CommandEnvelope.Size..], index);
            if (kind == CommandKind.ReserveKeys && grant.Role == TokenRole.ReadOnly
                && !ReserveKeysCommand.TryLimitToReader(command[CommandEnvelope.Size..]))
                Refusal ??= ReadOnlyToken;
        }
    }

    private void CheckBatch(Span<byte> command, BatchCommand batch, int index)
    {
        if (!Require(!batch.IsShared))
            return;
        var parts = batch.Parts;
        for (var i = 0u; i < batch.ConditionCount && BatchCommand.TryReadCondition(ref parts, out _, out var key, out var value); i++)
        {
            if (!CheckKey(key, index) || !Require(_operands.CheckValue(value)))
                return;
        }

        // The loop below would see only the inner command.
        while (BatchCommand.TryReadCommand(ref parts, out var outer, out _))
            Refusal ??= outer == CommandKind.Expected ? NotForClients : null;
        foreach (var (kind, body) in batch)
        {
            if (Refusal is not null)
                return;
            // The byte of the kind stands before the body.
            if (!kind.CanBeLinked() || !((ReadOnlySpan<byte>)command).Overlaps(body, out var start))
            {
                Refusal = NotForClients;
                return;
            }

            Check(ref command[start - 1], body, index);
            // A reader has not seen the secret keys of its range, so it cannot expect them.
            if (kind == CommandKind.RangeRequire && grant.Role == TokenRole.ReadOnly && port.Runtime.FeatureLevel >= LibraryKeys.Level
                && RangeRequireCommand.TryRead(body, out var range))
            {
                command[start] = (range.Terms with { SkipsSecrets = true }).Flags;
                CommandEnvelope.RequireLevel(operation.Command.WritableSpan, LibraryKeys.Level);
            }

            if (Refusal is null && QueueOperands.FindAuditedAction(kind, body) is not null)
                Refusal = NotForClients;
        }
    }

    private void Check(ref byte encodedKind, ReadOnlySpan<byte> body, int index)
    {
        var kind = CommandTable.Limit((CommandKind)encodedKind, port.Runtime.FeatureLevel);
        var checkOperands = CommandTable.FindClientCheck(kind);
        if (!grant.IsAdministrator && encodedKind != (byte)kind)
        {
            encodedKind = (byte)kind;
            // The group may not have that level yet.
            CommandEnvelope.RequireLevel(operation.Command.WritableSpan, FeatureLevel.Of(kind));
        }

        if (checkOperands is null || (operation.Type == RequestType.Write && FeatureLevel.Of(kind) > port.Runtime.FeatureLevel))
            Refusal = NotForClients;
        else if (!kind.IsReadOnly() && (grant.Role == TokenRole.ReadOnly || operation.Kind != OperationKind.Write))
            Refusal = grant.Role == TokenRole.ReadOnly ? ReadOnlyToken : NotForClients;
        if (Refusal is not null)
            return;
        Operations += kind == CommandKind.QueueExchange && QueueExchangeCommand.TryRead(body, out var adding) ? Math.Max(adding.MessageCount, 1) : 1;
        foreach (var key in CommandTable.ReadKeys(kind, body))
        {
            if (!CheckKey(key, index))
                return;
        }

        if (Require(checkOperands!(ref _operands, body)) && kind == CommandKind.Custom && CustomCommand.TryRead(body, out var custom))
            CheckCustom(Encoding.UTF8.GetString(custom.Name));
    }

    private bool CheckKey(ReadOnlySpan<byte> key, int index)
    {
        IsMisrouted |= index >= 0 && map.Record.Partitions.Count > 1 && map.IndexOf(KeyPartitioner.HashOf(key)) != index;
        return Require(_operands.CheckKey(key));
    }

    /// <summary>Refuses the command unless a check has passed, and returns the result of the check.</summary>
    private bool Require(bool isValid)
    {
        if (!isValid)
            Refusal = _operands.TooLong is { } tooLong ? new(RefusalKind.TooLong, tooLong) : Malformed;
        return isValid;
    }

    private void CheckCustom(string name)
    {
        try
        {
            if (port.Tenants.Clients.Context?.Commands is not { } commands || commands.FindObstacle(name) is not { } obstacle)
                return;
            Refusal = new(RefusalKind.Maintenance, $"command {name} cannot be called: {obstacle}");
            IsTemporary = commands.IsIncomplete;
        }
        catch (ArgumentException e)
        {
            Refusal = new(RefusalKind.Invalid, e.Message);
        }
    }

    private int FindPartition(uint partition)
    {
        var index = map.Record.IndexOf(partition);
        IsMisrouted |= index < 0 || map.Record.Partitions[index].Group != operation.Group;
        return index;
    }
}
