namespace RaftKv.Engine.State.Commands.Queues;

/// <summary>The messages that one take has got from one block of a queue's log. Times are in the queue's scale.</summary>
internal sealed class RangeLease(ulong block, ulong token)
{
    /// <summary>Sequence numbers in a block.</summary>
    public const int BlockSize = 64;

    public ulong Block => block;

    public ulong Token => token;

    public long End { get; set; }

    /// <summary>A bit for each message that the lease still has.</summary>
    public ulong Messages { get; set; }

    /// <summary>The values in the store; no messages for a lease that is not stored.</summary>
    public (long End, ulong Messages) Stored { get; set; }

    public static ulong BitOf(ulong sequence) => 1UL << (int)(sequence % BlockSize);

    public bool Has(ulong sequence) => (Messages & BitOf(sequence)) != 0;

    public IEnumerable<ulong> SequencesOf(ulong bits)
    {
        for (; bits != 0; bits &= bits - 1)
            yield return (block * BlockSize) + ulong.TrailingZeroCount(bits);
    }
}
