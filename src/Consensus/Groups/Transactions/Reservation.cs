using RaftKv.Engine.Budgets;
using RaftKv.Engine.State.Commands.Transactions;
using RaftKv.Engine.State.Transactions;

namespace RaftKv.Consensus.Groups.Transactions;

/// <summary>One attempt of a transaction in a <see cref="ReservationQueue"/>. Times are monotonic nanoseconds.</summary>
internal sealed class Reservation
{
    /// <summary>Longest time without an answer. A waiting caller then asks again, so a dead one leaves the queue.</summary>
    private const long MaxWait = 200_000_000;

    /// <summary>Approximate memory of a reservation and of each interval, beside the command and the keys.</summary>
    private const int OwnBytes = 512, IntervalBytes = 80;

    private readonly long _duration;
    private readonly MemoryAccount.Allotment _memory;

    public Reservation(Operation request, ReserveKeysCommand command, MemoryAccount.Allotment memory, long now)
    {
        (Request, Id, Reads, Writes) = (request, command.Id, command.Reads, command.Writes);
        (BeganAt, _duration) = (now - (command.Age * 1_000_000L), command.Duration * 1_000_000L);
        (Deadline, _memory) = (Math.Min(now + MaxWait, request.Deadline), memory);
        Bytes = OwnBytes + (2 * request.Command.Length) + (IntervalBytes * (Reads.Count + Writes.Count));
    }

    public ulong Id { get; }

    public KeyCover Reads { get; }

    public KeyCover Writes { get; }

    public long BeganAt { get; }

    public int Bytes { get; }

    /// <summary>The request; null after its answer.</summary>
    public Operation? Request { get; private set; }

    /// <summary>Latest time of the answer. After the answer, the end of the reservation.</summary>
    public long Deadline { get; private set; }

    /// <summary>Writes that arrive after this time wait.</summary>
    public long GrantedAt { get; private set; }

    /// <summary>Index of the last entry that may change the keys. The answer waits until it is applied.</summary>
    public ulong AwaitedIndex { get; set; }

    /// <summary>Votes that hold the keys. The answer waits until their transactions have ended.</summary>
    public List<VoteId> AwaitedVotes { get; } = [];

    /// <summary>Id of the reservation that this one was found to wait for; null if it must be compared again.</summary>
    public ulong? AwaitedId { get; set; }

    public bool ConflictsWith(Reservation other) => Reads.Overlaps(other.Writes) || other.Reads.Overlaps(Writes) || Writes.Overlaps(other.Writes);

    public void Grant(long now, ulong lastIndex) =>
        (GrantedAt, AwaitedIndex, Deadline) = (now, lastIndex, Math.Min(now + MaxWait, Request!.Deadline));

    /// <summary>Frees the memory, and answers a request that still waits.</summary>
    public void End(ReservationAnswer answer, long now)
    {
        _memory.Dispose();
        Answer(answer, now);
    }

    /// <summary>Completes the request, unless it has its answer.</summary>
    public void Answer(ReservationAnswer answer, long now)
    {
        if (Request is not { } request)
            return;
        (Request, Deadline) = (null, now + _duration);
        ReserveKeysCommand.SetAnswer(request.Result, answer);
        request.Complete(OperationStatus.Completed, null);
    }
}
