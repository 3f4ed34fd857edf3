using RaftKv.Engine.State.Commands;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Transactions;

namespace RaftKv.Engine.State.Machine;

/// <summary>
/// The keys and partitions that an encoded command uses. The leader compares them with the keys of prepared transactions to
/// decide whether the command must wait. One object is reused for many commands.
/// </summary>
/// <remarks>
/// Invariant: it contains every user key that the command's entry may change, unless a transaction cannot hold the key. Test:
/// <c>ScopeProperties</c>. Keys that are removed because they expire or their lease ends are not included: that removal skips held keys.
/// The same holds for the receipts of a queue, and for the queue when the end of a transaction redeems them or adds its messages.
/// </remarks>
public sealed class CommandScope
{
    /// <summary>Number of conditions of a batch that can be shared. Each costs a lookup in the store.</summary>
    private const int MaxSharedConditions = 16;

    private StateMachine? _machine;
    private bool _isVote;

    /// <summary>Keys, by <see cref="HeldKey.HashOf"/>.</summary>
    public List<ulong> Keys { get; } = [];

    /// <summary>
    /// Keys of conditions that other commands may test at the same time. <see cref="Keys"/> has them only if the command uses them again.
    /// </summary>
    public List<ulong> SharedKeys { get; } = [];

    /// <summary>
    /// <see cref="UsedQueue.CompletionsOf"/> for each key, because any of them may be a queue. The work on a queue adds none: it need not wait
    /// for transactions that add or complete messages. The list also has the other hashes that must be free, but that the command does not hold.
    /// </summary>
    public List<ulong> AwaitedCompletions { get; } = [];

    /// <summary><see cref="UsedQueue.CompletionsOf"/> for the queues of which a vote adds or completes a message.</summary>
    public List<ulong> Completions { get; } = [];

    /// <summary>Hash of the queue whose new messages a query awaits, although it passes completions; null if there is none.</summary>
    public ulong? PeekedQueue { get; private set; }

    /// <summary>Partitions of which the command uses all keys.</summary>
    public List<uint> Partitions { get; } = [];

    /// <summary>Partitions of a batch or transaction.</summary>
    public List<uint> BatchPartitions { get; } = [];

    /// <summary>True if the command changes none of the keys, so that transactions that only read them do not delay it.</summary>
    public bool IsReadOnly { get; private set; }

    /// <summary>True if the command requires a range of keys: see <see cref="RangeScope"/>.</summary>
    public bool HasRanges { get; private set; }

    /// <summary>Hash of a key that <see cref="Read"/> looks for; 0 for none.</summary>
    public ulong SearchedHash { get; init; }

    /// <summary>The key with the hash <see cref="SearchedHash"/>, if the command names it.</summary>
    public byte[]? FoundKey { get; private set; }

    /// <summary>Reads an encoded command and replaces the result of the previous one.</summary>
    /// <param name="command">The command.</param>
    /// <param name="machine">The state that decides the <see cref="SharedKeys"/>; null for none.</param>
    public void Read(ReadOnlySpan<byte> command, StateMachine? machine = null)
    {
        _machine = machine;
        SharedKeys.Clear();
        Keys.Clear();
        AwaitedCompletions.Clear();
        Completions.Clear();
        Partitions.Clear();
        BatchPartitions.Clear();
        IsReadOnly = true;
        HasRanges = false;
        PeekedQueue = null;
        if (command.Length < CommandEnvelope.Size)
            return;
        _isVote = CommandEnvelope.Kind(command) == CommandKind.PrepareTransaction;
        if (!CommandBatches.TryRead(command, out var batches))
        {
            Add(CommandEnvelope.Partition(command), CommandEnvelope.Kind(command), command[CommandEnvelope.Size..]);
            return;
        }

        while (batches.TryReadNext(out var partition, out var batch))
        {
            BatchPartitions.Add(partition);
            Add(partition, batch);
        }
    }

    /// <summary>Like <see cref="Read"/>, but a scan or count uses only its range if that can be compared with all hidden keys.</summary>
    public void ReadQuery(ReadOnlySpan<byte> query, StateMachine machine)
    {
        Read(query);
        if (Keys is [var queue] && CommandEnvelope.Kind(query) == CommandKind.QueuePeek)
            PeekedQueue = queue;
        if (Partitions is not [var partition] || CommandEnvelope.Kind(query) is not (CommandKind.Scan or CommandKind.CountRange)
            || !machine.AreHiddenKeysKnown(partition))
            return;
        Partitions.Clear();
        HasRanges = true;
    }

    private void Add(uint partition, ReadOnlySpan<byte> key, bool passesCompletions = false, bool isShared = false)
    {
        var hash = HeldKey.HashOf(partition, key);
        (isShared ? SharedKeys : Keys).Add(hash);
        if (!passesCompletions)
            AwaitedCompletions.Add(UsedQueue.CompletionsOf(hash));
        else if (_isVote)
            AwaitedCompletions.Add(UsedQueue.AdditionsOf(hash));
        if (hash == SearchedHash)
            FoundKey = key.ToArray();
    }

    private void AddSharedQueue(uint partition, CommandKeys keys)
    {
        foreach (var key in keys)
        {
            var hash = HeldKey.HashOf(partition, key);
            AwaitedCompletions.Add(hash);
            Completions.Add(UsedQueue.CompletionsOf(hash));
            Completions.Add(UsedQueue.AdditionsOf(hash));
        }
    }

    private void Add(uint partition, in BatchCommand batch)
    {
        var parts = batch.Parts;
        // Each part is an access. A batch with more parts ends at the ceiling, without an effect.
        var count = 0u;
        for (; count < Math.Min(batch.ConditionCount, CommandLimits.AccessCeiling); count++)
        {
            BatchCommand.TryReadCondition(ref parts, out var revision, out var key);
            Add(partition, key, isShared: count < MaxSharedConditions && _machine?.CanShareCondition(partition, key, revision) is true);
        }

        while (count++ < CommandLimits.AccessCeiling && BatchCommand.TryReadCommand(ref parts, out var kind, out var body))
            Add(partition, kind, body);
    }

    private void Add(uint partition, CommandKind kind, ReadOnlySpan<byte> body)
    {
        if (kind == CommandKind.Expected)
            RequiredCommand.Unwrap(ref kind, ref body);
        IsReadOnly &= kind.IsReadOnly();
        if (kind.Has(CommandTraits.IgnoresTransactions))
            return;
        RequiredCommand.Unwrap(ref kind, ref body);
        var definition = CommandTable.Find(kind);
        var keys = CommandTable.ReadKeys(kind, body);
        if (definition?.ListQueueIds is { } listIds && keys.GetEnumerator() is var due && due.MoveNext())
        {
            var isShared = _isVote && definition.SharesQueue?.Invoke(body) == true;
            listIds(body, HeldKey.HashOf(partition, due.Current), isShared ? Keys : AwaitedCompletions);
            if (isShared)
            {
                AddSharedQueue(partition, keys);
                return;
            }
        }

        if (_isVote && definition?.ReadVoteKeys is { } read)
        {
            if (keys.GetEnumerator() is var queue && queue.MoveNext())
                Completions.Add(UsedQueue.CompletionsOf(HeldKey.HashOf(partition, queue.Current)));
            keys = read(body);
        }

        if (kind == CommandKind.RangeRequire)
            HasRanges = true;
        else if (keys.IsEmpty)
            Partitions.Add(partition);
        foreach (var key in keys)
            Add(partition, key, definition?.PassesCompletions == true);
    }
}
