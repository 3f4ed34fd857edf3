using RaftKv.Engine;

namespace RaftKv.Tests.Harness.Scheduling;

/// <summary>Independent random streams from one seed, one per purpose, so that a change in one place does not affect others.</summary>
internal static class Randomness
{
    /// <summary>Returns the stream of a purpose.</summary>
    public static SeededRandom Fork(ulong seed, string purpose, ulong number = 0)
    {
        var state = seed * 0x9E3779B97F4A7C15 ^ number * 0xD1B54A32D192ED03;
        foreach (var c in purpose)
            state = (state ^ c) * 0x100000001B3;
        return new SeededRandom(state);
    }

    /// <summary>Returns a random duration in nanoseconds from a range.</summary>
    public static long Time(this SeededRandom random, long from, long through) => from + (long)(random.Next() % (ulong)(through - from + 1));

    /// <summary>Returns a random item.</summary>
    public static T Pick<T>(this SeededRandom random, IReadOnlyList<T> items) => items[random.Below(items.Count)];
}
