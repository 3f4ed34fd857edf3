namespace RaftKv.Hosting;

/// <summary>Marks the failures of calls that work in steps. The exception describes the last step, and earlier steps may stay in effect.</summary>
/// <remarks>
/// Invariant: neither an application's problem details nor the HTTP port calls such a failure a refusal (<c>PartialEffectTests</c>).
/// </remarks>
internal static class PartialEffect
{
    // The released types of these exceptions cannot change.
    private const string Key = "RaftKv.PartialEffect";

    public static void Mark(Exception failure) => failure.Data[Key] = true;

    public static bool IsMarked(Exception failure) => failure.Data.Contains(Key);

    /// <summary>Marks each failure of work that follows a step with an effect, or that does not know whether it has had one.</summary>
    public static async Task MarkFailureAsync(Task work)
    {
        try
        {
            await work.ConfigureAwait(false);
        }
        catch (Exception e)
        {
            Mark(e);
            throw;
        }
    }

    /// <inheritdoc cref="MarkFailureAsync(Task)"/>
    public static async Task<T> MarkFailureAsync<T>(Task<T> work)
    {
        await MarkFailureAsync((Task)work).ConfigureAwait(false);
        return await work.ConfigureAwait(false);
    }
}
