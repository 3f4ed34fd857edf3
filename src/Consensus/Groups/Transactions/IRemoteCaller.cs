namespace RaftKv.Consensus.Groups.Transactions;

/// <summary>
/// A transaction whose caller outlives the coordinator's node, and must then be able to ask for the outcome. If its keys are in one group, it
/// ends as Deferred, because the caller sends such a batch as an ordinary write.
/// </summary>
internal interface IRemoteCaller
{
    /// <summary>Tells the caller the ids of an attempt's votes. Calls <paramref name="confirmed"/> once: with true if the caller has them.</summary>
    void Announce(IReadOnlyList<Participant> participants, Action<bool> confirmed);
}
