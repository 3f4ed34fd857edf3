using RaftKv.Consensus.Groups;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Hosting.Backup;

/// <summary>Answer of a group to a command of a cut, with the reason if the command was not completed.</summary>
internal sealed record CutAnswer(uint Group, OperationStatus Status, string? Reason, byte[] Bytes)
{
    /// <summary>The result, if the command was completed.</summary>
    /// <remarks>Not public: the generated ToString would box it, and Native AOT warns about that (<c>NativeAotTests</c>).</remarks>
    internal CommandResult Result => new(Bytes);

    public static async Task<CutAnswer> AskAsync(
        ICutNode node, uint group, OperationKind kind, Action<PooledBuffer> encode, TimeSpan timeout, CancellationToken cancellationToken)
    {
        var operation = await node.SendAsync(group, kind, encode, timeout, cancellationToken).ConfigureAwait(false);
        var answer = new CutAnswer(group, operation.Status, operation.Reason, operation.Result.Span.ToArray());
        operation.Command.Dispose();
        operation.Result.Dispose();
        return answer;
    }
}
