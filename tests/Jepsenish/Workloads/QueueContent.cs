namespace RaftKv.Tests.Jepsenish.Workloads;

/// <summary>The keys of a <see cref="JobQueue"/> at one moment.</summary>
/// <param name="Jobs">The jobs in the stream.</param>
/// <param name="Waiting">The list to which jobs are pushed.</param>
/// <param name="Done">The list to which jobs are moved.</param>
/// <param name="Set">The members of the set.</param>
/// <param name="Counter">The number in the hash.</param>
/// <param name="Scores">The sum of the scores in the sorted set.</param>
internal sealed record QueueContent(
    IReadOnlyList<string> Jobs, IReadOnlyList<string> Waiting, IReadOnlyList<string> Done, IReadOnlyList<string> Set, long Counter, long Scores)
{
    /// <summary>Returns the first contradiction in words; null if there is none.</summary>
    public string? FindProblem()
    {
        if (Set.Count != Jobs.Count || Counter != Jobs.Count || Scores != Jobs.Count)
            return $"the stream has {Jobs.Count} jobs, the set {Set.Count}, the hash {Counter} and the sorted set {Scores}";
        if (Set.Except(Jobs).Concat(Jobs.Except(Set)).FirstOrDefault() is { } single)
            return $"only one of the stream and the set has {single}";
        if (!Jobs.TakeLast(Waiting.Count).SequenceEqual(Waiting))
            return $"the {Waiting.Count} waiting jobs from {Waiting[0]} on are not the last ones of the stream";
        return Jobs.SkipLast(Waiting.Count).Intersect(Done).SequenceEqual(Done)
            ? null : "the moved jobs are not those that have left the list, once each and in the order of the stream";
    }
}
