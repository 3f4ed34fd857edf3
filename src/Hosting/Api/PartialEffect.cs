namespace RaftKv.Hosting;

/// <summary>Marks the failures of calls that work in steps. The exception describes the last step, and earlier steps may stay in effect.</summary>
/// <remarks>A web service answers these with 504, and never as a refusal.</remarks>
internal static class PartialEffect
{
    // The released types of these exceptions cannot change.
    private const string Key = "RaftKv.PartialEffect";

    public static void Mark(Exception failure) => failure.Data[Key] = true;

    public static bool IsMarked(Exception failure) => failure.Data.Contains(Key);

    /// <summary>Marks each failure of work that does not know whether one of its steps has taken effect.</summary>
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
