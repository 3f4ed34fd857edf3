using System.Runtime.CompilerServices;
using RaftKv.Consensus.Groups.Node;

namespace RaftKv.Redis.Peers;

/// <summary>Shares a node's questions to other nodes between its Redis port and its SignalR backplane. Thread-safe.</summary>
/// <remarks>Invariant: neither gets the questions or answers of the other, whichever starts first (<c>HubHostTests</c>).</remarks>
internal sealed class QuestionRouter
{
    /// <summary>Set in the id of each question of the backplane. The ids of the Redis port are timestamps, which never have this bit.</summary>
    public const ulong HubBit = 1UL << 63;

    private static readonly ConditionalWeakTable<PeerMessages, QuestionRouter> Routers = [];

    private volatile Handler? _redis, _hubs;

    /// <summary>
    /// Begins each question of the backplane. An earlier version reads it as a published message whose channel has a negative length, and
    /// gives an empty answer. No question of a Redis client begins so, because a tenant's name has no zero bytes.
    /// </summary>
    public static ReadOnlySpan<byte> HubMark => [3, 0, 0, 0, 0xFF, 0xFF, 0xFF, 0xFF];

    /// <summary>Returns the router of a node, which gets the node's questions and answers from now on.</summary>
    public static QuestionRouter Of(PeerMessages messages)
    {
        var router = Routers.GetOrCreateValue(messages);
        (messages.QuestionReceived, messages.AnswerReceived) = (router.Answer, router.OnAnswer);
        return router;
    }

    /// <summary>Replaces the handler of an earlier Redis port.</summary>
    public void SetRedis(Handler handler) => _redis = handler;

    /// <summary>Replaces the handler of an earlier backplane.</summary>
    public void SetHubs(Handler handler) => _hubs = handler;

    /// <summary>Removes the handler of a backplane, unless a later one has replaced it.</summary>
    public void RemoveHubs(Handler handler) => Interlocked.CompareExchange(ref _hubs, null, handler);

    private byte[] Answer(ReadOnlySpan<byte> question) => (question.StartsWith(HubMark) ? _hubs : _redis)?.Answer(question) ?? [];

    private void OnAnswer(ulong peer, ulong id, ReadOnlySpan<byte> answer) => (id >= HubBit ? _hubs : _redis)?.OnAnswer(peer, id, answer);

    /// <param name="Answer">See <see cref="PeerMessages.QuestionReceived"/>.</param>
    /// <param name="OnAnswer">See <see cref="PeerMessages.AnswerReceived"/>.</param>
    internal sealed record Handler(Func<ReadOnlySpan<byte>, byte[]> Answer, Action<ulong, ulong, ReadOnlySpan<byte>> OnAnswer);
}
