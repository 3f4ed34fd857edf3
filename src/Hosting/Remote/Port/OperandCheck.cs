using RaftKv.Consensus.Placement;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Custom;
using RaftKv.Engine.State.Commands.Elements;
using RaftKv.Engine.State.Commands.Hashes;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Lists;
using RaftKv.Engine.State.Commands.Locks;
using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Engine.State.Commands.SortedSets;
using RaftKv.Engine.State.Commands.Streams;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;
using RaftKv.Engine.Store;

namespace RaftKv.Hosting.Remote;

/// <summary>
/// Checks the operands of one request for the rules that the state machine leaves to the encoders, and for the node's limits. Each method
/// returns false if the request must be refused.
/// </summary>
internal struct OperandCheck(CommandLimits limits)
{
    /// <summary>Maximum number of keys and elements. A leader lists and hashes them before any ceiling of the state machine applies.</summary>
    public const int MaxOperands = 4 * CommandLimits.AccessCeiling;

    /// <summary>Maximum number of bounds in a sample of keys. No ceiling counts their searches.</summary>
    private const int MaxBounds = 64;

    private const int SampleHeadBytes = 5, WatchHeadBytes = 13;

    private int _count;

    /// <summary>The sentence that names an exceeded limit of length; null if there is none.</summary>
    public string? TooLong { get; private set; }

    public readonly bool HasTooMany => _count > MaxOperands;

    public bool CheckKey(ReadOnlySpan<byte> key) => Count(1) && Accept(limits.CheckKey(key.Length));

    public bool CheckValue(ReadOnlySpan<byte> value) => Accept(limits.CheckValue(value.Length));

    /// <summary>Checks all of a body but the keys that the command declares.</summary>
    public bool CheckBody(CommandKind kind, ReadOnlySpan<byte> body) => kind switch
    {
        CommandKind.Put => PutCommand.TryRead(body, out var put) && CheckValue(put.Value),
        CommandKind.CompareAndSet => CompareAndSetCommand.TryRead(body, out var set) && CheckValue(set.Value) && CheckValue(set.Expected.Value),
        CommandKind.Delete => DeleteCommand.TryRead(body, out _),
        CommandKind.Scan => ScanCommand.TryRead(body, out var scan) && CheckKey(scan.Prefix),
        CommandKind.SampleKeys =>
            body.Length >= SampleHeadBytes && new ByteReader(body[SampleHeadBytes..]).TryCountBytes(out var bounds) && bounds <= MaxBounds,
        CommandKind.Watch => body.Length >= WatchHeadBytes && CheckKey(body[WatchHeadBytes..]),
        CommandKind.ReadTenure or CommandKind.ListGuards => body.IsEmpty,
        CommandKind.Custom => CustomCommand.TryRead(body, out var custom) && custom.Name.Length <= CommandLimits.NameCeiling,
        CommandKind.Preview => HasKeys(kind, body) && CheckPreview(body),
        CommandKind.RenewLock => RenewLockCommand.TryRead(body, out var renewal) && IsOwner(renewal.Owner),
        CommandKind.ReleaseLock => ReleaseLockCommand.TryRead(body, out var release) && IsOwner(release.Owner),
        CommandKind.AwaitLock => AwaitLockCommand.TryRead(body, out var wait) && IsOwner(wait.Owner),
        CommandKind.SetGuard => CheckGuard(body),
        CommandKind.ElementGet => ElementGetCommand.TryRead(body, out var get) && Count(get.Elements),
        CommandKind.ElementPut => ElementPutCommand.TryRead(body, out var elements) && CheckElements(elements.Elements, elements.Kind),
        CommandKind.ElementRemove => ElementRemoveCommand.TryRead(body, out var removal) && Count(removal.Elements),
        CommandKind.HashIncrement => HashIncrementCommand.TryRead(body, out var increment) && CheckName(increment.Field, "field"),
        CommandKind.ListPush => ListPushCommand.TryRead(body, out var push) && Count(push.ValueCount) && CheckValues(push.Values),
        CommandKind.SortedSetAdd => SortedSetAddCommand.TryRead(body, out var added) && CheckMembers(added.Members),
        CommandKind.SortedSetGet => SortedSetGetCommand.TryRead(body, out var read) && Count(read.Members),
        CommandKind.SortedSetRemove => SortedSetRemoveCommand.TryRead(body, out var removed) && Count(removed.Members),
        CommandKind.StreamAdd => StreamAddCommand.TryRead(body, out var entry) && CheckElements(entry.Fields, ValueKind.Stream),
        CommandKind.QueueAdd => QueueAddCommand.TryRead(body, out var message) && QueueOperands.AreValid(kind, body)
            && CheckName(message.Id, "id") && CheckValue(message.Value),
        CommandKind.QueueTake => QueueTakeCommand.TryRead(body, out _) && QueueOperands.AreValid(kind, body),
        CommandKind.QueueSettle or CommandKind.QueueDeadLetter => QueueSettleCommand.TryRead(body, out _) && QueueOperands.AreValid(kind, body),
        CommandKind.QueueRemove or CommandKind.QueueMove => QueueRemoveCommand.TryRead(body, out _) && QueueOperands.AreValid(kind, body),
        CommandKind.QueueClear => HasKeys(kind, body) && QueueOperands.AreValid(kind, body),
        CommandKind.QueueExchange or CommandKind.QueueWork => QueueExchangeCommand.TryRead(body, out var exchange)
            && (kind == CommandKind.QueueExchange || exchange.MessageCount == 0) && QueueOperands.AreValidKeys(kind, exchange.Take.Keys)
            && CheckMessages(exchange.Messages),
        CommandKind.QueueComplete => QueueCompleteCommand.TryRead(body, out var completion) && QueueOperands.AreValidKeys(kind, completion.Keys),
        CommandKind.QueueList => QueueListCommand.TryRead(body, out _),
        _ => HasKeys(kind, body),
    };

