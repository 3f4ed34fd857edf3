using RaftKv.Engine;

namespace RaftKv.Hosting.Backup;

/// <summary>
/// Gives each request to an object store a deadline, and repeats it during an outage. Thread-safe.
/// Invariant: an outage of less than a minute fails no request, and a refusal of the settings is not repeated (<c>StoreOutageTests</c>).
/// </summary>
internal sealed class StoreRequests(BackupStore store, TimeProvider clock)
{
    /// <summary>An attempt can take this long, with the repetitions of its SDK, and a second more for each <see cref="MinBytesPerSecond"/>.</summary>
    private const int PatienceSeconds = 30;

    private const int MinBytesPerSecond = 128 << 10;
    private const int FirstPauseMs = 100, MaxPauseMs = 3_000;

    /// <summary>Time after which a request that is still being repeated becomes an <see cref="Outage"/>.</summary>
    private static readonly TimeSpan QuietTime = TimeSpan.FromSeconds(5);

    private string? _outage;

    public TimeProvider Clock => clock;

    /// <summary>The last failure of a request that has been repeated for some seconds, and still is; otherwise null.</summary>
    public string? Outage => Volatile.Read(ref _outage);

    /// <inheritdoc cref="IObjectClient.HasVersions"/>
    public bool HasVersions(string bucket) => store.HasAnswered && store.Client.HasVersions(bucket);

    /// <summary>Sends a request for a URL that moves some bytes. <paramref name="send"/> can be called again after it has taken effect.</summary>
    /// <exception cref="IOException">The request has failed; see <see cref="IBackupPlace"/> for the types.</exception>
    public async Task SendAsync(string url, long bytes, Func<IObjectClient, CancellationToken, Task> send, CancellationToken cancellationToken)
    {
        var (began, failedAt, shown) = (clock.GetTimestamp(), default(long?), default(string));
        try
        {
            for (var pause = FirstPauseMs; await AttemptAsync(url, bytes, send, cancellationToken).ConfigureAwait(false) is { } failure;)
            {
                failedAt ??= clock.GetTimestamp();
                if (failure is not BackupStoreException { RetryTime: var time } || clock.GetElapsedTime(failedAt.Value) >= time)
                    throw failure;
                if (clock.GetElapsedTime(began) >= QuietTime)
                    Volatile.Write(ref _outage, shown = failure.Message);
                // Parallel requests must not return together to a store that is overloaded.
                await Task.Delay(TimeSpan.FromMilliseconds(Ambient.Random.Next(pause / 2, pause)), clock, cancellationToken).ConfigureAwait(false);
                pause = Math.Min(2 * pause, MaxPauseMs);
            }
        }
        finally
        {
            Interlocked.CompareExchange(ref _outage, null, shown);
        }
    }

    /// <summary>Sends a request once. Returns its failure, or null.</summary>
    private async Task<IOException?> AttemptAsync(
        string url, long bytes, Func<IObjectClient, CancellationToken, Task> send, CancellationToken cancellationToken)
    {
        var (client, seconds) = (store.Client, PatienceSeconds + (bytes / MinBytesPerSecond));
        using var deadline = new TimeLimit(TimeSpan.FromSeconds(seconds), clock, cancellationToken);
        try
        {
            await send(client, deadline.Token).ConfigureAwait(false);
            store.HasAnswered = true;
            return null;
        }
        catch (Exception e)
        {
            cancellationToken.ThrowIfCancellationRequested();
            return client.FindRefusal(e) is var (status, code) ? StoreFailures.OfRefusal(url, status, code)
                : deadline.IsCancellationRequested ? StoreFailures.OfSilence(url, seconds, store.HasAnswered)
                : StoreFailures.OfException(url, e, store.HasAnswered);
        }
    }
}
