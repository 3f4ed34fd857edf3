using RaftKv.Engine.Wal.Format;
using RaftKv.Engine.Wal.Index;

namespace RaftKv.Engine.Wal.Recovery;

/// <summary>
/// Completes the groups of a log with damaged frames. The frames behind the last damage are replayed as usual. <see cref="WalGroupsFile"/> adds
/// terms, votes and last entries, and the intact frames before the damage add earlier entries.
/// </summary>
/// <remarks>
/// A damaged frame may have replaced an earlier entry. So that entry counts only if the log is known to have its term at the same or the next
/// index: one leader has created both entries. All entries before it then count too (Ongaro's thesis, section 3.5, log matching).
/// Invariant: each group has its last term, vote and index, and no entry that was replaced (LogBitRot).
/// </remarks>
/// <param name="savedAt">Sequence number of the frame that the file describes. No later frame is damaged.</param>
/// <param name="saved">Records of the file.</param>
internal sealed class WalSalvage(ulong savedAt, List<WalRecord> saved)
{
    /// <summary>The groups of each run of intact frames that ends at damage.</summary>
    private readonly List<Dictionary<uint, WalGroupLog>> _runs = [];

    /// <summary>Last entries from the file that no later record has replaced.</summary>
    private readonly Dictionary<uint, WalRecord> _lasts = [];

    private bool _isFileApplied;

    /// <summary>Entries that count only because of the file. They need a copy behind the damage, because the file will change.</summary>
    public List<(uint Group, ulong Index)> EntriesToCopy { get; } = [];

    /// <summary>Adds the groups of the frames between the previous damage and this one.</summary>
    public void AddRun(Dictionary<uint, WalGroupLog> groups) => _runs.Add(groups);

    /// <summary>Called before a record is applied to the index.</summary>
    public void OnRecord(WalIndex index, ulong sequence, in WalRecord record)
    {
        if (sequence <= savedAt)
            return;
        ApplyFile(index);
        if (record.Type is WalRecordType.Reset or WalRecordType.Remove
            || (record.Type == WalRecordType.Entry && record.Index <= _lasts.GetValueOrDefault(record.Group).Index))
            _lasts.Remove(record.Group);
    }

    /// <summary>Gives each group the longest log without a gap. Called after the last frame.</summary>
    /// <param name="firstSegment">Earlier segments have left the log.</param>
    public void Complete(WalIndex index, ulong firstSegment)
    {
        ApplyFile(index);
        foreach (var group in index.Groups)
            Complete(index, group, firstSegment);
    }

    private void ApplyFile(WalIndex index)
    {
        for (var i = 0; !_isFileApplied && i < saved.Count; i += 2)
        {
            // The last segment counts the restored records until they are written again.
            index.Apply(saved[i], index.Segments[^1], 0);
            _lasts[saved[i].Group] = saved[i + 1];
        }

        _isFileApplied = true;
    }

    private void Complete(WalIndex index, WalGroupLog group, ulong firstSegment)
    {
        var last = _lasts.GetValueOrDefault(group.Group);
        var doubtful = _runs.Select(run => run.GetValueOrDefault(group.Group)).OfType<WalGroupLog>().ToList();
        // Runs that agree with the group's log up to the current index.
        var matching = new List<WalGroupLog>();
        ulong? nextTerm = null;
        for (var at = Math.Max(last.Index, group.Last); at > group.Start; at--)
        {
            var term = at == last.Index ? last.Term : TermAt(group, at) ?? TermAt(matching, at);
            for (var i = doubtful.Count - 1; i >= 0; i--)
            {
                if (TermAt(doubtful[i], at) is not { } found || found != (term ?? nextTerm))
                    continue;
                term = found;
                matching.Add(doubtful[i]);
                doubtful.RemoveAt(i);
            }

            nextTerm = term;
            if (Has(group, at))
                continue;
            if (Locate(matching, at, firstSegment) is not { } location)
            {
                index.SetRecoveredStart(group, at, term);
                return;
            }

            index.AddRecoveredEntry(group, at, location);
            if (at == last.Index)
                EntriesToCopy.Add((group.Group, at));
        }
    }

    private static bool Has(WalGroupLog log, ulong index) => log.Entries.Contains(index) && !log.Entries[index].IsHole;

    private static ulong? TermAt(WalGroupLog log, ulong index) =>
        Has(log, index) ? log.Entries[index].Term : index == log.Start ? log.StartTerm : null;

    private static ulong? TermAt(List<WalGroupLog> logs, ulong index) => logs.Max(log => TermAt(log, index));

    private static WalEntryLocation? Locate(List<WalGroupLog> logs, ulong index, ulong firstSegment) =>
        logs.Find(log => Has(log, index) && log.Entries[index].Segment >= firstSegment)?.Entries[index];
}
