using RaftKv.Engine.Wal.Format;
using RaftKv.Tests.Harness.Scheduling;

namespace RaftKv.Tests.Jepsenish.Simulation.Oracles;

/// <summary>Durable log of one group on a disk, derived only from synced bytes.</summary>
internal sealed class DurableGroup
{
    private readonly List<ulong> _terms = [];

    /// <summary>Durable term.</summary>
    public ulong Term { get; private set; }

    /// <summary>Durable vote.</summary>
    public ulong Vote { get; private set; }

    /// <summary>Id of the replica that has made these promises.</summary>
    public ulong Replica { get; private set; }

    /// <summary>Index before the first entry.</summary>
    public ulong StartIndex { get; private set; }

    /// <summary>Term of the entry at the start index.</summary>
    public ulong StartTerm { get; private set; }

    /// <summary>Index of the last entry.</summary>
    public ulong LastIndex => StartIndex + (ulong)_terms.Count;

    /// <summary>Term of the last entry.</summary>
    public ulong LastTerm => TermAt(LastIndex);

    /// <summary>Returns the term of an entry; 0 if there is none.</summary>
    public ulong TermAt(ulong index) =>
        index == StartIndex ? StartTerm : index > StartIndex && index <= LastIndex ? _terms[(int)(index - StartIndex - 1)] : 0;

    /// <summary>
    /// Newest checkpoint from which a node has recovered. It may be ahead of the log if a snapshot was installed right before a crash.
    /// </summary>
    public ulong CheckpointIndex { get; private set; }

    /// <summary>Index covered by the store's durable checkpoints. The log must not start after it.</summary>
    public ulong CheckpointedIndex { get; private set; }

    /// <summary>Index up to which everything is durable in the log or a checkpoint.</summary>
    public ulong EndIndex => Math.Max(LastIndex, CheckpointIndex);

    /// <summary>True if the log contains the entry, starts after it, or a checkpoint covers it.</summary>
    public bool Covers(ulong index, ulong term) => Math.Max(StartIndex, CheckpointIndex) >= index || TermAt(index) == term;

    /// <summary>Handles the recovery of a node from a checkpoint.</summary>
    public void OnRecovered(ulong checkpoint) => CheckpointIndex = Math.Max(CheckpointIndex, checkpoint);

    /// <summary>Handles a complete checkpoint, new or found at a start.</summary>
    public void OnCheckpointed(ulong index) => CheckpointedIndex = Math.Max(CheckpointedIndex, index);

    /// <summary>Handles the loss of all checkpoints. The log must not become shorter before there is a new one.</summary>
    public void OnStoreLost() => CheckpointIndex = CheckpointedIndex = 0;

    /// <summary>
    /// Applies a log record. If the disk has lost a frame without the node's knowledge, entries before the record may be missing; they
    /// count as present, because the node could not know. On a damaged disk, the log may lose entries that no checkpoint contains; the node then
    /// asks for the state.
    /// </summary>
    public void Apply(in WalRecord record, bool mayMissEntries, bool isDamaged)
    {
        switch (record.Type)
        {
            case WalRecordType.Entry:
                while (mayMissEntries && LastIndex + 1 < record.Index)
                    _terms.Add(record.Term);
                Cut(record.Index);
                _terms.Add(record.Term);
                break;
            case WalRecordType.HardState:
                if (record.Term < Term || (record.Term == Term && Vote != 0 && record.Index != Vote))
                    throw new SimulationViolationException(
                        $"group {record.Group}: a disk that held a vote for {Vote} in term {Term} is given a vote for "
                        + $"{record.Index} in term {record.Term}");
                (Term, Vote, Replica) = (record.Term, record.Index, (ulong)record.Timestamp);
                break;
            case WalRecordType.Start when record.Index > StartIndex:
                if (TermAt(record.Index) == record.Term && record.Index <= LastIndex)
                    _terms.RemoveRange(0, (int)(record.Index - StartIndex));
                else
                    _terms.Clear();
                Begin(record, isDamaged);
                break;
            case WalRecordType.Reset:
                _terms.Clear();
                Begin(record, isDamaged);
                break;
        }
    }

    private void Begin(in WalRecord record, bool isDamaged)
    {
        if (record.Index > CheckpointedIndex && !isDamaged)
            throw new SimulationViolationException(
                $"group {record.Group}: a disk's log is cut up to entry {record.Index}, its checkpoints hold entries up to {CheckpointedIndex}");
        (StartIndex, StartTerm) = (record.Index, record.Term);
    }

    private void Cut(ulong from)
    {
        if (from > LastIndex + 1 || from <= StartIndex)
            throw new SimulationViolationException($"a log of entries {StartIndex + 1}-{LastIndex} is given entry {from}");
        var keep = (int)(from - StartIndex - 1);
        if (keep < _terms.Count)
            _terms.RemoveRange(keep, _terms.Count - keep);
    }
}
