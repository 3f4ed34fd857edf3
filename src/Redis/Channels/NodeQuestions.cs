namespace RaftKv.Redis.Channels;

/// <summary>Sends questions to all other nodes and collects their answers. Thread-safe.</summary>
/// <remarks>
/// Invariant: each question ends once: with its answers, with the connections to the missing nodes, or at its deadline
/// (ClusterPublishTests).
/// Invariant: a node that answers too slowly delays <see cref="AskAll"/> for at most a tenth of the time (ClusterPublishTests).
/// </remarks>
/// <param name="peers">Returns the connected nodes whose version answers questions.</param>
/// <param name="send">Sends a question with its id to nodes. Returns false if it was dropped.</param>
/// <param name="patience">Time for which <see cref="AskAll"/> waits for a node that is connected.</param>
internal sealed class NodeQuestions(
    Func<ulong[]> peers, Func<ulong[], ulong, ReadOnlyMemory<byte>, bool> send, TimeSpan patience, TimeProvider clock)
{
    /// <summary>A node that has missed a deadline is not waited for during this multiple of the patience.</summary>
    private const int PauseFactor = 10;

    /// <summary>Feature level from which on the program of a node knows the questions of <see cref="AskCurrent"/>.</summary>
    private const int CurrentLevel = 6;

    private static readonly TimeSpan CheckInterval = TimeSpan.FromMilliseconds(20);

    private readonly Lock _gate = new();
    private readonly Dictionary<ulong, NodeQuestion> _open = [];

    // Nodes that have missed a deadline, each with the timestamp at which that was noticed.
    private readonly Dictionary<ulong, long> _slow = [];
    private ulong _lastId;
    private ITimer? _timer;

    /// <summary>Questions of a node without peers.</summary>
    public static NodeQuestions None { get; } = new(static () => [], static (_, _, _) => false, TimeSpan.Zero, TimeProvider.System);

    /// <summary>Returns the highest feature level that the program of a node knows.</summary>
    public Func<ulong, int> LevelOf { get; init; } = static _ => CurrentLevel;

    /// <summary>Returns whether the cluster has other nodes, connected or not.</summary>
    public Func<bool> HasOtherMembers { get; init; } = static () => false;

    public bool HasPeers => peers().Length > 0;

    /// <summary>Returns the connected nodes of version 0.6 or later.</summary>
    public ulong[] FindCurrentPeers() => Array.FindAll(peers(), IsCurrent);

    /// <summary>Sends a question that each node answers. Slow nodes get it too, but the question ends without their answers.</summary>
    /// <param name="extraTime">Time for sending a long question.</param>
    /// <returns>Null if there is no node to wait for.</returns>
    public NodeQuestion? AskAll(ReadOnlyMemory<byte> message, TimeSpan extraTime) => Ask(peers(), message, patience + extraTime, needsAll: true);

    /// <summary>Like <see cref="AskAll"/>, for a question that nodes before version 0.6 do not know. They do not get it.</summary>
    /// <param name="forEarlier">The question for those nodes; null for none.</param>
    public NodeQuestion? AskCurrent(ReadOnlyMemory<byte> message, TimeSpan extraTime, byte[]? forEarlier = null) =>
        Ask(forEarlier is null ? FindCurrentPeers() : peers(), message, patience + extraTime, needsAll: true, forEarlier);

    /// <summary>Sends a question to one node, and waits for it even if it is slow.</summary>
    /// <returns>Null if the question was dropped.</returns>
    public NodeQuestion? AskOne(ulong peer, ReadOnlyMemory<byte> message, TimeSpan extraTime) =>
        Ask([peer], message, patience + extraTime, needsAll: false);

    /// <summary>Sends a question that ends with the first answer that is not empty. It waits for slow nodes too.</summary>
    /// <returns>Null if there is no node to wait for.</returns>
    public NodeQuestion? AskAny(ReadOnlyMemory<byte> message, TimeSpan timeout) => Ask(peers(), message, timeout, needsAll: false);

    /// <summary>Takes the answer of a node, on the thread of a shard.</summary>
    public void OnAnswer(ulong peer, ulong id, ReadOnlySpan<byte> answer)
    {
        NodeQuestion? question;
        lock (_gate)
        {
            if (_slow.Count > 0 && clock.GetElapsedTime((long)id) < patience)
                _slow.Remove(peer);
            if (!_open.TryGetValue(id, out question) || !question.Missing.Remove(peer))
                return;
            if (!answer.IsEmpty)
                question.Answers.Add(answer.ToArray());
            if (question.Missing.Count > 0 && (question.NeedsAll || answer.IsEmpty))
                return;
            _open.Remove(id);
        }

        question.End();
    }

    private NodeQuestion? Ask(ulong[] asked, ReadOnlyMemory<byte> message, TimeSpan timeout, bool needsAll, byte[]? forEarlier = null)
    {
        if (asked.Length == 0)
            return null;
        NodeQuestion? question = new([.. asked], timeout, needsAll);
        ulong id;
        lock (_gate)
        {
            // The id is the timestamp of the question, so an answer shows how long it took, also after the question has ended.
            id = _lastId = Math.Max(_lastId + 1, (ulong)clock.GetTimestamp());
            if (needsAll && _slow.Count > 0)
                question.Missing.RemoveAll(IsSlow);
            if (question.Missing.Count == 0)
            {
                question = null;
            }
            else
            {
                _timer ??= clock.CreateTimer(_ => EndOverdue(), null, CheckInterval, CheckInterval);
                _open.Add(id, question);
            }
        }

        if (forEarlier is null ? send(asked, id, message)
            : asked.GroupBy(IsCurrent).All(nodes => send([.. nodes], id, nodes.Key ? message : forEarlier)))
            return question;
        lock (_gate)
            _open.Remove(id);
        return null;
    }

    private bool IsCurrent(ulong peer) => LevelOf(peer) >= CurrentLevel;

    private bool IsSlow(ulong peer) => _slow.TryGetValue(peer, out var since) && clock.GetElapsedTime(since) < PauseFactor * patience;

    /// <summary>Ends the questions that wait only for nodes that are disconnected or slow.</summary>
    private void EndOverdue()
    {
        var ended = new List<NodeQuestion>();
        lock (_gate)
        {
            var (connected, now) = (peers(), clock.GetTimestamp());
            Predicate<ulong> isGone = peer => Array.IndexOf(connected, peer) < 0, isSlow = IsSlow;
            foreach (var (id, question) in _open)
            {
                question.Missing.RemoveAll(isGone);
                if (clock.GetElapsedTime((long)id, now) < question.Timeout)
                    continue;
                foreach (var peer in question.Missing)
                    _slow[peer] = now;
                question.Missing.Clear();
            }

            foreach (var (id, question) in _open)
            {
                if (question.NeedsAll)
                    question.Missing.RemoveAll(isSlow);
                if (question.Missing.Count == 0 && _open.Remove(id))
                    ended.Add(question);
            }

            if (_open.Count == 0)
            {
                _timer?.Dispose();
                _timer = null;
            }
        }

        foreach (var question in ended)
            question.End();
    }
}
