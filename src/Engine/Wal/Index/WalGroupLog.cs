namespace RaftKv.Engine.Wal.Index;

/// <summary>
/// State of one group's log after the last durable frame. The staged values describe the log after the frame that is
/// being checked.
/// </summary>
internal sealed class WalGroupLog(uint group, WalEntryBlocks blocks)
{
    public uint Group { get; } = group;

    public ulong Term { get; set; }

    public ulong Vote { get; set; }

    /// <summary>Id of this node's replica, stored with the vote.</summary>
    public ulong Replica { get; set; }

    /// <summary>Segment of the latest hard state record; 0 for none.</summary>
    public ulong HardStateSegment { get; set; }

    public ulong Start { get; set; }

    public ulong StartTerm { get; set; }

    /// <summary>True if only a damaged frame had <see cref="StartTerm"/>. It is false before the log writes again.</summary>
    public bool IsStartTermLost { get; set; }

    /// <summary>Segment of the latest start record; 0 for none.</summary>
    public ulong StartSegment { get; set; }

    public WalEntryTable Entries { get; } = new(blocks);

    public ulong Last => Entries.Count == 0 ? Start : Entries.Last;

    /// <summary>No live record of the group is in an earlier segment. A lower bound, which compaction raises.</summary>
    public ulong OldestSegment { get; set; }

    /// <summary>Number of the frame check that the staged values belong to.</summary>
    public ulong StagedFor { get; set; }

    public ulong StagedStart { get; set; }

    public ulong StagedLast { get; set; }
}
