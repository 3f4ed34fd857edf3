using RaftKv.Consensus.Groups;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Execution;

/// <summary>Flags of a command in COMMAND INFO, with the names of Redis.</summary>
[Flags]
internal enum CommandFlags
{
    None = 0,
    Write = 1,
    ReadOnly = 2,
    Fast = 4,
    Loading = 8,
    Stale = 16,
    NoScript = 32,
    NoMulti = 64,
    Admin = 128,
    DenyOom = 256,
    Blocking = 512,
}

/// <summary>Answers a command at once, without a group.</summary>
internal delegate void LocalHandler(RespSession session, RespArguments arguments);

/// <summary>Encodes a command for the state machine, or returns an error.</summary>
/// <remarks>Checks the arguments, encodes into the sink, and returns the plan of the reply. After an error nothing may be encoded.</remarks>
internal delegate ReplyPlan CommandEncoder(RespSession session, RespArguments arguments, CommandSink sink);

/// <summary>Reads the arguments of a command that reads one record. All these commands have the same encoding.</summary>
/// <remarks>Checks the arguments and names the format of the reply. If this node leads the key's group, it reads the store directly.</remarks>
internal delegate ReplyPlan ReadPreparer(RespArguments arguments);

/// <summary>Positions of a command's keys among its arguments, as COMMAND INFO reports them.</summary>
/// <param name="First">Index of the first key; 0 for a command without keys.</param>
/// <param name="Last">Index of the last key; negative to count from the end.</param>
internal readonly record struct KeyPositions(int First, int Last, int Step)
{
    /// <summary>Returns the keys that follow their number at an index; none if that number is wrong.</summary>
    public static KeyPositions Counted(RespArguments arguments, int at) =>
        RespNumbers.TryParse(arguments[at], out var count) && count > 0 && count < arguments.Count - at ? new(at + 1, at + (int)count, 1) : default;
}

/// <summary>
/// A Redis command: its properties and its handler. Declared once, in <see cref="Commands.CommandTable"/>. Immutable.
/// Invariant: a command has either <see cref="Handle"/> or <see cref="Encode"/>. Exceptions: WATCH, HELLO, INFO,
/// PUBLISH and SUBSCRIBE have both; EXEC and containers of subcommands have neither (RespCommandTests).
/// </summary>
internal sealed record RespCommand(string Name, int Arity, CommandFlags Flags, KeyPositions Keys, string Group, string Summary)
{
    /// <summary>Subcommands, which the first argument selects; null if there are none.</summary>
    public CommandIndex? Subcommands { get; init; }

    /// <summary>For a subcommand: its arguments as HELP shows them.</summary>
    public string Usage { get; init; } = "";

    /// <summary>
    /// Flags of the keys in COMMAND GETKEYSANDFLAGS: one entry for each key, separated by ", "; the last entry applies
    /// to all further keys. Null for the default: <c>RO access</c> for a read, <c>RW update</c> for a write.
    /// </summary>
    public string? KeyUse { get; init; }

    /// <summary>For a command whose arguments decide where its keys are: returns their positions. <see cref="Keys"/> has the fixed ones.</summary>
    public Func<RespArguments, KeyPositions>? FindKeys { get; init; }

    /// <summary>True if the first argument is a key too, before those of <see cref="FindKeys"/>.</summary>
    public bool HasTarget { get; init; }

    /// <summary>For a command with <see cref="CommandFlags.Blocking"/>: true if it can wait with these arguments; null for always.</summary>
    public Func<RespArguments, bool>? WaitsWhen { get; init; }

    /// <summary>Handler of a command that is answered at once.</summary>
    public LocalHandler? Handle { get; init; }

    /// <summary>Encoder of a command that a group executes.</summary>
    public CommandEncoder? Encode { get; init; }

    /// <summary>
    /// True if <see cref="Encode"/> applies to these arguments, false for <see cref="Handle"/>; null for always.
    /// </summary>
    public Func<RespSession, RespArguments, bool>? NeedsGroupWhen { get; init; }

    /// <summary>Replaces <see cref="Handle"/> if <see cref="AsksNodesWhen"/> is true: executes the command, and returns a local plan.</summary>
    public Func<RespSession, RespArguments, ReplyPlan>? AskNodes { get; init; }

    /// <summary>True if the reply needs the answers of other nodes; null for never.</summary>
    public Func<RespSession, RespArguments, bool>? AsksNodesWhen { get; init; }

