using System.Runtime.ExceptionServices;
using RaftKv.Engine;
using RaftKv.Hosting;
using RaftKv.Hosting.Indexes;
using RaftKv.Tests.Jepsenish.Simulation.Disasters;
using Xunit;
using static RaftKv.Tests.Harness.Scheduling.SimulatedTime;

namespace RaftKv.Tests.Jepsenish.Simulation.Records;

/// <summary>The writes of the service. Each tells the model its change and its outcome.</summary>
internal sealed class Writes(Calls calls, TicketModel model, Troubles troubles, Findings findings, bool sharesEmails)
{
    /// <summary>Log time follows the clock only so closely.</summary>
    private const long ExpiryMargin = 100 * Millisecond;

    public Task DrawAsync(Instance at) => Ambient.Random.Next(10) switch
    {
        0 => DeleteAsync(at, Draws.Key()),
        1 or 2 => RaisePricesAsync(at, Queries.OfPrices(Draws.Price(), width: 10), limit: 12),
        3 or 4 => EditAsync(at, Draws.Key()),
        _ => PutAsync(at, Draws.Key()),
    };

    public Task PutAsync(Instance at, string key)
    {
        var email = sharesEmails ? Draws.Email() : $"{key}@example.com";
        var ticket = Draws.Ticket(at.Release, email);
        TimeSpan? life = Ambient.Random.OneIn(5) ? TimeSpan.FromMilliseconds(Ambient.Random.Next(1, 3_000)) : null;
        var options = new WriteOptions
        {
            ExpiresAfter = life,
            KeepExpiry = life is null && Ambient.Random.OneIn(4),
            Condition = Ambient.Random.OneIn(3) ? Ambient.Random.Pick([WriteCondition.IfAbsent, WriteCondition.IfPresent]) : WriteCondition.None,
        };
        var (name, expiry) = ($"put of {key} = {ticket}{(life is null ? "" : $" for {life}")}", BeginExpiry(life));
        var change = new Change(name, (_, old) => IsRefused(old) ? [] : [new(ticket, options.KeepExpiry ? old.Expiry : expiry)]) { Keys = [key] };
        return calls.TryAsync(at, name, async answers =>
        {
            try
            {
                if (await ChangeAsync(change, () => at.Tickets.PutAsync(key, ticket, options).AsTask()))
                    answers.CheckUnique(key, ticket);
                else
                    answers.CheckRefusal(key, IsRefused);
                EndExpiry(expiry, life);
            }
            catch (DuplicateValueException e)
            {
                answers.CheckRefusal(e.OtherKey, other => ticket.HasEmail(other.Ticket?.Email));
            }
        });

        bool IsRefused(Row old) => options.Condition == (old.Ticket is null ? WriteCondition.IfPresent : WriteCondition.IfAbsent);
    }

    /// <summary>Writes tickets in one transaction, each with its time to live.</summary>
    public Task PutExpiringAsync(Instance at, Dictionary<string, (Ticket Ticket, TimeSpan Life)> tickets)
    {
        var rows = tickets.ToDictionary(put => put.Key, put => new Row(put.Value.Ticket, BeginExpiry(put.Value.Life)));
        var change = new Change($"put of {rows.Count} expiring tickets", (key, _) => [rows[key]]) { Keys = rows.Keys };
        return calls.TryAsync(at, $"{change}", async _ =>
        {
            await ChangeAsync(change, () => at.Tenant.TransactAsync(async tx =>
            {
                foreach (var (key, (ticket, life)) in tickets)
                    await at.Tickets.In(tx).PutAsync(key, ticket, new WriteOptions { ExpiresAfter = life });
                return true;
            }));
            foreach (var (key, row) in rows)
                EndExpiry(row.Expiry, tickets[key].Life);
        });
    }

