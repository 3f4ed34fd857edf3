using RaftKv.Hosting.Indexes;
using RaftKv.Tests.Jepsenish.Simulation.Disasters;

namespace RaftKv.Tests.Jepsenish.Simulation.Records;

/// <summary>Compares the answers of one call with the rows that the model has had since the call began.</summary>
internal sealed class Answers(TicketModel model, Findings findings, Release release, string call)
{
    public long Began { get; } = model.Now;

    public void CheckRecord(string key, Ticket? ticket)
    {
        if (!model.RowsOf(key, Began).Exists(row => release.View(row.Ticket) == ticket))
            Add("wrong record", key, $"has returned {ticket?.ToString() ?? "nothing"}");
    }

    /// <param name="query">The query.</param>
    /// <param name="listed">The answer.</param>
    /// <param name="limit">The number of records that was asked for.</param>
    /// <param name="isOfOneMoment">False for several pages, which can miss a record that changes meanwhile.</param>
    public void CheckList(Query query, IReadOnlyList<RecordEntry<Ticket>> listed, int limit = int.MaxValue, bool isOfOneMoment = true)
    {
        HashSet<string> keys = [];
        foreach (var (place, record) in listed.Index())
        {
            if (!query.Selects(record.Key, record.Value) || place >= limit)
                Add("wrong hit", record.Key, $"has listed {record.Value}");
            if (!keys.Add(record.Key))
                Add("listed twice", record.Key, $"has listed {record.Value} again");
            else
                CheckRecord(record.Key, record.Value);
            if (place > 0 && query.Compare(record.Key, record.Value, listed[place - 1]) <= 0)
                Add("wrong order", record.Key, $"has listed it after {listed[place - 1].Key} {listed[place - 1].Value}");
        }

        foreach (var (key, rows) in model.RowsSince(Began))
        {
            if (!keys.Contains(key) && (isOfOneMoment || rows.Count == 1) && rows.TrueForAll(row =>
                query.Selects(key, row.Ticket) && (listed.Count < limit || query.Compare(key, row.Ticket!, listed[^1]) < 0)))
                Add("missing record", key, $"lacks it among {listed.Count}");
        }
    }

    public void CheckCount(Query query, long count)
    {
        var (least, most) = (0, 0);
        foreach (var (key, rows) in model.RowsSince(Began))
        {
            var hits = rows.Count(row => query.Selects(key, row.Ticket));
            least += hits == rows.Count ? 1 : 0;
            most += Math.Min(hits, 1);
        }

        if (count < least || count > most)
            findings.Add("wrong count", $"{call} has counted {count}; the model has {least} to {most}");
    }

    /// <summary>Checks that no other record has had the address of an accepted ticket all the time.</summary>
    public void CheckUnique(string key, Ticket ticket)
    {
        foreach (var (other, rows) in model.RowsSince(Began))
        {
            if (other != key && rows.TrueForAll(row => ticket.HasEmail(row.Ticket?.Email)))
                Add("duplicate", other, $"has stored {key} = {ticket}");
        }
    }

    /// <summary>Checks that a key can have had a row which explains a refusal.</summary>
    public void CheckRefusal(string key, Predicate<Row> explains)
    {
        if (!model.RowsOf(key, Began).Exists(explains))
            Add("wrong refusal", key, "was refused");
    }

    private void Add(string kind, string key, string detail) =>
        findings.Add(kind, $"the model has {model.Describe(key, Began)}, but {call} {detail}");
}
