using System.Text;
using RaftKv.Engine;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;
using RaftKv.Engine.State.Transactions;

namespace RaftKv.Consensus.Groups.Transactions;

/// <summary>One group that takes part in a transaction. The same request is used for each step.</summary>
/// <param name="parts">The parts of the batch that concern the group's partitions.</param>
/// <param name="answered">Called after each step, on any thread.</param>
internal sealed class Participant(uint group, IReadOnlyList<TransactionPart> parts, Action<Participant> answered) : Operation
{
    private const int LongestName = 100;

    private int _announcedBytes;

    /// <summary>The parts of the batch that concern the group's partitions.</summary>
    public IReadOnlyList<TransactionPart> Parts => parts;

    /// <summary>The id of the group's vote, once it is reserved.</summary>
    public VoteId Vote { get; set; }

    /// <summary>When the results were read, for a read-only transaction: the group's log index and log time.</summary>
    public (ulong Index, long Time) ReadAt { get; set; }

    /// <summary>The encoded batch of each partition.</summary>
    public IReadOnlyList<(uint Partition, ReadOnlyMemory<byte> Batch)> Batches => [.. parts.Select(p => (p.Route.Partition, p.Batch))];

    /// <summary>Status of the group's reply; Malformed if there is none.</summary>
    public ResultStatus ReplyStatus =>
        Status == OperationStatus.Completed && Result.Length > 0 ? (ResultStatus)Result.Span[0] : ResultStatus.Malformed;

    /// <summary>True if the group has voted for the transaction, or has served its read.</summary>
    public bool HasAccepted => Status == OperationStatus.Completed && ReplyStatus == ResultStatus.Ok;

    /// <summary>True if the group has not voted for the transaction and never will.</summary>
    /// <remarks>
    /// Without a reply, or if the group has forgotten the vote's session, an earlier copy of the request may have been
    /// applied. A leader that refuses a command before proposing it speaks only for itself, so after a second attempt
    /// its refusal is not conclusive either.
    /// </remarks>
    public bool HasRejected => Status is OperationStatus.Unavailable or OperationStatus.Deferred
        || (Status == OperationStatus.Completed && ReplyStatus is not (ResultStatus.Ok or ResultStatus.Forgotten)
            && (Attempts <= 1 || ReplyStatus is not (ResultStatus.UnknownSession or ResultStatus.Conflict)));

    /// <summary>Length of the result, if the group has rejected its part because that exceeds its limit; otherwise 0.</summary>
    public int OversizedBytes => Math.Max(NeededBytes, CommandLink.NeededBytes(Result.Span));

    /// <summary>The growth of the group's part, if the group has rejected it because of its <see cref="GrowthLimits"/>.</summary>
    public NetGrowth? ReportedGrowth => Status == OperationStatus.Completed ? NetGrowth.FromResult(Result.Span) : null;

    /// <summary>The operation of the whole transaction.</summary>
    public Operation? Caller { get; init; }

    /// <summary>True for each read of a read-only transaction but the first.</summary>
    public bool IsLaterRead { get; set; }

    /// <summary>The first read of the pass, unless this is it. After its refusal, the others are of no use.</summary>
    public Participant? FirstRead { get; set; }

    /// <summary>
    /// False for one read of each group, which pays for its keys. For all groups but the first, that is the read of the second pass: until then, the
    /// quota can refuse the transaction.
    /// </summary>
    public bool IsFreeRead { get; set; }

    /// <summary>Explains an outcome that is neither accepted nor rejected.</summary>
    public Refusal UnknownReason =>
        Refusal ?? new(RefusalKind.NoLeader, $"group {group} was asked more than once and has forgotten its earlier answer");

    /// <summary>Asks the transaction's caller for so many more bytes of results; null unless the group is read.</summary>
    public Func<int, bool>? TryAddResultBytes { get; set; }

    /// <summary>True if the transaction's caller needs the length of a result before the read.</summary>
    public bool AsksFirst { get; set; }

    internal override bool CanPartitionMove => true;

    protected internal override bool NeedsResultLength => AsksFirst;

    public void Submit(IOperationExecutor executor, OperationKind kind, long deadline, long notBefore = 0)
    {
        (Kind, Route, Deadline, NotBefore) = (kind, new PartitionRoute(group, parts[0].Route.Partition), deadline, notBefore);
        executor.Submit(this);
    }

    /// <summary>Describes the conflicting key and transaction for an error message.</summary>
    public string? DescribeConflict(KeyConflict held)
    {
        var scope = new CommandScope { SearchedHash = held.Key };
        scope.Read(Command.Span);
        if (scope.FoundKey is not { } key)
            return null;
        var name = PrintableText.Of(Encoding.UTF8.GetString(key.AsSpan(0, Math.Min(key.Length, LongestName))));
        return held.Transaction == default ? $"other transactions wait for key '{name}'" : $"transaction {held.Transaction} held key '{name}'";
    }

    /// <summary>Distributes the results to the parts.</summary>
    public void SetResults(IReadOnlyList<byte[]> results)
    {
        for (var i = 0; i < parts.Count; i++)
            parts[i].Result = results[i];
        Result.Dispose();
    }

    protected internal override bool HasRoom(int resultBytes)
    {
        var more = resultBytes - _announcedBytes;
        _announcedBytes += Math.Max(more, 0);
        return more <= 0 || TryAddResultBytes?.Invoke(more) is not false;
    }

    protected internal override void OnCompleted() => answered(this);
}
