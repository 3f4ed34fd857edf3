using RaftKv.Tests.Harness.Scheduling;

namespace RaftKv.Tests.Jepsenish.Simulation.Clients;

/// <summary>
/// Checks what clients see of a tenant that restores replace. Restores have ascending numbers, and each gives all keys the value
/// <see cref="StartOf"/>. Clients change the values by small amounts, so each value tells its restore.
/// </summary>
internal sealed class RollbackLedger
{
    private const long Distance = 1_000_000;

    private readonly HashSet<long> _seen = [], _failed = [];
    private readonly long[] _counts = new long[Counters.Count];
    private long _latest;

    /// <summary>Keys whose sum no transfer changes.</summary>
    public static IReadOnlyList<string> Accounts { get; } = ["a0", "a1", "a2", "a3", "a4", "a5"];

    /// <summary>Keys whose values only grow.</summary>
    public static List<string> Counters { get; } = ["n0", "n1", "n2", "n3"];

    public static IReadOnlyList<string> Keys { get; } = [.. Accounts, .. Counters];

    public static long StartOf(long restore) => restore * Distance;

    /// <summary>Returns the restore and the counts that a request must see at least, if it begins now.</summary>
    public (long Restore, long[] Counts) Begin() => (_latest, [.. _counts]);

    public void OnRestored(long restore) => _latest = Math.Max(_latest, restore);

    public void OnFailed(long restore)
    {
        _failed.Add(restore);
        CheckNotBoth(restore);
    }

    /// <summary>Checks the values that one atomic request has read, or has written if it is an increment.</summary>
    /// <exception cref="SimulationViolationException">They are not possible.</exception>
    public void Check((long Restore, long[] Counts) known, IReadOnlyList<(string Key, long Value)> values, bool isIncrement)
    {
        var restore = RestoreOf(values[0].Value);
        if (values.Any(v => RestoreOf(v.Value) != restore))
            throw Violation("one request meets old and restored data");
        if (restore < known.Restore)
            throw Violation($"old data is {(isIncrement ? "written" : "read")} after restore {known.Restore} was seen or has returned");
        if (values.Count == Keys.Count && values.Where(v => Accounts.Contains(v.Key)).Sum(v => v.Value - StartOf(restore)) != 0)
            throw Violation("half of a transfer is missing");
        foreach (var (key, value) in values.Where(v => Counters.Contains(v.Key)))
        {
            var index = Counters.IndexOf(key);
            if (value < known.Counts[index] + (isIncrement ? 1 : 0))
                throw Violation($"a write is lost, because {key} was {known.Counts[index]} before");
            _counts[index] = Math.Max(_counts[index], value);
        }

        _seen.Add(restore);
        CheckNotBoth(restore);
        OnRestored(restore);

        SimulationViolationException Violation(string what) => new($"rollback: {what}: {string.Join(", ", values)}");
    }

    private static long RestoreOf(long value) => (value + (Distance / 2)) / Distance;

    private void CheckNotBoth(long restore)
    {
        if (_failed.Contains(restore) && _seen.Contains(restore))
            throw new SimulationViolationException($"rollback: restore {restore} has failed, and a client has seen its data");
    }
}
