using System.Diagnostics;
using System.Text.Json;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Consensus.Transport;
using RaftKv.Engine.Buffers;

namespace RaftKv.Hosting.Node;

/// <summary>Answers the rounds of other nodes for a node without a cluster. Other requests get the empty answer: try again.</summary>
/// <param name="self">This node.</param>
/// <param name="founder">The identity of this node while it tries to found a cluster; null before that.</param>
internal sealed class SearchAnswers(Candidate self, OwnIdentity? founder = null) : ITransportHandler, INodeOwner
{
    public Task<byte[]> AnswerJoinAsync(ReadOnlyMemory<byte> request, IReadOnlyList<string>? names, CancellationToken cancellationToken)
    {
        try
        {
            var isRound = JsonSerializer.Deserialize(request.Span, ClusterMessages.Default.JoinRequest) is { Candidate: not null };
            var isCandidate = founder is not { Current.IsFinal: true };
            return Task.FromResult(isRound && isCandidate ? ClusterMessages.Serialize(new JoinAnswer(Candidate: self)) : []);
        }
        catch (JsonException)
        {
            return Task.FromResult(ClusterMessages.Serialize(new JoinAnswer("the request cannot be read")));
        }
    }

    Task<byte[]> ITransportHandler.OnJoinAsync(ReadOnlyMemory<byte> request, IReadOnlyList<string>? names, CancellationToken cancellationToken) =>
        AnswerJoinAsync(request, names, cancellationToken);

    // A node without an identity has no peers.
    void ITransportHandler.OnConnected(ulong peer) => throw new UnreachableException();

    void ITransportHandler.OnFrame(ulong peer, PooledBuffer frame) => throw new UnreachableException();

    void ITransportHandler.OnDisconnected(ulong peer) => throw new UnreachableException();

    void ITransportHandler.OnRefused(ulong peer, RefusalCode code, string reason)
    {
    }
}
