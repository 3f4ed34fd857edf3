using RaftKv.Consensus.Groups.Clock;
using RaftKv.Consensus.Raft;
using RaftKv.Engine.Budgets;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Machine;
using RaftKv.Engine.State.Transactions;

namespace RaftKv.Consensus.Groups.Transactions;

/// <summary>
/// Keys that a leader keeps unchanged for the next attempts of transactions that have lost a conflict. Reservations only delay writes, and are
/// not replicated: each commit still checks its reads. Used by the shard's thread only.
/// </summary>
/// <remarks>
/// Invariant: a write waits only for reservations that were granted before it came, however many others wait (<c>KeyReservationTests</c>).
/// Invariant: the commit of a reservation waits for no reservation, so two holders never wait for each other (<c>KeyReservationTests</c>).
/// </remarks>
internal sealed class KeyReservations(uint group, StateMachine machine, RaftCore core, ShardTime time, Action retryWrites)
{
    /// <summary>Further keys of a command count as reserved without a comparison.</summary>
    private const int MaxComparedKeys = 256;

    /// <summary>Nanoseconds for which the commit of any reservation may pass a waiting request.</summary>
    private const long PassingTime = 700_000_000;

    private readonly Dictionary<uint, ReservationQueue> _queues = [];

    // What Inspect has found: granted reservations that the command conflicts with, and the reservations that it ends.
    private readonly HashSet<Reservation> _affected = [];
    private readonly Dictionary<uint, ulong> _ended = [];
    private int _comparedKeys;
    private bool _isVote;

    public bool HasAny => _queues.Count > 0;

    /// <summary>Monotonic time of the next <see cref="Expire"/>.</summary>
    public long NextDeadline { get; private set; } = long.MaxValue;

    /// <summary>True for a query that must go to <see cref="Serve"/> on the leader.</summary>
    public static bool IsRequest(Operation read) => CommandEnvelope.Kind(read.Command.Span) is CommandKind.ReserveKeys or CommandKind.EndReservation;

    /// <summary>Takes over a request that the state machine has answered with Ok.</summary>
    /// <param name="memory">An empty account of the tenant. A reservation gets only spare memory.</param>
    public void Serve(Operation request, MemoryAccount.Allotment memory)
    {
        var partition = CommandEnvelope.Partition(request.Command.Span);
        var body = request.Command.Span[CommandEnvelope.Size..];
        if (CommandEnvelope.Kind(request.Command.Span) == CommandKind.EndReservation)
        {
            EndReservationCommand.TryRead(body, out var end);
            End(partition, end.Id);
            request.Complete(OperationStatus.Completed, null);
            return;
        }

        ReserveKeysCommand.TryRead(body, out var command);
        // A request that is sent again must not wait for its first copy.
        End(partition, command.Id);
        var reservation = new Reservation(request, command, memory, time.Now);
        if (!memory.TryGrowAhead(reservation.Bytes))
        {
            reservation.End(ReservationAnswer.Refused, time.Now);
            return;
        }

        if (!_queues.TryGetValue(partition, out var queue))
            _queues.Add(partition, queue = new ReservationQueue());
        NextDeadline = Math.Min(NextDeadline, reservation.Deadline);
        queue.Add(reservation, time.Now);
    }

    /// <summary>True if a command that came at <paramref name="since"/> conflicts with a reservation.</summary>
    /// <param name="passesAfter">
    /// Null unless the command is the commit of a reservation. Requests that came after this time may be waiting for it, so it must pass them.
    /// </param>
    public bool MustWait(ReadOnlySpan<byte> command, long since, out long? passesAfter)
    {
        Inspect(command);
        passesAfter = _ended.Count == 0 ? null : Math.Min(since - PassingTime, _ended.Min(ended => GrantTimeOf(ended.Key, ended.Value)));
        return passesAfter is null && _affected.Any(reservation => reservation.GrantedAt < since);
    }

    public void OnProposed(ReadOnlySpan<byte> command, ulong index)
    {
        Inspect(command);
        foreach (var (partition, id) in _ended)
            End(partition, id);
        // The next reservations are granted now.
        if (_ended.Count > 0)
            Inspect(command);
        foreach (var reservation in _affected)
        {
            reservation.AwaitedIndex = index;
            if (_isVote)
                reservation.AwaitedVotes.Add(new VoteId(group, CommandEnvelope.Session(command), CommandEnvelope.Sequence(command)));
        }
    }