    /// <summary>A malformed body declares no keys.</summary>
    private static bool HasKeys(CommandKind kind, ReadOnlySpan<byte> body) => !CommandTable.ReadKeys(kind, body).IsEmpty;

    private static bool IsOwner(ReadOnlySpan<byte> owner) => owner.Length <= AcquireLockCommand.MaxOwnerBytes;

    /// <summary>A partition that is about to be split believes the flag of a guard.</summary>
    private bool CheckGuard(ReadOnlySpan<byte> body)
    {
        var reader = new ByteReader(body);
        return reader.TryReadByte(out var flags) && reader.TryReadBytes(out var prefix) && CheckKey(prefix) && CheckKey(reader.Rest)
            && ((flags & SetGuardCommand.TaggedFlag) == 0 || KeyPartitioner.AreColocated(prefix, reader.Rest));
    }

    private bool CheckPreview(ReadOnlySpan<byte> body)
    {
        var reader = new ByteReader(body);
        var isValid = reader.TryReadBytes(out _);
        while (isValid && reader.TryReadBytes(out var part))
            isValid = Count(1) && CheckBody((CommandKind)part[0], part[1..]);
        return isValid;
    }

    private bool CheckElements(ReadOnlySpan<byte> bytes, ValueKind kind)
    {
        var isValid = true;
        for (var elements = new ElementList(bytes); isValid && elements.MoveNext();)
        {
            isValid = kind == ValueKind.Set
                ? CheckName(elements.Name, "member") && elements.Value.IsEmpty
                : CheckName(elements.Name, "field") && CheckValue(elements.Value);
        }

        return isValid;
    }

    private bool CheckValues(ByteReader values)
    {
        var isValid = true;
        while (isValid && values.TryReadBytes(out var value))
            isValid = CheckValue(value);
        return isValid;
    }

    private bool CheckMembers(MemberList members)
    {
        var isValid = true;
        while (isValid && members.MoveNext())
            isValid = CheckName(members.Member, "member");
        return isValid;
    }

    private bool CheckName(ReadOnlySpan<byte> name, string what) => Count(1) && Accept(limits.CheckName(name.Length, what));

    private bool Count(ByteReader operands) => operands.TryCountBytes(out var count) && Count(count);

    private bool Count(int operands) => (_count += operands) <= MaxOperands;

    private bool Accept(string? tooLong) => (TooLong ??= tooLong) is null;

    private bool CheckMessages(ByteReader messages)
    {
        while (QueueExchangeCommand.TryReadMessage(ref messages, out _, out var id, out var value))
        {
            if (!Count(1) || !CheckName(id, "id") || !CheckValue(value))
                return false;
        }

        return true;
    }
}
