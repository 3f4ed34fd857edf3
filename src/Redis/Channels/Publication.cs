using System.Buffers.Binary;

namespace RaftKv.Redis.Channels;

/// <summary>A message that was published. Each other node answers it with the number of its subscribers (4 bytes; none for 0).</summary>
/// <param name="localSubscribers">Number of subscribers on this node.</param>
/// <param name="question">Null if there is no node to wait for.</param>
internal sealed class Publication(int localSubscribers, NodeQuestion? question)
{
    /// <summary>The question while answers are missing; then null.</summary>
    public NodeQuestion? OpenQuestion => question is { HasEnded: false } ? question : null;

    /// <summary>Returns the answer of a node with this number of subscribers.</summary>
    public static byte[] EncodeAnswer(int subscribers)
    {
        if (subscribers == 0)
            return [];
        var answer = new byte[sizeof(int)];
        BinaryPrimitives.WriteInt32LittleEndian(answer, subscribers);
        return answer;
    }

    /// <summary>Returns the number of subscribers on all nodes that have answered; only this node's while the question is open.</summary>
    public long CountSubscribers() => localSubscribers + (question is { HasEnded: true }
        ? question.Answers.Sum(static answer => BinaryPrimitives.TryReadUInt32LittleEndian(answer, out var count) ? count : 0L) : 0);
}