    /// <summary>Changes the indexed value of each record that a scan lists, which moves the record ahead of the scan.</summary>
    public async Task RaisePricesAsync(Instance at, Query query, int limit, TimeSpan? timeout = null)
    {
        await calls.TryAsync(at, $"raise of {query}", async answers =>
        {
            Change? attempt = null;
            List<RecordEntry<Ticket>> listed = [];
            var failure = await Record.ExceptionAsync(() => at.Tenant.TransactAsync(async tx =>
            {
                End(attempt, isDone: false);
                (attempt, listed) = (null, []);
                await foreach (var record in query.Scan(at.Tickets.In(tx), new() { Limit = limit }))
                {
                    listed.Add(record);
                    await at.Tickets.In(tx).PutAsync(record.Key, Raise(record.Value), new WriteOptions { KeepExpiry = true });
                }

                // Computing takes no simulated time.
                await Pacing.SleepAsync(3, 8);
                var read = listed.ToLookup(record => record.Key, record => record.Value);
                attempt = model.Begin(new Change($"raise of {query}", Apply) { Keys = [.. read.Select(values => values.Key)] });

                Row[] Apply(string key, Row old) =>
                    at.Release.View(old.Ticket) == read[key].First() ? [old with { Ticket = Raise(read[key].Last()) }] : [];
            }, new() { Timeout = timeout }));
            End(attempt, isDone: true, failure);
            answers.CheckList(query, listed, limit);
        });

        static Ticket Raise(Ticket ticket) => ticket with { Price = (ticket.Price + 3) % 100 };
    }

    private async Task DeleteAsync(Instance at, string key)
    {
        var change = new Change($"deletion of {key}", (_, old) => old.Ticket is null ? [] : [default]) { Keys = [key] };
        var failure = await calls.TryAsync(at, $"{change}", async answers =>
        {
            if (!await ChangeAsync(change, () => at.Tickets.DeleteAsync(key).AsTask()))
                answers.CheckRecord(key, null);
        });
        if (failure is QuotaExceededException { Quota: not TenantQuota.Operations })
            findings.Add("stuck tenant", $"{change} at {at}: {failure.Message}");
    }

    /// <summary>Changes the status of a ticket if it still has the revision that was read a moment ago. That needs no further key.</summary>
    private async Task EditAsync(Instance at, string key)
    {
        var (began, read) = (model.Now, default(RecordEntry<Ticket>));
        await calls.TryAsync(at, $"get of {key}", async answers => answers.CheckRecord(key, (read = await at.Tickets.GetAsync(key))?.Value));
        if (read is null)
            return;
        await Pacing.SleepAsync(0, 100);
        var ticket = read.Value with { Serial = Ambient.Random.Next(), Status = Ambient.Random.Pick(Enum.GetValues<Status>()) };
        var change = new Change($"edit of {key} = {ticket}", Apply) { Keys = [key] };
        var isRefused = false;
        var failure = await calls.TryAsync(at, $"{change}", async _ => isRefused = !await ChangeAsync(change, () => Ambient.Random.OneIn(2)
            ? at.Tickets.CompareAndSetAsync(key, read.Revision, ticket).AsTask()
            : at.Tenant.TransactAsync(tx => at.Tickets.In(tx).CompareAndSetAsync(key, read.Revision, ticket).AsTask())));
        if (failure is QuotaExceededException { Quota: TenantQuota.Keys } && at.Tenant.Client.Keys.Partitions == 1
            && !troubles.HasLasted(began, Trouble.MissingIndexes))
            findings.Add("stuck tenant", $"{change} at {at}: {failure.Message}");
        if (!isRefused)
            return;
        await calls.TryAsync(at, $"get of {key}", async _ =>
        {
            if ((await at.Tickets.GetAsync(key))?.Revision == read.Revision)
                findings.Add("wrong refusal", $"{change} at {at} has named the present revision");
        });

        Row[] Apply(string _, Row old) => at.Release.View(old.Ticket) == read.Value ? [new(ticket)] : [];
    }

    private async Task<bool> ChangeAsync(Change change, Func<Task<bool>> write)
    {
        model.Begin(change);
        var isDone = false;
        var failure = await Record.ExceptionAsync(async () => isDone = await write());
        End(change, isDone, failure);
        return isDone;
    }

    /// <summary>Tells the model an outcome unless it is unknown, and throws the failure.</summary>
    private void End(Change? change, bool isDone, Exception? failure = null)
    {
        if (change is not null && failure is not OutcomeUnknownException)
            model.End(change, isDone && failure is null);
        if (failure is not null)
            ExceptionDispatchInfo.Throw(failure);
    }

    private Expiry? BeginExpiry(TimeSpan? life) => life is { } time ? new(model.Now + (long)time.TotalNanoseconds - ExpiryMargin) : null;

    private void EndExpiry(Expiry? expiry, TimeSpan? life) => expiry?.Latest = model.Now + (long)life!.Value.TotalNanoseconds + ExpiryMargin;
}
