using RaftKv.Engine.Buffers;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Execution;

/// <summary>Lends the store of a shard to a long command, for one slice at a time. Called by the thread that runs the command.</summary>
public interface ISlices
{
    /// <summary>Begins an access to the store. Returns true if a new slice has begun.</summary>
    /// <param name="isUsedUp">True if the work of the present slice is done.</param>
    /// <param name="writtenBytes">Bytes that the access writes.</param>
    /// <exception cref="CommandInterruptedException">The replica has stopped.</exception>
    bool BeginAccess(bool isUsedUp, int writtenBytes);

    /// <summary>Ends an access. The shard may take the store back until the next one.</summary>
    void EndAccess();

    /// <summary>Makes the shard wait until the command has ended.</summary>
    /// <exception cref="CommandInterruptedException">The replica has stopped.</exception>
    void BeginLastSlice();

    /// <summary>Reads a record from disk, between two accesses.</summary>
    RecordHeader ReadDisk(IPinnedRecords records, long address, PooledBuffer? value);
}
