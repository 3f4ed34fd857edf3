namespace RaftKv.Engine.Io;

/// <summary>
/// An open file. Reads can run on any thread, in parallel with writes to other ranges. A failed write or sync throws
/// <see cref="IOException"/>. A failed sync ends the node, because the content of the page cache is undefined afterwards.
/// </summary>
public interface IFile : IDisposable
{
    long Length { get; }

    /// <summary>False if a path leads to no file, or to another one than this. True if the system cannot tell. For one thread at a time.</summary>
    bool IsAt(string name) => true;

    /// <summary>
    /// Waits until no other process has the file open and the kernel has finished the writes of a killed process: see
    /// <see cref="DurableWrites"/>.
    /// </summary>
    /// <exception cref="IOException">The wait takes longer than <paramref name="atMost"/>.</exception>
    void WaitForExclusiveUse(TimeSpan atMost)
    {
    }

    /// <summary>Fills the buffer. Returns the number of bytes read, which is smaller only at the end of the file.</summary>
    int Read(long offset, Span<byte> buffer);

    /// <summary>
    /// Reads like <see cref="Read"/>, and past the page cache where the system allows it: the cache can hide damage on the disk.
    /// </summary>
    int ReadFromDisk(long offset, Span<byte> buffer) => Read(offset, buffer);

    /// <summary>Fills the buffer from the page cache. False if that would wait for the disk, or if the system cannot tell.</summary>
    bool TryReadCached(long offset, Span<byte> buffer) => false;

    /// <summary>Asks the system to read a range into its page cache, and does not wait for that.</summary>
    void Request(long offset, int length)
    {
    }

    /// <summary>Writes the whole buffer and extends the file if necessary.</summary>
    /// <exception cref="DiskFullException">The disk is full. The content of the range is undefined.</exception>
    void Write(long offset, ReadOnlySpan<byte> data);

    /// <summary>Makes the file's data and length durable (fdatasync).</summary>
    void SyncData();

    /// <summary>
    /// Writes the whole buffer durably. If address, length and offset are multiples of <see cref="DurableWrites.Alignment"/>, the data can
    /// go past the page cache, which saves copying them.
    /// </summary>
    /// <exception cref="DiskFullException">The disk is full. The content of the range is undefined.</exception>
    void WriteDurably(long offset, ReadOnlySpan<byte> data)
    {
        Write(offset, data);
        SyncData();
    }

    /// <summary>
    /// Starts a durable write of an allocated range and returns at once. <paramref name="done"/> is called when the data is durable, or
    /// with an error, which is as serious as a failed <see cref="SyncData"/>. Returns false, without effect, if the file does not support
    /// it.
    /// </summary>
    bool TryBeginDurableWrite(DurableWrites writes, long offset, ReadOnlySpan<byte> data, Action<IOException?> done) => false;

    /// <summary>Releases the descriptor of durable writes. For a file that gets no more of them, between two writes.</summary>
    void EndDurableWrites()
    {
    }

    /// <summary>Sets the length. Added bytes read as zero.</summary>
    void SetLength(long length);

    /// <summary>Extends the file and allocates its disk space. Added bytes read as zero.</summary>
    /// <exception cref="DiskFullException">The disk is full. The file may have become longer.</exception>
    void Allocate(long length);

    /// <summary>Releases the disk space of a range that is no longer read. Has no effect on file systems that do not support it.</summary>
    void Deallocate(long offset, long length);

    /// <summary>False if <see cref="Deallocate"/> is known to have no effect.</summary>
    bool CanDeallocate => true;
}
