using System.Net.Sockets;
using RaftKv.Engine.Io;

namespace RaftKv.Hosting.Backup;

/// <summary>
/// Gives each request to an object store a deadline, and translates its failure. Thread-safe.
/// Invariant: no text or exception of an SDK is passed on, because it can have a key's id or a signed URL (<c>BucketPlaceTests</c>).
/// </summary>
internal sealed class StoreRequests(BackupStore store, TimeProvider clock)
{
    /// <summary>A request can take this long, with the repetitions of its SDK, and a second more for each <see cref="MinBytesPerSecond"/>.</summary>
    private const int PatienceSeconds = 30;

    private const int MinBytesPerSecond = 128 << 10;
    private const int MaxCodeLength = 64;

    public TimeProvider Clock => clock;

    /// <summary>Sends a request for a URL that moves some bytes.</summary>
    /// <exception cref="IOException">The request has failed; see <see cref="IBackupPlace"/> for the types.</exception>
    public async Task SendAsync(string url, long bytes, Func<IObjectClient, CancellationToken, Task> send, CancellationToken cancellationToken)
    {
        var (client, seconds) = (store.Client, PatienceSeconds + (bytes / MinBytesPerSecond));
        using var deadline = new CancellationTokenSource(TimeSpan.FromSeconds(seconds), clock);
        using var either = CancellationTokenSource.CreateLinkedTokenSource(deadline.Token, cancellationToken);
        try
        {
            await send(client, either.Token).ConfigureAwait(false);
        }
        catch (Exception e)
        {
            cancellationToken.ThrowIfCancellationRequested();
            throw client.FindRefusal(e) is var (status, code) ? Translate(url, status, code)
                : new BackupStoreException(deadline.IsCancellationRequested ? $"the store of {url} has not answered within {seconds} s"
                    : $"the request for {url} has failed: {Describe(e)}")
                { IsTransient = true };
        }
    }

    private static IOException Translate(string url, int status, string? code)
    {
        var answer = code is { Length: > 0 and <= MaxCodeLength } && code.All(char.IsAsciiLetterOrDigit) ? $"{status} {code}" : $"{status}";
        return (status, code) switch
        {
            // A 404 without such a code can come from a proxy.
            (_, "NoSuchKey" or "BlobNotFound") => new FileNotFoundException($"{url} does not exist", url),
            (_, "PreconditionFailed" or "ConditionNotMet" or "BlobAlreadyExists") => new NameTakenException(url),
            (_, "InvalidObjectState" or "BlobArchived") => new IOException($"{url} is in an offline tier of its store ({answer})"),
            (507, _) or (_, "QuotaExceeded" or "XMinioAdminBucketQuotaExceeded") => new DiskFullException($"the store of {url} is full ({answer})"),
            (_, "NoSuchBucket" or "ContainerNotFound") => new BackupStoreException($"the bucket or container of {url} does not exist: create it"),
            (401 or 403, _) => new BackupStoreException($"the store refuses access to {url} ({answer}): check the credentials and their rights"),
            (301, _) => new BackupStoreException($"the bucket of {url} is in another region ({answer})"),
            _ => new BackupStoreException($"the store of {url} answers {answer}") { IsTransient = status is 408 or 429 or >= 500 },
        };
    }

    private static string Describe(Exception failure) => failure switch
    {
        SocketException socket => new SocketException((int)socket.SocketErrorCode).Message,
        HttpRequestException { HttpRequestError: HttpRequestError.SecureConnectionError } => "no TLS connection; check the store's certificate",
        { InnerException: { } inner } => Describe(inner),
        IOException => "the connection has ended",
        _ => $"{failure.GetType().Name}; check the store's endpoint and credentials",
    };
}
