using System.Globalization;
using System.Text;
using RaftKv.Engine.Wal;
using RaftKv.Engine.Wal.Log;

namespace RaftKv.Tests.Harness.Wal;

/// <summary>A simple model of the log's content. Use <see cref="Clone"/> before a change that may be undone.</summary>
public sealed class WalModel
{
    private readonly SortedDictionary<uint, Group> _groups = [];

    /// <summary>The log of one group.</summary>
    public sealed class Group
    {
        public ulong Term { get; set; }
        public ulong Vote { get; set; }
        public ulong Replica { get; set; }
        public ulong Start { get; set; }
        public ulong StartTerm { get; set; }
        public SortedDictionary<ulong, WalEntry> Entries { get; } = [];
        public ulong Last => Entries.Count == 0 ? Start : Entries.Keys.Last();
    }

    /// <summary>The groups that exist.</summary>
    public IReadOnlyDictionary<uint, Group> Groups => _groups;

    /// <summary>Returns an independent copy.</summary>
    public WalModel Clone()
    {
        var copy = new WalModel();
        foreach (var (id, group) in _groups)
        {
            var other = copy.Of(id);
            (other.Term, other.Vote, other.Replica) = (group.Term, group.Vote, group.Replica);
            (other.Start, other.StartTerm) = (group.Start, group.StartTerm);
            foreach (var (index, entry) in group.Entries)
                other.Entries.Add(index, entry);
        }

        return copy;
    }

    /// <summary>Same as <c>WalBatch.AppendEntry</c>.</summary>
    public void AppendEntry(uint group, WalEntry entry)
    {
        var entries = Of(group).Entries;
        foreach (var index in entries.Keys.Where(i => i >= entry.Index).ToList())
            entries.Remove(index);
        entries.Add(entry.Index, entry);
    }

    /// <summary>Same as <c>WalBatch.SetHardState</c>.</summary>
    public void SetHardState(uint group, ulong term, ulong vote, ulong replica) =>
        (Of(group).Term, Of(group).Vote, Of(group).Replica) = (term, vote, replica);

    /// <summary>Same as <c>WalBatch.SetStart</c>.</summary>
    public void SetStart(uint group, ulong index, ulong term)
    {
        var g = Of(group);
        var known = index == g.Start ? g.StartTerm : g.Entries.TryGetValue(index, out var entry) ? entry.Term : (ulong?)null;
        foreach (var i in g.Entries.Keys.Where(i => i <= index || known != term).ToList())
            g.Entries.Remove(i);
        (g.Start, g.StartTerm) = (index, term);
    }

    /// <summary>Same as <c>WalBatch.RemoveGroup</c>.</summary>
    public void RemoveGroup(uint group) => _groups.Remove(group);

    /// <summary>Returns a copy in which the groups begin where those of a log do, if that is later. Null if all begin at the same place.</summary>
    public WalModel? WithLaterStartsOf(WriteAheadLog log)
    {
        ArgumentNullException.ThrowIfNull(log);
        var later = log.Recovery.Groups.Values.Where(g => _groups.TryGetValue(g.Group, out var known) && g.StartIndex > known.Start).ToList();
        if (later.Count == 0)
            return null;
        var copy = Clone();
        foreach (var group in later)
            copy.SetStart(group.Group, group.StartIndex, group.StartTerm);
        return copy;
    }

    /// <summary>Returns the content as text. Equal texts mean equal logs.</summary>
    public string Describe()
    {
        var text = new StringBuilder();
        foreach (var (id, group) in _groups)
        {
            Head(text, id, group.Term, group.Vote, group.Replica, group.Start, group.StartTerm, group.Last);
            foreach (var entry in group.Entries.Values)
                Entry(text, entry);
        }

        return text.ToString();
    }

    /// <summary>Reads a log completely and returns its content as text.</summary>
    /// <param name="log">The log.</param>
    /// <param name="starts">Entries up to the starts of this model are left out. A log has them if its record of a start is damaged.</param>
    public static string Describe(WriteAheadLog log, WalModel? starts = null)
    {
        ArgumentNullException.ThrowIfNull(log);
        var text = new StringBuilder();
        var entries = new List<WalEntry>();
        foreach (var group in log.Recovery.Groups.Values.OrderBy(g => g.Group))
        {
            entries.Clear();
            if (group.LastIndex > group.StartIndex)
                log.Read(group.Group, group.StartIndex + 1, group.LastIndex, long.MaxValue, entries);
            var start = Math.Max(group.StartIndex, starts?.Groups.GetValueOrDefault(group.Group)?.Start ?? 0);
            var startTerm = start == group.StartIndex ? group.StartTerm : entries.Find(e => e.Index == start).Term;
            Head(text, group.Group, group.Term, group.Vote, group.Replica, start, startTerm, group.LastIndex);
            foreach (var entry in entries.Where(e => e.Index > start))
                Entry(text, entry);
            CheckSummary(group, entries);
        }

        return text.ToString();
    }

    private static void CheckSummary(WalRecoveredGroup group, List<WalEntry> entries)
    {
        var terms = new List<WalTermRun>();
        foreach (var entry in entries)
        {
            if (terms.Count == 0 || terms[^1].Term != entry.Term)
                terms.Add(new WalTermRun(entry.Index, entry.Term));
        }

        if (!terms.SequenceEqual(group.Terms))
            throw new InvalidOperationException($"group {group.Group} reports wrong terms");
        if (!entries.Where(e => e.Kind != 0).Select(e => e.Index).SequenceEqual(group.SpecialIndexes))
            throw new InvalidOperationException($"group {group.Group} reports wrong special indexes");
    }

    private Group Of(uint group)
    {
        if (!_groups.TryGetValue(group, out var found))
            _groups.Add(group, found = new Group());
        return found;
    }

    private static void Head(StringBuilder text, uint group, ulong term, ulong vote, ulong replica, ulong start, ulong startTerm, ulong last) =>
        text.AppendLine(CultureInfo.InvariantCulture, $"group {group}: term {term} vote {vote} as {replica} start {start}/{startTerm} last {last}");

    private static void Entry(StringBuilder text, WalEntry e) =>
        text.AppendLine(
            CultureInfo.InvariantCulture,
            $"  {e.Index}/{e.Term} kind {e.Kind} at {e.Timestamp}: {e.Payload.Length} {Engine.Io.Crc32C.Compute(e.Payload.Span):x8}");
}
