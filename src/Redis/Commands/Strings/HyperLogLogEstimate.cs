using RaftKv.Engine.State.Commands.HyperLogLogs;

namespace RaftKv.Redis.Commands;

/// <summary>
/// Estimates the number of different elements from the registers of a HyperLogLog, with a standard error of 0.81 %. Source: Otmar Ertl, "New
/// cardinality estimation algorithms for HyperLogLog sketches" (2017), algorithm 6. Redis uses the same.
/// </summary>
internal static class HyperLogLogEstimate
{
    private const double Registers = HyperLogLog.RegisterCount;

    /// <summary>1 / (2 ln 2).</summary>
    private const double Alpha = 0.7213475204444817;

    /// <param name="registers">One byte for each register, below 64.</param>
    public static long Of(ReadOnlySpan<byte> registers)
    {
        Span<int> counts = stackalloc int[64];
        counts.Clear();
        foreach (var rank in registers)
            counts[rank]++;
        var sum = Registers * Tau(1 - (counts[HyperLogLog.MaxRank] / Registers));
        for (var rank = HyperLogLog.MaxRank - 1; rank > 0; rank--)
            sum = (sum + counts[rank]) / 2;
        sum += Registers * Sigma(counts[0] / Registers);
        return long.CreateSaturating(Math.Round(Alpha * Registers * Registers / sum, MidpointRounding.AwayFromZero));
    }

    /// <summary>Corrects for the share of registers that are still 0.</summary>
    private static double Sigma(double share)
    {
        if (share == 1)
            return double.PositiveInfinity;
        var sum = share;
        for (var (weight, before) = (1.0, -1.0); sum != before; weight *= 2)
        {
            share *= share;
            (before, sum) = (sum, sum + (share * weight));
        }

        return sum;
    }

    /// <summary>Corrects for the registers that have the highest rank. <paramref name="share"/> is that of the others.</summary>
    private static double Tau(double share)
    {
        if (share is 0 or 1)
            return 0;
        var sum = 1 - share;
        for (var (weight, before) = (0.5, -1.0); sum != before; weight /= 2)
        {
            share = Math.Sqrt(share);
            (before, sum) = (sum, sum - ((1 - share) * (1 - share) * weight));
        }

        return sum / 3;
    }
}