    /// <summary>
    /// Runs before the command is executed or queued. If it returns false, it runs again after <see cref="RespSession.PauseTask"/>.
    /// </summary>
    public Func<RespSession, RespArguments, bool>? TryPrepare { get; init; }

    /// <summary>True if the command may have to compile a script.</summary>
    public bool HasSource { get; init; }

    /// <summary>
    /// True if <see cref="Handle"/> answers the command inside MULTI, where no group is asked. Quotas do not apply.
    /// </summary>
    public bool IsLocalInMulti { get; init; }

    /// <summary>
    /// For commands that read one record: reads their arguments. A node with a leader lease answers these commands
    /// without a group.
    /// </summary>
    public ReadPreparer? PrepareRead { get; init; }

    /// <summary>Number of arguments with which <see cref="PrepareRead"/> applies; 0 for any number.</summary>
    public int ReadArity { get; init; }

    /// <summary>
    /// For a command with another command in its arguments, such as LOCK.WITH: returns the inner command, or null if it
    /// is not allowed.
    /// </summary>
    public Func<RespArguments, RespCommand?>? FindInnerCommand { get; init; }

    /// <summary>Index of the argument at which the inner command begins.</summary>
    public const int InnerCommandIndex = 3;

    /// <summary>True for commands that run inside MULTI instead of being queued.</summary>
    public bool RunsInsideMulti { get; init; }

    /// <summary>
    /// For commands that MULTI accepts only with some arguments: returns the refusal, or null. A refusal discards the
    /// transaction.
    /// </summary>
    public Func<RespSession, RespArguments, string?>? RefusalInMulti { get; init; }

    /// <summary>True if <see cref="Handle"/> may run while earlier commands are in flight: neither can affect the other.</summary>
    public bool IsIndependent { get; init; }

    public bool IsExec { get; init; }

    /// <summary>True for EVAL and its variants. <see cref="Encode"/> encodes nothing, and plans a <see cref="ScriptedCommand"/>.</summary>
    public bool IsScript { get; init; }

    public bool IsWatch { get; init; }

    /// <summary>True for SELECT, which chooses the database of the following commands, also inside MULTI.</summary>
    public bool IsSelect { get; init; }

    public bool IsAllowedWithoutToken { get; init; }

    /// <summary>
    /// True for commands that are allowed in RESP2 while the client is subscribed, when it treats every reply as a
    /// message.
    /// </summary>
    public bool IsAllowedWhileSubscribed { get; init; }

    /// <summary>
    /// True if the command is executed even when the tenant has used up its operations of this second. Such a command
    /// keeps or releases a lock that other clients wait for.
    /// </summary>
    public bool IgnoresQuota { get; init; }

    /// <summary>True if the command may take too long for a thread that serves sockets.</summary>
    public bool IsSlow { get; init; }

    /// <summary>Returns whether the command is slow with these arguments; null if the arguments do not matter.</summary>
    public Func<RespSession, RespArguments, bool>? IsSlowWhen { get; init; }

    /// <summary>True if the command keeps its arguments until its reply, and then filters a page on this node.</summary>
    public bool IsScan { get; init; }

    /// <summary>True if the command uses no keys, although inside MULTI it waits for the transaction.</summary>
    public bool HasNoKeys { get; init; }

    /// <summary>True for commands that derive from <see cref="ReadThenWrite"/>: the first step only reads.</summary>
    public bool ReadsBeforeWriting { get; init; }

    /// <summary>With <see cref="ReadsBeforeWriting"/>: false if the command only reads with these arguments. Null if it always writes.</summary>
    public Func<RespArguments, bool>? WritesWhen { get; init; }

    /// <summary>True if the command may read keys that are not among these arguments. Null for never.</summary>
    public Func<RespArguments, bool>? ReadsOtherKeysWhen { get; init; }

    public bool IsWrite { get; } = (Flags & CommandFlags.Write) != 0;

    /// <summary>True if clients whose token can only read may not use the command. Defaults to true for writes.</summary>
    public bool NeedsWriteAccess { get; init; } = (Flags & CommandFlags.Write) != 0;

    /// <summary>True if the command works on keys of the selected database. AUTH, INFO and the commands for channels do not.</summary>
    public bool UsesDatabase => Encode is not null && NeedsGroupWhen is null && !IsAllowedWithoutToken;

