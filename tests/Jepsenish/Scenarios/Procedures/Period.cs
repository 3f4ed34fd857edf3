using RaftKv.Tests.Jepsenish.Nemesis;

namespace RaftKv.Tests.Jepsenish.Scenarios.Procedures;

/// <summary>Two readings of <see cref="RealTime.Now"/> between which something took effect.</summary>
internal readonly record struct Period(long Begin, long End)
{
    public static async Task<Period> OfAsync(Func<Task> action)
    {
        var begin = RealTime.Now;
        await action();
        return new(begin, RealTime.Now);
    }

    public bool IsBefore(Period other) => End < other.Begin;
}
