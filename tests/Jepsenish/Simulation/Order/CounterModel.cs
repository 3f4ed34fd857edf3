using RaftKv.Tests.Jepsenish.Histories;

namespace RaftKv.Tests.Jepsenish.Simulation.Order;

/// <summary>
/// Judges the increments of one key in the order of their submission. Each answer is the previous one plus one, plus the number of earlier
/// writes with an unknown outcome that took effect in between. Restore n sets the key to n times <see cref="RestoreStep"/>.
/// </summary>
internal sealed class CounterModel
{
    public const long RestoreStep = 1_000_000;

    private long _value;

    // Writes with an unknown outcome that no answer has shown yet.
    private long _unknown;

    /// <summary>Adds the next write. Returns false if its answer is impossible.</summary>
    /// <param name="outcome">Outcome of the write.</param>
    /// <param name="answer">The answer, if the write was acknowledged.</param>
    /// <param name="restore">Number of the latest restore that had succeeded before the write was submitted.</param>
    public bool TryAdd(EventType outcome, long answer, int restore)
    {
        if (outcome == EventType.Info)
            _unknown++;
        if (outcome != EventType.Ok)
            return true;
        var before = Math.Max(_value, Math.Max(restore, answer / RestoreStep) * RestoreStep);
        var skipped = answer - before - 1;
        _value = answer;
        _unknown -= skipped;
        return skipped >= 0 && _unknown >= 0;
    }
}