    public bool NeedsGroup(RespSession session, RespArguments arguments) =>
        Encode is not null && NeedsGroupWhen?.Invoke(session, arguments) is not false;

    public bool CanWait(RespArguments arguments) => (Flags & CommandFlags.Blocking) != 0 && WaitsWhen?.Invoke(arguments) is not false;

    /// <summary>Encoder inside MULTI; null for a command that the node answers itself there.</summary>
    public CommandEncoder? EncodeInMulti => IsLocalInMulti ? null : Encode;

    /// <summary>Returns why MULTI refuses the command, or the command in its arguments; null if it does not.</summary>
    public string? DescribeRefusalInMulti(RespSession session, RespArguments arguments) => RefusalInMulti?.Invoke(session, arguments)
        ?? FindInnerCommand?.Invoke(arguments)?.DescribeRefusalInMulti(session, arguments.From(InnerCommandIndex));

    /// <summary>True if a number of arguments, including the name, is allowed.</summary>
    public bool AcceptsCount(int count) => Arity >= 0 ? count == Arity : count >= -Arity;

    /// <summary>True if the command, with this number of arguments, reads exactly one record.</summary>
    public bool ReadsOneRecord(int count) => PrepareRead is not null && (ReadArity == 0 || ReadArity == count);

    /// <summary>Adds the command's keys to a request. False if they are not all in one partition.</summary>
    public bool TryAddKeys(RespArguments arguments, ref RequestKeys keys)
    {
        if (!TryGetFirstKey(arguments, out var first))
            return true;
        var (isOnePartition, at) = (keys.TryAdd(first) && (!HasTarget || keys.TryAdd(arguments[1])), KeysOf(arguments));
        for (int i = at.First + at.Step, last = LastKeyOf(at, arguments); i <= last && isOnePartition; i += at.Step)
            isOnePartition = keys.TryAdd(arguments[i]);
        return FindInnerCommand?.Invoke(arguments) is { } inner ? inner.TryAddKeys(arguments.From(InnerCommandIndex), ref keys) && isOnePartition
            : isOnePartition;
    }

    /// <summary>
    /// Adds the indexes of the keys among the arguments to <paramref name="places"/>, each increased by <paramref
    /// name="before"/>.
    /// </summary>
    public void AddKeyIndexes(RespArguments arguments, List<int> places, int before)
    {
        var at = KeysOf(arguments);
        if (at.First == 0)
            return;
        if (HasTarget)
            places.Add(before + 1);
        for (int i = at.First, last = LastKeyOf(at, arguments); i <= last; i += at.Step)
            places.Add(before + i);
        if (FindInnerCommand?.Invoke(arguments) is { } inner)
            inner.AddKeyIndexes(arguments.From(InnerCommandIndex), places, before + InnerCommandIndex);
    }

    /// <summary>Returns the first key. False if the command has none. An empty key is valid.</summary>
    public bool TryGetFirstKey(RespArguments arguments, out ReadOnlySpan<byte> key)
    {
        var first = KeysOf(arguments).First;
        var isThere = first > 0 && first < arguments.Count;
        key = isThere ? arguments[first] : default;
        return isThere;
    }

    public int CountKeys(RespArguments arguments) => KeysOf(arguments) is not { First: > 0 } at ? 0
        : 1 + ((LastKeyOf(at, arguments) - at.First) / at.Step)
            + (FindInnerCommand?.Invoke(arguments)?.CountKeys(arguments.From(InnerCommandIndex)) ?? 0);

    public int LongestKeyLength(RespArguments arguments)
    {
        var at = KeysOf(arguments);
        if (at.First == 0)
            return 0;
        var last = LastKeyOf(at, arguments);
        var longest = HasTarget ? arguments[1].Length : 0;
        for (var i = at.First; i <= last; i += at.Step)
            longest = Math.Max(longest, arguments[i].Length);
        return FindInnerCommand?.Invoke(arguments) is { } inner
            ? Math.Max(longest, inner.LongestKeyLength(arguments.From(InnerCommandIndex))) : longest;
    }

    private KeyPositions KeysOf(RespArguments arguments) => FindKeys is null ? Keys : FindKeys(arguments);

    private static int LastKeyOf(KeyPositions at, RespArguments arguments) =>
        Math.Min(at.Last >= 0 ? at.Last : arguments.Count + at.Last, arguments.Count - 1);
}
