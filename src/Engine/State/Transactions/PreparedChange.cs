using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Transactions;

/// <summary>Write of a prepared transaction to one user key, or to an element of a large collection.</summary>
/// <param name="Value">The new value; null to remove the key.</param>
internal sealed record PreparedChange(uint Partition, byte[] Key, RecordHeader Header, byte[]? Value)
{
    /// <summary>Maximum overhead of a record in bytes.</summary>
    public const int Overhead = 128;

    public bool IsElement { get; init; }

    /// <summary>Length of a value that is only in <see cref="Keyspace.Prepared"/>, while <see cref="Value"/> is empty; otherwise null.</summary>
    public int? SavedLength { get; init; }

    /// <summary>Length of the new value; -1 for a removal.</summary>
    public int Length => Value is null ? -1 : SavedLength ?? Value.Length;

    /// <summary>
    /// Events of all commands that have changed the key, for the change history. They are not stored: null after a restart or a snapshot.
    /// </summary>
    public List<byte>? Events { get; set; }

    public Space Space => new(Partition, IsElement ? Keyspace.Elements : Keyspace.User);

    /// <summary>Approximate size in bytes.</summary>
    public int Size => Key.Length + Math.Max(Length, 0) + Overhead;
}
