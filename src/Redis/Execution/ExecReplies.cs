using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using RaftKv.Consensus.Groups;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Encoding;
using RaftKv.Redis.Channels;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Execution;

/// <summary>
/// Writes the reply of one EXEC from the result of its batch. It belongs to the EXEC's operation, so that several can be in flight.
/// Invariant: if the result of an EXEC is a success, its messages are published once, also if the client is gone (ClusterPublishTests).
/// </summary>
internal sealed class ExecReplies
{
    /// <summary>Reply to a queued command: from results of the batch, or from the node itself.</summary>
    private readonly record struct Answer(ReplyPlan Plan)
    {
        /// <summary>The command, if the node answers it itself. Its arguments are in <see cref="_localRanges"/>.</summary>
        public RespCommand? Local { get; init; }

        /// <summary>Index of its first argument.</summary>
        public int FirstRange { get; init; }

        public int RangeCount { get; init; }

        /// <summary>Index of its first command in the batch.</summary>
        public int First { get; init; }

        public int Commands { get; init; }
    }

    /// <summary>Refused commands that one EXEC may leave out. Each costs another log entry.</summary>
    private const int MaxRemoved = 16;

    /// <summary>Capacity of the lists that a free operation keeps.</summary>
    private const int UsualItems = 16, MaxKeptItems = 1024;

    private readonly List<Answer> _answers = [];

    // Arguments of the commands that the node answers itself.
    private readonly List<byte> _localBytes = [];
    private readonly List<ArgumentRange> _localRanges = [];
    private int _removedCount;

    public static ReplyFormat Format { get; } = static (RespSession session, RespOperation operation, in ReplyPlan _, ref ResultCursor results) =>
        operation.ExecReplies.Write(session, operation, ref results);

    /// <summary>Router of the keys, if they are in one database.</summary>
    public IKeyRouter? Router { get; set; }

    /// <summary>For an EXEC over several databases: a router for each condition of its batch, then for each command. Otherwise empty.</summary>
    public List<IKeyRouter> Routers { get; } = [];

    /// <summary><see cref="Routers"/>, or null if there are none.</summary>
    public IReadOnlyList<IKeyRouter>? RoutersOfParts => Routers.Count > 0 ? Routers : null;

    /// <summary>Number of queued commands.</summary>
    public int Count => _answers.Count;

    public bool IsSlow => _answers.Exists(static a => a.Plan.IsSlow);

    /// <summary>Memory that is kept until the reply, bytes.</summary>
    public long Bytes =>
        _localBytes.Capacity + ((long)Unsafe.SizeOf<ArgumentRange>() * _localRanges.Capacity) + ((long)Unsafe.SizeOf<Answer>() * _answers.Capacity);

    public int MessageCount { get; private set; }

    /// <summary>True if a completed operation is an EXEC with messages that has taken effect.</summary>
    public static bool HasMessages(RespOperation operation) =>
        operation.IsExec && operation.ExecReplies.MessageCount > 0
        // An operation that was never submitted has the status of its last use, and no result.
        && (operation.Plan.IsLocal || operation is { Status: OperationStatus.Completed, Result.Span: [(byte)ResultStatus.Ok, ..] });

    /// <summary>Publishes the messages at the first call. Returns the last question that other nodes have yet to answer, or null.</summary>
    public NodeQuestion? PublishOnce(RespSession session, RespOperation operation)
    {
        if (MessageCount == 0)
            return null;
        // Nodes answer in order, so the last question usually ends last.
        NodeQuestion? last = null;
        var numbers = MessageNumbers.Of(operation);
        foreach (var message in _answers.SelectMany(static a => a.Plan.Messages ?? []))
            last = message.PublishOnce(session, numbers.Take(session)).OpenQuestion ?? last;
        return last;
    }

    /// <summary>Adds a command that was encoded as a range of the batch's commands.</summary>
    public void Add(in ReplyPlan plan, int first, int commands)
    {
        _answers.Add(new Answer(plan) { First = first, Commands = commands });
        MessageCount += plan.Messages?.Length ?? 0;
    }

    /// <summary>Returns <see cref="ReplyPlan.WorkBytes"/> of the EXEC. Its whole result may belong to the most costly command.</summary>
    public Func<long, long>? CombineWorkBytes()
    {
        var costs = _answers.Select(static a => a.Plan.WorkBytes).OfType<Func<long, long>>().Distinct().ToArray();
        return costs.Length == 0 ? null : read => costs.Max(cost => cost(read));
    }

    /// <summary>Adds a command that the node answers itself.</summary>
    public void AddLocal(RespCommand command, RespArguments arguments)
    {
        _answers.Add(new Answer(default) { Local = command, FirstRange = _localRanges.Count, RangeCount = arguments.Count });
        for (var i = 0; i < arguments.Count; i++)
        {
            _localRanges.Add(new ArgumentRange(_localBytes.Count, arguments[i].Length));
            _localBytes.AddRange(arguments[i]);
        }
    }

    /// <summary>Prepares for another EXEC. An idle connection does not keep the memory of a long one.</summary>
    public void Clear(bool keepsLarge)
    {
        var kept = keepsLarge ? MaxKeptItems : UsualItems;
        Clear(_answers, kept);
        Clear(_localBytes, MaxKeptItems);
        Clear(_localRanges, kept);
        Clear(Routers, kept);
        Router = null;
        _removedCount = MessageCount = 0;
    }

