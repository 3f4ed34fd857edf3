namespace RaftKv.Hosting.Requests;

/// <summary>Pauses between attempts. Each is twice as long as the one before, up to a limit. Not thread-safe.</summary>
internal sealed class Backoff(TimeSpan shortest, TimeSpan longest)
{
    private TimeSpan? _next;

    /// <summary>Returns the next pause.</summary>
    public TimeSpan Next()
    {
        var pause = _next ?? shortest;
        _next = pause * 2 < longest ? pause * 2 : longest;
        return pause;
    }

    /// <summary>Begins with the shortest pause again, after a success.</summary>
    public void Reset() => _next = null;
}
