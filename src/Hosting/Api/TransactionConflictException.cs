using RaftKv.Engine;

namespace RaftKv.Hosting.Transactions;

/// <summary>
/// At each attempt of a transaction, a key that it had read was changed by another request. The transaction changed
/// nothing and can be repeated safely.
/// </summary>
public sealed class TransactionConflictException : RaftKvException
{
    internal TransactionConflictException(ReadOnlyMemory<byte> key, int attempts, TimeSpan time)
        : base(
            $"The transaction failed after {attempts} {(attempts == 1 ? "attempt" : "attempts")} in {time.TotalMilliseconds:F0} ms: each time "
            + $"another request had changed a key that it had read, the last time key '{PrintableText.OfKey(key.Span)}'. Nothing was changed.") =>
        (Key, Attempts) = (key, attempts);

    /// <summary>Key that had changed at the last attempt.</summary>
    public ReadOnlyMemory<byte> Key { get; }

    /// <summary>Number of attempts.</summary>
    public int Attempts { get; }
}