    private static void Clear<T>(List<T> items, int keptCapacity)
    {
        items.Clear();
        if (items.Capacity > keptCapacity)
            items.Capacity = 0;
    }

    /// <summary>
    /// Writes the replies. False if a refused command was removed and the transaction is submitted again, or if the replies wait for
    /// other nodes.
    /// </summary>
    private bool Write(RespSession session, RespOperation operation, ref ResultCursor results)
    {
        if (operation.Plan.IsLocal || operation.HasWaited || results.Overall.Status == ResultStatus.Ok)
            return TryWriteList(session, operation, ref results);

        if (operation.Plan.HandlesRefusals
            && results.Overall.Status is ResultStatus.WrongKind or ResultStatus.StaleToken or ResultStatus.QuotaExceeded or ResultStatus.TooLarge
                or ResultStatus.StreamRefused
            && !results.Overall.FailedOnCondition && _removedCount < MaxRemoved)
        {
            if (!TryRemoveRefused(operation, results.Overall))
                return TryWriteList(session, operation, ref results);

            // The remaining commands use the same keys or fewer.
            if (operation.IsTransaction && RoutersOfParts is { } keys)
                operation.AddressTransaction(keys);
            else if (operation.IsTransaction)
                operation.AddressTransaction(Router!);
            return false;
        }

        if (results.Overall.Status == ResultStatus.ConditionFailed)
            session.Writer.NullArray();
        // The details of these refusals are in the result of the command.
        else if (results.Overall.Status is ResultStatus.QuotaExceeded or ResultStatus.StreamRefused)
            session.Writer.Error(Replies.Describe(results.Failure));
        else
            session.Writer.Error(Replies.Describe(results.Overall));
        return true;
    }

    /// <summary>Removes the refused command from the batch. Its reply is the refusal. False if nothing is left to submit.</summary>
    private bool TryRemoveRefused(RespOperation operation, CommandResult refusal)
    {
        _removedCount++;
        var number = (int)refusal.FailedNumber;
        var place = _answers.FindIndex(a => number >= a.First && number < a.First + a.Commands);
        var (first, count) = (_answers[place].First, _answers[place].Commands);
        _answers[place] = new Answer(ReplyPlan.Fail(Replies.Describe(refusal.FailedResult)));
        for (var i = place + 1; i < _answers.Count; i++)
            _answers[i] = _answers[i] with { First = _answers[i].First - count };

        using var without = new PooledBuffer();
        var isBatch = BatchCommand.TryRead(operation.Command.Span[CommandEnvelope.Size..], out var batch);
        Invariant.That(isBatch, "an EXEC is no batch");
        var builder = new BatchBuilder(without);
        var parts = batch.Parts;
        for (var i = 0; i < batch.ConditionCount; i++)
        {
            BatchCommand.TryReadCondition(ref parts, out var revision, out var key, out var value);
            builder.AddCondition(key, revision, value);
        }

        for (var i = 0; i < batch.CommandCount; i++)
        {
            BatchCommand.TryReadCommand(ref parts, out var kind, out var body);
            if (i < first || i >= first + count)
                builder.Add(kind, body);
        }

        if (Routers.Count > 0)
            Routers.RemoveRange((int)batch.ConditionCount + first, count);
        operation.Command.Clear();
        operation.Command.Write(without.Span);
        return batch.CommandCount > count || batch.ConditionCount > 0;
    }

    /// <summary>Publishes the messages, and writes the replies when the other nodes have counted their subscribers.</summary>
    private bool TryWriteList(RespSession session, RespOperation operation, ref ResultCursor results)
    {
        if (operation.WaitsFor(PublishOnce(session, operation)))
            return false;
        WriteList(session, operation, ref results);
        // EXEC counted as executed when it was submitted. CLIENT REPLY SKIP in the queue applies to the command
        // after EXEC.
        session.Channel.OnCommandExecuted();
        return true;
    }

    public void WriteList(RespSession session, RespOperation operation, ref ResultCursor results)
    {
        session.Writer.Array(_answers.Count);
        var room = (long)session.Server.Limits.MaxLocalReplyBytes;
        foreach (var answer in _answers)
        {
            if (answer.Plan.Error is { } error)
                session.Writer.Error(error);
            else if (answer.Plan.Write is { } write)
                write(session, operation, answer.Plan, ref results);
            else
                WriteLocal(session, answer.Local!, ArgumentsOf(answer), ref room);
        }
    }

    /// <summary>
    /// Executes a command that the node answers itself. It runs only now, so a refused EXEC does not change the
    /// connection.
    /// </summary>
    public static void WriteLocal(RespSession session, RespCommand command, RespArguments arguments, ref long room)
    {
        if (room <= 0)
        {
            session.Writer.Error($"ERR the command was not executed: replies of commands without keys are over the limit of "
                + $"{session.Server.Limits.MaxLocalReplyBytes} bytes in a transaction");
            return;
        }

        var before = session.Writer.Written;
        command.Handle!(session, arguments);
        room -= session.Writer.Written - before;
    }

    private RespArguments ArgumentsOf(Answer answer) =>
        new(CollectionsMarshal.AsSpan(_localBytes), CollectionsMarshal.AsSpan(_localRanges).Slice(answer.FirstRange, answer.RangeCount));
}
