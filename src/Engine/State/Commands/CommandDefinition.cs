using RaftKv.Engine.State.Execution;

namespace RaftKv.Engine.State.Commands;

/// <summary>
/// Declares a kind of command. Each command has one definition, in its own file, and <c>CommandTable</c> lists them. Other code
/// reads the properties of a command from here, so that a new command needs no change elsewhere.
/// </summary>
/// <param name="Traits">Properties that all commands of the kind have.</param>
/// <param name="Apply">Reads and applies a body. Null if the state machine runs the command itself, because it concerns sessions
/// or another entry.</param>
internal sealed record CommandDefinition(CommandKind Kind, CommandTraits Traits, ApplyCommand? Apply)
{
    /// <summary>The kind. A copy under another kind is closed to clients, until it sets <see cref="ForClients"/> again.</summary>
    public CommandKind Kind
    {
        get;
        init
        {
            field = value;
            ForClients = null;
        }
    } = Kind;

    /// <summary>
    /// Checks a body from a .NET client: its form, the lengths of all operands but the declared keys, and each rule that <see cref="Apply"/> leaves
    /// to the encoder. Null if clients cannot send the command.
    /// </summary>
    public CheckOperands? ForClients { get; init; }

    /// <summary>The kind itself, or the one of which it is a variant for the library's own writes.</summary>
    public CommandKind PlainKind { get; private init; } = Kind;

    /// <summary>For a result of <see cref="BeyondQuota"/>: the kind that a tenant's access token gets instead.</summary>
    public CommandKind? KindWithAllowance { get; private init; }

    /// <summary>
    /// Returns the user keys that a command reads or changes, locks included. Null if it names none: the command then concerns
    /// all keys of its partition, unless it has the trait <see cref="CommandTraits.IgnoresTransactions"/>.
    /// </summary>
    public ReadKeys? ReadKeys { get; init; }

    /// <summary>Returns the keys that the vote of a transaction holds for the command. Null if these are all its keys.</summary>
    public ReadKeys? ReadVoteKeys { get; init; }

    /// <summary>True for the work on a queue, which goes on while transactions complete some of its messages.</summary>
    public bool PassesCompletions { get; init; }

    /// <summary>Tells whether the vote for a body adds a message without holding its queue. Null if no vote does.</summary>
    public Predicate<ReadOnlySpan<byte>>? SharesQueue { get; init; }

    /// <summary>Lists the hashes of the ids that a body adds or cancels, given the hash of its first key. Null if it names no ids.</summary>
    public Action<ReadOnlySpan<byte>, ulong, List<ulong>>? ListQueueIds { get; init; }

    /// <summary>True for the work on a lock. No range lists locks, so it goes on while a transaction holds a range around the lock's name.</summary>
    public bool PassesRanges { get; init; }

    /// <summary>
    /// Returns the bytes that a command makes each replica read or write beside its own length. Null if its length is its cost.
    /// </summary>
    public EstimateCost? EstimateCost { get; init; }

    /// <summary>True if the command makes elements from stored ones, so that its length does not limit the added data.</summary>
    public bool CopiesElements { get; init; }

    /// <summary>Returns the bytes of the elements that a command gives another key without any cost. Null if it moves none.</summary>
    public EstimateCost? EstimateMoved { get; init; }

    /// <summary>Returns the most bytes of runs that a command writes. Null unless it changes runs anywhere in a list or stream.</summary>
    public EstimateCost? EstimateRuns { get; init; }

    /// <summary>
    /// Returns the minimum of written bytes and accesses that a command needs, from its body alone. Null if this minimum never exceeds a ceiling.
    /// </summary>
    public EstimateMinimum? EstimateMinimum { get; init; }

    /// <summary>
    /// Returns the encoded <c>PartitionBatches</c> in the body of a transaction over several partitions; null for other commands.
    /// </summary>
    public ReadBatches? ReadBatches { get; init; }

    /// <summary>
    /// Tells the store which records a command is about to write, so that it can fetch them from main memory meanwhile. Null if
    /// that gains nothing.
    /// </summary>
    public Prefetch? Prefetch { get; init; }

    /// <summary>
    /// Returns the position of the <see cref="Encoding.Expiry"/> in a body. Null for commands to which no client can give a date.
    /// </summary>
    public FindExpiry? FindExpiry { get; init; }

    /// <summary>
    /// Tells whether the operands make a command a removal, which then counts as <see cref="CommandTraits.NeedsNoSpace"/>. Null if they cannot.
    /// </summary>
    public Predicate<ReadOnlySpan<byte>>? IsRemoval { get; init; }

    /// <summary>Feature level that a group must have before the command may stand in its log.</summary>
    public int Level { get; private init; } = FeatureLevel.Of(Kind);

