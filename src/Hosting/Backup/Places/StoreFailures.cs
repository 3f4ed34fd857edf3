using System.Net.Sockets;
using System.Security.Authentication;
using RaftKv.Engine.Io;

namespace RaftKv.Hosting.Backup;

/// <summary>
/// Translates the failure of a request to an object store, and decides for how long the request is repeated.
/// Invariant: no text or exception of an SDK is passed on, because it can have a key's id or a signed URL (<c>BucketPlaceTests</c>).
/// </summary>
internal static class StoreFailures
{
    private const int MaxCodeLength = 64;

    /// <summary>The longest outage that a request outlasts. The cluster ends a backup whose data is not read for 90 s or more.</summary>
    private static readonly TimeSpan OutageTime = TimeSpan.FromMinutes(1);

    /// <summary>Time for reaching a store that has never answered. Its endpoint is probably wrong.</summary>
    private static readonly TimeSpan FirstContactTime = TimeSpan.FromSeconds(10);

    /// <summary>Translates a request that has passed its deadline.</summary>
    public static BackupStoreException OfSilence(string url, long seconds, bool hasAnswered) =>
        new($"the store of {url} has not answered within {seconds} s") { RetryTime = hasAnswered ? OutageTime : FirstContactTime };

    /// <summary>Translates an exception without a status. If the store has answered before, the settings are not the cause.</summary>
    public static BackupStoreException OfException(string url, Exception failure, bool hasAnswered)
    {
        var (cause, retryTime) = Describe(failure);
        return new($"the request for {url} has failed: {cause}") { RetryTime = hasAnswered ? OutageTime : retryTime };
    }

    /// <summary>Translates an HTTP status with the store's error code.</summary>
    public static IOException OfRefusal(string url, int status, string? code)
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
            (_, "ObjectLockedByBucketPolicy" or "BlobImmutableDueToPolicy" or "BlobImmutableDueToLegalHold") => new BackupStoreException(
                $"{url} is locked by its store ({answer}): let the bucket's lock end before archiveKeep (ArchiveKeep)"),
            (401 or 403, _) => new BackupStoreException($"the store refuses access to {url} ({answer}): check the credentials and their rights"),
            (301, _) => new BackupStoreException($"the bucket of {url} is in another region ({answer})"),
            (501 or 505, _) => new BackupStoreException(
                $"the store of {url} lacks a feature ({answer}): backups need listings, ranged reads and uploads in parts"),
            _ => new BackupStoreException($"the store of {url} answers {answer}") { RetryTime = IsTransient(status, code) ? OutageTime : default },
        };
    }

    /// <summary>The codes stand for a body that was cut off or damaged on the way, and for an earlier attempt that still runs.</summary>
    private static bool IsTransient(int status, string? code) => status is 408 or 429 or >= 500
        || code is "RequestTimeout" or "IncompleteBody" or "BadDigest" or "XAmzContentSHA256Mismatch" or "Md5Mismatch"
            or "ConditionalRequestConflict" or "OperationAborted";

    private static (string Cause, TimeSpan RetryTime) Describe(Exception failure) => failure switch
    {
        SocketException { SocketErrorCode: var error } => (new SocketException((int)error).Message,
            error is SocketError.ConnectionReset or SocketError.ConnectionAborted or SocketError.Shutdown ? OutageTime : FirstContactTime),
        HttpRequestException { HttpRequestError: HttpRequestError.SecureConnectionError } => ("no TLS connection; check the store's certificate",
            failure.InnerException is AuthenticationException ? TimeSpan.Zero : FirstContactTime),
        { InnerException: { } inner } => Describe(inner),
        IOException => ("the connection has ended", OutageTime),
        TimeoutException or OperationCanceledException => ("the timeout of the SDK has passed", FirstContactTime),
        _ => ($"{failure.GetType().Name}; check the store's endpoint and credentials", TimeSpan.Zero),
    };
}
