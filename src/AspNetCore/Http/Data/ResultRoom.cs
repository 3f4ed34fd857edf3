using RaftKv.Engine.Budgets;

namespace RaftKv.AspNetCore.Http;

/// <summary>Reserves memory for the results of consecutive reads, before they are delivered. An instance serves one attempt.</summary>
/// <param name="memory">The request's allotment.</param>
/// <param name="keptBytes">Length of the results that the request has already.</param>
/// <param name="maxResultBytes">Length above which a result is refused.</param>
internal sealed class ResultRoom(MemoryAccount.Allotment memory, long keptBytes = 0, int maxResultBytes = int.MaxValue)
{
    private long _total = keptBytes;

    /// <summary>True if the latest result was refused. Its read fails as unavailable.</summary>
    public bool HasRefused { get; private set; }

    /// <summary>True if the reason was the result's own length.</summary>
    public bool IsTooLong { get; private set; }

    /// <summary>Returns the function that admits the result of the next read.</summary>
    public Func<int, bool> Reserve()
    {
        var earlier = _total;
        return bytes =>
        {
            _total = Math.Max(_total, earlier + bytes);
            IsTooLong |= bytes > maxResultBytes;
            HasRefused = IsTooLong || (_total > ApiResponse.MaxBody && !memory.TryGrow(RequestMemory.ReplyCopies * _total));
            return !HasRefused;
        };
    }

    /// <summary>Waits for the memory that the attempt has lacked. The caller has dropped all results.</summary>
    public ValueTask WaitAsync(CancellationToken cancellationToken)
    {
        memory.Shrink(0);
        return KeyApi.HoldAsync(memory, RequestMemory.ReplyCopies * _total, cancellationToken);
    }
}