    /// <summary>Defines a command that is read into a struct.</summary>
    public static CommandDefinition For<TCommand>(CommandKind kind, CommandTraits traits)
        where TCommand : ICommand<TCommand>, allows ref struct => new(kind, traits, ReadAndApply<TCommand>);

    /// <summary>
    /// Defines a command on one record: its key is declared, and its cost is the length of the value that is stored there.
    /// </summary>
    public static CommandDefinition ForRecord<TCommand>(CommandKind kind, CommandTraits traits)
        where TCommand : IRecordCommand<TCommand>, allows ref struct =>
        For<TCommand>(kind, traits) with { ReadKeys = ReadKey<TCommand>, EstimateCost = GetStoredLength<TCommand> };

    /// <summary>Returns the same command under a kind that no quota refuses. The library sends these for its own small keys.</summary>
    public CommandDefinition BeyondQuota(CommandKind kind, CommandKind withAllowance) => AsVariant(kind, static quota => quota.Waive()) with
    {
        KindWithAllowance = withAllowance,
        Traits = Traits | CommandTraits.NeedsNoMemory,
    };

    /// <summary>Returns the same command under a kind that may fill the partition to twice its quota.</summary>
    public CommandDefinition WithinAllowance(CommandKind kind) => AsVariant(kind, static quota => quota.Allow());

    /// <summary>Returns the same command under the kind with which a guarded record set writes.</summary>
    public CommandDefinition OfRecordSet(CommandKind kind) => AsVariant(kind, static _ => { });

    /// <summary>The value of <see cref="ForClients"/> for a command whose operands need no limit beyond its format.</summary>
    public static bool IsWellFormed<TCommand>(ref OperandCheck _, ReadOnlySpan<byte> body)
        where TCommand : ICommand<TCommand>, allows ref struct => TCommand.TryRead(body, out var _);

    /// <summary>All variants are the library's own writes, so they pass the guards of record sets.</summary>
    private CommandDefinition AsVariant(CommandKind kind, Action<QuotaCheck> setQuota) => this with
    {
        Kind = kind,
        ForClients = ForClients,
        Level = FeatureLevel.Of(kind),
        Apply = (context, body) =>
        {
            setQuota(context.Quota);
            context.Guards.PassesSets = true;
            return Apply!(context, body);
        },
    };

    private static bool ReadAndApply<TCommand>(CommandContext context, ReadOnlySpan<byte> body)
        where TCommand : ICommand<TCommand>, allows ref struct
    {
        if (!TCommand.TryRead(body, out var command))
            return false;
        command.Apply(context);
        return true;
    }

    private static CommandKeys ReadKey<TCommand>(ReadOnlySpan<byte> body)
        where TCommand : IRecordCommand<TCommand>, allows ref struct =>
            TCommand.TryRead(body, out var command) ? new CommandKeys(command.Key) : default;

    private static long GetStoredLength<TCommand>(StoredRecords records, ReadOnlySpan<byte> body)
        where TCommand : IRecordCommand<TCommand>, allows ref struct => TCommand.TryRead(body, out var command) ? records.GetLength(command.Key) : 0;
}

/// <summary>Reads the body of a command and applies it. Returns false, and changes nothing, if the body is malformed.</summary>
internal delegate bool ApplyCommand(CommandContext context, ReadOnlySpan<byte> body);

/// <summary>Returns false if a client must not send this body.</summary>
public delegate bool CheckOperands(ref OperandCheck check, ReadOnlySpan<byte> body);

/// <summary>Returns the user keys that a command names; none if its body is malformed.</summary>
internal delegate CommandKeys ReadKeys(ReadOnlySpan<byte> body);

/// <summary>Returns the position of the expiry in the body of a command.</summary>
internal delegate int FindExpiry(ReadOnlySpan<byte> body);

/// <summary>Returns the encoded batches of a transaction over several partitions; nothing if its body is malformed.</summary>
internal delegate ReadOnlySpan<byte> ReadBatches(ReadOnlySpan<byte> body);

/// <summary>Returns bytes that a command makes a replica read or write, beside its own length.</summary>
/// <param name="records">The records of the command's partition.</param>
internal delegate long EstimateCost(StoredRecords records, ReadOnlySpan<byte> body);

/// <summary>
/// Returns the bytes that a command writes at least if it writes anything, and the records that it looks up or changes at least.
/// </summary>
internal delegate (long WrittenBytes, long Accesses) EstimateMinimum(ReadOnlySpan<byte> body);

/// <summary>Tells the store which records a command is about to write. Changes nothing.</summary>
/// <param name="context">For transactions that are prepared.</param>
/// <param name="records">The records of the command's partition.</param>
internal delegate void Prefetch(CommandContext context, StoredRecords records, ReadOnlySpan<byte> body);
