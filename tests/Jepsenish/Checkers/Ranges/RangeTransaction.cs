namespace RaftKv.Tests.Jepsenish.Checkers.Ranges;

/// <summary>A transaction that has committed, or may have. A restore is a transaction that writes all slots.</summary>
/// <param name="Steps">The steps of its last attempt.</param>
/// <param name="Invoked">Position of its call in the history.</param>
/// <param name="Completed">Position of its answer; null if the outcome is unknown.</param>
internal sealed record RangeTransaction(IReadOnlyList<RangeStep> Steps, long Invoked, long? Completed)
{
    public bool HasWrites { get; } = Steps.Any(step => step is RangeStep.Put or RangeStep.Delete);

    public override string ToString() => $"events {Invoked}..{Completed}: {string.Join(", ", Steps)}";
}
