namespace RaftKv.Hosting;

/// <summary>The requests of an object store, one for each call. The calls throw the exceptions of their SDK. Thread-safe.</summary>
internal interface IObjectClient
{
    /// <summary>Returns a page of the objects with a prefix and no further slash, and the token of the next page; null after the last one.</summary>
    Task<(IReadOnlyList<ListedFile> Files, string? Next)> ListAsync(string bucket, string prefix, string? page, CancellationToken cancellationToken);

    /// <summary>Fills a buffer with a range of an object.</summary>
    Task ReadAsync(string bucket, string key, long offset, Memory<byte> into, CancellationToken cancellationToken);

    /// <summary>Creates an object if its key is free. The content can seek, and stays open.</summary>
    Task PutAsync(string bucket, string key, Stream content, CancellationToken cancellationToken);

    /// <summary>Begins an object of several parts, and returns the id of the upload.</summary>
    Task<string> BeginUploadAsync(string bucket, string key, CancellationToken cancellationToken);

    /// <summary>Sends the part after <see cref="ObjectUpload.Parts"/>, and returns its receipt. The content can seek, and stays open.</summary>
    Task<string> PutPartAsync(ObjectUpload upload, Stream content, CancellationToken cancellationToken);

    /// <summary>Creates the object from its parts if its key is free.</summary>
    Task CompleteAsync(ObjectUpload upload, CancellationToken cancellationToken);

    /// <summary>Discards the parts of an upload. It never removes an object.</summary>
    Task AbortAsync(ObjectUpload upload, CancellationToken cancellationToken);

    Task DeleteAsync(string bucket, string key, CancellationToken cancellationToken);

    /// <summary>True if an earlier answer has shown that a bucket keeps deleted objects as versions. It sends no request.</summary>
    bool HasVersions(string bucket) => false;

    /// <summary>Returns the HTTP status and the error code in an exception of the SDK; null if the store has not answered.</summary>
    (int Status, string? Code)? FindRefusal(Exception failure);
}

/// <summary>An unfinished object, with the receipts of its parts.</summary>
internal sealed record ObjectUpload(string Bucket, string Key, string Id, List<string> Parts);

/// <summary>A file in a listing.</summary>
/// <param name="Name">Name of the file.</param>
/// <param name="Length">Length in bytes; null in a directory, where the open file tells it.</param>
/// <param name="Version">A text that changes with the content; null in a directory.</param>
internal sealed record ListedFile(string Name, long? Length = null, string? Version = null);
