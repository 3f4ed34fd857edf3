using RaftKv.Engine.Budgets;
using RaftKv.Engine.Io;

namespace RaftKv.Hosting.Backup;

/// <summary>
/// A directory, or a prefix in an object store, with files that never change. <see cref="BackupPlaces"/> opens one. Thread-safe.
/// Invariant: a file has its name only when it is complete and durable (<c>BackupPlaceTests</c>).
/// Invariant: a store that does not answer is never an empty one: each call throws <see cref="BackupStoreException"/> (<c>BucketPlaceTests</c>).
/// </summary>
internal interface IBackupPlace
{
    /// <summary>The path or the URL. It has no credentials.</summary>
    string Location { get; }

    /// <summary>True if the last file or the free space shows that the place takes no more files.</summary>
    bool IsFull { get; }

    /// <summary>Counts the buffers of readers and writers; null outside of a node.</summary>
    MemoryBudget? Memory { get; }

    /// <summary>The best directory for their temporary files; null outside of a node.</summary>
    string? SpoolDirectory { get; }

    /// <summary>Returns the path or the URL of a file. It equals <see cref="Location"/> if the place is that single file.</summary>
    string PathOf(string name);

    /// <summary>Returns all files in ordinal order, without subdirectories. A store needs a request for each thousand.</summary>
    /// <exception cref="IOException">The directory or the bucket is missing, or cannot be read.</exception>
    Task<IReadOnlyList<ListedFile>> ListAsync(CancellationToken cancellationToken);

    /// <summary>Opens a file for asynchronous reads, as an <see cref="IRangedStream"/>. No connection to a store stays open.</summary>
    /// <exception cref="IOException">The file is missing or cannot be read. A read can throw this too.</exception>
    Stream OpenRead(ListedFile file);

    /// <summary>Creates a whole file if its name is free, and returns its length.</summary>
    /// <remarks>
    /// A failed call leaves no file, or the complete one if a store has failed before its answer. A store checks the name atomically, or not
    /// at all if it lacks conditional writes. A directory checks it just before the rename.
    /// </remarks>
    /// <param name="name">Name of the file.</param>
    /// <param name="write">Writes the content, with asynchronous calls.</param>
    /// <param name="cancellationToken">Ends the call.</param>
    /// <exception cref="NameTakenException">A file has the name, and stays as it is.</exception>
    /// <exception cref="DiskFullException">The place is full.</exception>
    /// <exception cref="IOException">The place is missing or has failed.</exception>
    Task<long> CreateAsync(string name, Func<Stream, Task> write, CancellationToken cancellationToken);

    /// <summary>Deletes a file durably, if it exists.</summary>
    Task DeleteAsync(string name, CancellationToken cancellationToken);
}

/// <summary>An object store has not answered, or has refused a request. This says nothing about its files.</summary>
internal sealed class BackupStoreException(string message) : IOException(message)
{
    /// <summary>Time after its first failure for which the request is repeated; zero if that cannot help.</summary>
    public TimeSpan RetryTime { get; init; }
}

/// <summary>A file was not created, because another one has its name.</summary>
internal sealed class NameTakenException(string path) : IOException($"{path} exists already");