    /// <summary>Grants reservations, and answers those whose earlier writes have ended. Call it after the waiting writes were retried.</summary>
    public void AnswerGranted()
    {
        foreach (var queue in _queues.Values)
        {
            queue.GrantNext(time.Now, core.LastIndex);
            foreach (var reservation in queue.Granted)
            {
                if (reservation.Request is null || reservation.AwaitedIndex > machine.Applied.Index
                    || reservation.AwaitedVotes.Exists(vote => machine.FindPrepared(vote) is not null))
                    continue;
                reservation.Answer(ReservationAnswer.Granted, time.Now);
                NextDeadline = Math.Min(NextDeadline, reservation.Deadline);
            }
        }
    }

    /// <summary>Answers the requests that have waited long enough, and ends the reservations whose time is over.</summary>
    public void Expire(long now)
    {
        foreach (var (partition, queue) in _queues)
        {
            foreach (var late in queue.Granted.Where(reservation => reservation.Deadline <= now))
                late.Answer(ReservationAnswer.Granted, now);
            Remove(partition, queue, reservation => reservation.Deadline <= now, ReservationAnswer.NotYet);
        }

        NextDeadline = _queues.Values.SelectMany(static queue => queue.All).Min(static reservation => (long?)reservation.Deadline) ?? long.MaxValue;
    }

    /// <summary>Ends all reservations. The waiting callers ask the next leader.</summary>
    public void EndAll()
    {
        foreach (var (partition, queue) in _queues)
            Remove(partition, queue, static _ => true, ReservationAnswer.NotYet);
        NextDeadline = long.MaxValue;
    }

    private long GrantTimeOf(uint partition, ulong id) => _queues[partition].Granted.Find(granted => granted.Id == id)?.GrantedAt ?? long.MaxValue;

    private void End(uint partition, ulong id)
    {
        if (_queues.TryGetValue(partition, out var queue))
            Remove(partition, queue, reservation => reservation.Id == id, ReservationAnswer.Refused);
    }

    private void Remove(uint partition, ReservationQueue queue, Predicate<Reservation> matches, ReservationAnswer answer)
    {
        if (queue.Remove(matches, answer, time.Now))
        {
            queue.GrantNext(time.Now, core.LastIndex);
            retryWrites();
        }

        if (queue.IsEmpty)
            _queues.Remove(partition);
    }

    private void Inspect(ReadOnlySpan<byte> command)
    {
        _affected.Clear();
        _ended.Clear();
        _comparedKeys = 0;
        if (command.Length < CommandEnvelope.Size)
            return;
        _isVote = CommandEnvelope.Kind(command) == CommandKind.PrepareTransaction;
        if (!CommandBatches.TryRead(command, out var batches))
        {
            if (_queues.TryGetValue(CommandEnvelope.Partition(command), out var only))
                Inspect(only, CommandEnvelope.Kind(command), command[CommandEnvelope.Size..]);
            return;
        }

        while (batches.TryReadNext(out var partition, out var batch))
        {
            if (!_queues.TryGetValue(partition, out var queue))
                continue;
            var parts = batch.Parts;
            for (var i = 0u; _isVote && i < batch.ConditionCount && BatchCommand.TryReadCondition(ref parts, out _, out var key); i++)
                Compare(queue, key, key, isWrite: false);
            foreach (var (kind, body) in batch)
            {
                if (kind == CommandKind.EndReservation && EndReservationCommand.TryRead(body, out var end))
                    _ended[partition] = end.Id;
                else
                    Inspect(queue, kind, body);
            }

            if (_comparedKeys > MaxComparedKeys)
                _affected.UnionWith(queue.Granted);
        }
    }

    private void Inspect(ReservationQueue queue, CommandKind kind, ReadOnlySpan<byte> body)
    {
        // A lock can lie in a reserved range, but no delegate reads it.
        if (_comparedKeys > MaxComparedKeys || (kind.IsReadOnly() && !_isVote) || kind.IsUrgent() || kind.PassesRanges())
            return;
        if (kind == CommandKind.RangeRequire && RangeRequireCommand.TryRead(body, out var range))
        {
            Compare(queue, range.From, range.End.IsEmpty ? KeyCover.NoEnd.Span : range.End, isWrite: false);
            return;
        }

        foreach (var key in CommandTable.ReadKeys(kind, body))
            Compare(queue, key, key, isWrite: !kind.IsReadOnly());
        if (_comparedKeys > MaxComparedKeys)
            _affected.UnionWith(queue.Granted);
    }

    /// <summary>A vote also holds the keys that it only reads, which would block the commit of a reservation that writes them.</summary>
    private void Compare(ReservationQueue queue, ReadOnlySpan<byte> first, ReadOnlySpan<byte> last, bool isWrite)
    {
        if (++_comparedKeys > MaxComparedKeys)
            return;
        foreach (var reservation in queue.Granted)
        {
            if ((isWrite && reservation.Reads.Overlaps(first, last)) || (_isVote && reservation.Writes.Overlaps(first, last)))
                _affected.Add(reservation);
        }
    }
}
