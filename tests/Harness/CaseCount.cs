using System.Globalization;

namespace RaftKv.Tests.Harness;

/// <summary>Number of cases of a randomized test: few by default, others by the environment variable RAFTKV_CASES.</summary>
public static class CaseCount
{
    /// <summary>Returns the requested number of cases, or the test's default.</summary>
    public static int Or(int byDefault) =>
        int.TryParse(Environment.GetEnvironmentVariable("RAFTKV_CASES"), NumberStyles.None, CultureInfo.InvariantCulture, out var cases)
        ? cases : byDefault;

    /// <summary>Returns the seeds of a test that judges all cases together: from 1 or RAFTKV_SEED_FROM on, or the one in RAFTKV_SEED.</summary>
    public static IEnumerable<ulong> Seeds(int byDefault) =>
        Read("RAFTKV_SEED") is { } seed ? [seed] : Enumerable.Range(0, Or(byDefault)).Select(i => (Read("RAFTKV_SEED_FROM") ?? 1) + (ulong)i);

    private static ulong? Read(string variable) =>
        ulong.TryParse(Environment.GetEnvironmentVariable(variable), NumberStyles.None, CultureInfo.InvariantCulture, out var seed) ? seed : null;
}
