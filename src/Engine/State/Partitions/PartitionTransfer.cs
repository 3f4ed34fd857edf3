using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Engine.State.Partitions;

/// <summary>Phase of a partition's move between groups, as one group sees it. Persisted: numbers never change.</summary>
public enum PartitionPhase : byte
{
    /// <summary>The group serves the partition, which does not move.</summary>
    Held = 0,

    /// <summary>
    /// The group serves the partition and sends its records to another group. Keys that change meanwhile are listed in
    /// <see cref="Store.Keyspace.Changes"/>.
    /// </summary>
    Exporting = 1,

    /// <summary>The group has released the partition and redirects requests for it, unless it comes back.</summary>
    Released = 2,

    /// <summary>The group receives the partition and does not serve it yet.</summary>
    Importing = 3,

    /// <summary>
    /// The group serves the partition, but its requests wait until a restore has replaced its data. The transfer's number is that of the
    /// partition with the restored records.
    /// </summary>
    [SinceLevel(4)]
    Paused = 4,
}

/// <summary>State of a partition's move between two groups, as one of them sees it.</summary>
/// <param name="Peer">The other group; 0 if the partition does not move or is being divided. The catalogue then knows the groups of its
/// halves.</param>
/// <param name="Number">Log index, in the sending group, of the entry that started the transfer. Late messages of an earlier attempt have a
/// lower number.</param>
/// <param name="Parts">Number of parts received. Parts are numbered, so repeated and late ones are ignored.</param>
/// <param name="Order">Catalogue revision of the decision to move the partition. Commands that follow an earlier decision are refused.</param>
/// <param name="TimeShift">While receiving: milliseconds by which this group's log time is ahead of the sending group's. Expiries are
/// shifted by it, so that remaining times to live stay the same.</param>
public readonly record struct PartitionTransfer(PartitionPhase Phase, uint Peer, ulong Number, ulong Parts = 0, ulong Order = 0, long TimeShift = 0)
{
    /// <summary>Takes the place of the other group's number if the records come from a backup.</summary>
    internal const uint Backup = uint.MaxValue;

    /// <summary>True if the group serves the partition's keys.</summary>
    public bool IsServed => Phase is PartitionPhase.Held or PartitionPhase.Exporting or PartitionPhase.Paused;

    /// <summary>The state after the transfer has ended here. Only the order is kept.</summary>
    internal PartitionTransfer AtRest => new(PartitionPhase.Held, 0, 0, Order: Order);

    /// <summary>True if a message belongs to this transfer.</summary>
    internal bool IsImport(uint from, ulong number) => Phase == PartitionPhase.Importing && Peer == from && Number == number;

    internal void Write(PooledBuffer into)
    {
        into.WriteByte((byte)Phase);
        into.WriteUInt32(Peer);
        into.WriteUInt64(Number);
        into.WriteUInt64(Parts);
        into.WriteUInt64(Order);
        into.WriteInt64(TimeShift);
    }

    internal static bool TryRead(ref ByteReader reader, out PartitionTransfer transfer)
    {
        var whole = reader.TryReadByte(out var phase) & reader.TryReadUInt32(out var peer) & reader.TryReadUInt64(out var number)
            & reader.TryReadUInt64(out var parts) & reader.TryReadUInt64(out var order) & reader.TryReadInt64(out var timeShift);
        transfer = new PartitionTransfer((PartitionPhase)phase, peer, number, parts, order, timeShift);
        return whole && phase <= (byte)PartitionPhase.Paused;
    }
}
