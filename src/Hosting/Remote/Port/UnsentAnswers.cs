using RaftKv.Engine.Budgets;

namespace RaftKv.Hosting.Remote;

/// <summary>Keeps the memory of a connection's answers reserved until they are sent. Thread-safe.</summary>
internal sealed class UnsentAnswers
{
    /// <summary>Bytes of short answers that need no allotment, and the limit of all answers.</summary>
    private const int FewBytes = 32 << 10, MaxBytes = 8 << 20;

    private readonly Lock _gate = new();

    // Each long answer is sent when _sent has reached its end.
    private readonly Queue<(long End, int Length, MemoryAccount.Allotment Memory)> _long = new();
    private long _bytes, _longBytes, _sent;

    public long Bytes => Volatile.Read(ref _bytes);

    /// <summary>The allotment for all short answers; null until the tenant is known.</summary>
    public MemoryAccount.Allotment? ShortAnswers { get; set; }

    /// <summary>True if another answer may wait for the client.</summary>
    public bool HasRoom()
    {
        if (Bytes <= FewBytes)
            return true;
        lock (_gate)
        {
            var steps = (_bytes - _longBytes) / FewBytes;
            return _bytes < MaxBytes && (steps <= 0 || ShortAnswers?.TryGrowAhead(RequestMemory.ReplyCopies * steps * FewBytes) is true);
        }
    }

    /// <summary>Takes the allotment of an answer that was just passed to the channel.</summary>
    public void Keep(MemoryAccount.Allotment memory, int length)
    {
        lock (_gate)
        {
            _long.Enqueue((_sent + _bytes, length, memory));
            _longBytes += length;
            Add(0);
        }
    }

    /// <summary>Charges a wait to all unsent answers. False if the client has to be disconnected.</summary>
    public bool TryCharge(TimeSpan waited)
    {
        lock (_gate)
        {
            foreach (var answer in _long)
            {
                if (!answer.Memory.TryCharge(waited))
                    return false;
            }

            return ShortAnswers?.TryCharge(waited) is not false;
        }
    }

    /// <summary>Counts queued bytes. Negative bytes were sent or dropped.</summary>
    public void Add(int bytes)
    {
        lock (_gate)
        {
            _bytes += bytes;
            _sent -= Math.Min(bytes, 0);
            while (_long.TryPeek(out var answer) && answer.End <= _sent)
            {
                _longBytes -= _long.Dequeue().Length;
                answer.Memory.Dispose();
            }

            if (_bytes <= FewBytes && ShortAnswers is { Bytes: > 0 })
                ShortAnswers.Shrink(0);
        }
    }
}
