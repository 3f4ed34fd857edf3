using System.Globalization;
using System.Text;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Hosting.Collections;
using RaftKv.Hosting.Locks;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Transactions;

namespace RaftKv.Hosting.Jobs;

/// <summary>
/// Adds a message to a schedule's queue when an occurrence has come. Messages get no delay, because delays are log time. The planner reads
/// the wall clocks of a majority instead, not the clock of its own machine. One leadership uses it at a time.
/// </summary>
/// <remarks>
/// The key <c>{schedule:name}:planned</c> has the time up to which occurrences are planned, and the expression and the zone that planned them,
/// in three lines.
/// <para>Invariant: a message and that time change in one transaction, so an occurrence is planned once (<c>ScheduleTests</c>).</para>
/// </remarks>
/// <param name="singleton">The singleton of the schedule.</param>
/// <param name="cron">Expression and zone.</param>
/// <param name="queue">The queue of the schedule.</param>
/// <param name="startDate">Date at the start of the instance. It can come from a wrong clock.</param>
internal sealed class SchedulePlanner(Singleton singleton, CronSchedule cron, TenantQueue<string> queue, DateTimeOffset startDate)
{
    /// <summary>All messages have this id, so at most one waits behind a long run.</summary>
    private const string MessageId = "next";

    /// <summary>Number of runs that can wait in a full tenant. Runs that the store refuses stay in the queue.</summary>
    private const int MaxRunsBeyondQuota = 4;

    /// <summary>Number of dead letters from which the quota applies to new runs. Each run that fails adds one.</summary>
    private const int MaxDeadLettersBeyondQuota = 1_000;

    private const string TimeFormat = "yyyy-MM-dd'T'HH:mm:ssK";

    /// <summary>If the clocks go back by less, the schedule waits for them, and repeats no occurrence.</summary>
    private static readonly TimeSpan LongestSetback = TimeSpan.FromHours(1);

    /// <summary>Time before a longer setback counts. While one node restarts, a single slow clock can be the time of the majority.</summary>
    private static readonly TimeSpan SetbackPatience = TimeSpan.FromMinutes(10);

    /// <summary>Time before a leadership for which its changed expression counts, so that no occurrence falls into the hand-over.</summary>
    private static readonly TimeSpan HandOver = TimeSpan.FromMinutes(5);

    /// <summary>No event reports a step of the wall clocks, so a wait reads them again after this time. That needs no request.</summary>
    private static readonly TimeSpan ClockInterval = TimeSpan.FromSeconds(1);

    private readonly byte[] _key = Encoding.UTF8.GetBytes($"{{{singleton.Name}}}:planned");
    private readonly long _startedAt = singleton.Tenant.Client.Clock.Application.GetTimestamp();
    private long? _setBackAt;

    private TimeProvider Time => singleton.Tenant.Client.Clock.Application;

    private DateTimeOffset Now => singleton.Tenant.Client.LogTimeOf(_key) is > 0 and var time
        ? singleton.Tenant.Client.ToDate(_key, time) : throw new UnavailableException(UnavailableCause.NoLeader,
            "This node does not know the time of the cluster yet.");

    /// <summary>Returns the time of a message's occurrence, in the zone of the schedule.</summary>
    /// <exception cref="FormatException">The message has no time.</exception>
    public DateTimeOffset ReadMessage(string message) => TimeZoneInfo.ConvertTime(
        ParseTime(message) ?? throw new FormatException("The message of a schedule is a time such as 2030-01-31T02:30:00+01:00."), cron.Zone);

    /// <summary>Plans until the token fires, through any outage.</summary>
    public async Task RunAsync(Leadership leadership, CancellationToken stop)
    {
        RequestMetrics.SuppressSpans();
        while (!stop.IsCancellationRequested)
        {
            try
            {
                var (planned, setBackFrom, isSkipped) = await singleton.Tenant
                    .TransactAsync(PlanAsync, new RequestOptions { Lock = leadership.Lock }, stop).ConfigureAwait(false);
                if (isSkipped && !await queue.Stored.Pause.BlocksTakesAsync(stop).ConfigureAwait(false))
                    singleton.LogSkipped(planned);
                if (setBackFrom is { } former)
                    singleton.LogSetBack(former, Now);
                var next = cron.NextAfter(planned);
                while (Now is var now && now < next && !IsSetBack(planned, now))
                {
                    var rest = next - now < ClockInterval ? next - now : ClockInterval;
                    await Task.Delay(rest, Time, stop).ConfigureAwait(false);
                }
            }
            catch (Exception e) when (e.IsObstacle() || stop.IsCancellationRequested)
            {
                await singleton.BackOffAsync("plan its next run", e, stop).ConfigureAwait(false);
            }
        }
    }

    /// <summary>Plans an occurrence in another tenant, unless that tenant already has it. Thread-safe.</summary>
    /// <returns>True if the tenant skips the run, because an earlier one still waits in a queue that is not paused.</returns>
    public async Task<bool> PlanInTenantAsync(Tenant tenant, DateTimeOffset due, CancellationToken stop)
    {
        var target = tenant.Queue(singleton.Name);
        var isSkipped = await tenant.TransactAsync(PlanOnceAsync, cancellationToken: stop).ConfigureAwait(false);
        return isSkipped && !await target.Stored.Pause.BlocksTakesAsync(stop).ConfigureAwait(false);

        async Task<bool> PlanOnceAsync(TenantTransaction transaction)
        {
            var stored = (await transaction.GetAsync(_key).ConfigureAwait(false))?.Text;
            if (stored is not null && ParseTime(stored.Split('\n')[0]) is { } planned && (planned == due || IsSuperseded(due, planned)))
                return false;
            var isAdded = await TryEnqueueAsync(transaction, target, due).ConfigureAwait(false);
            StorePlanned(transaction, due, stored);
            return !isAdded;
        }
    }

    /// <summary>True if another occurrence is later, unless it comes from clocks that were far ahead. Thread-safe.</summary>
    public bool IsSuperseded(DateTimeOffset due, DateTimeOffset other) => other > due && other - Now <= LongestSetback;

    private static DateTimeOffset? ParseTime(string text) =>
        DateTimeOffset.TryParseExact(text, TimeFormat, CultureInfo.InvariantCulture, DateTimeStyles.AssumeUniversal, out var time)
        && time.Year is > 1 and < 9900 ? time : null;

    /// <summary>True if another expression has an occurrence between two times. False if this version cannot read it.</summary>
    private static bool HasOccurred(string expression, string zoneId, DateTimeOffset after, DateTimeOffset until)
    {
        try
        {
            return TimeZoneInfo.TryFindSystemTimeZoneById(zoneId, out var zone) && new CronSchedule(expression, zone).NextAfter(after) <= until;
        }
        catch (FormatException)
        {
            return false;
        }
    }

    private string Format(DateTimeOffset time) => TimeZoneInfo.ConvertTime(time, cron.Zone).ToString(TimeFormat, CultureInfo.InvariantCulture);

    /// <summary>Plans the last occurrence that has come.</summary>
    /// <returns>The time up to which all are planned; the former one after a setback; whether an earlier occurrence still waits.</returns>
    private async Task<(DateTimeOffset Planned, DateTimeOffset? SetBackFrom, bool IsSkipped)> PlanAsync(TenantTransaction transaction)
    {
        var stored = (await transaction.GetAsync(_key).ConfigureAwait(false))?.Text;
        var now = Now;
        var (planned, setBackFrom, isSkipped) = (ReadPlanned(stored, now), default(DateTimeOffset?), false);
        if (IsSetBack(planned, now))
            (planned, setBackFrom) = (now - Time.GetElapsedTime(_setBackAt!.Value), planned);
        if (cron.LastBetween(planned, now) is { } due)
        {
            isSkipped = !await TryEnqueueAsync(transaction, queue, due).ConfigureAwait(false);
            planned = due;
        }

        StorePlanned(transaction, planned, stored);
        return (planned, setBackFrom, isSkipped);
    }

    /// <summary>Adds the message of an occurrence. Returns false if an earlier one still waits.</summary>
    private async Task<bool> TryEnqueueAsync(TenantTransaction transaction, TenantQueue<string> target, DateTimeOffset due) =>
        await target.CountAsync().ConfigureAwait(false) < MaxRunsBeyondQuota
        && await target.DeadLetters.CountAsync().ConfigureAwait(false) < MaxDeadLettersBeyondQuota
            ? await target.EnqueueBeyondQuotaAsync(transaction, Format(due), MessageId).ConfigureAwait(false)
            : await target.In(transaction).EnqueueAsync(Format(due), new EnqueueOptions { Id = MessageId }).ConfigureAwait(false);

    private void StorePlanned(TenantTransaction transaction, DateTimeOffset planned, string? stored)
    {
        var state = $"{Format(planned)}\n{cron.Expression}\n{cron.Zone.Id}";
        if (state == stored)
            return;
        var put = CollectionCommands.Encode(into => PutCommand.Encode(into, _key, Encoding.UTF8.GetBytes(state)));
        singleton.Tenant.Client.WaiveQuota(put, CommandKind.PutBeyondQuota);
        transaction.AddQueueCommand(_key, put, identity: null);
    }

    /// <summary>A new expression counts from the start of this instance, a changed one from its leadership unless a run was missed.</summary>
    private DateTimeOffset ReadPlanned(string? stored, DateTimeOffset now)
    {
        // The elapsed time limits a wrong date. It is not enough alone, because a test's clock advances before the cluster does.
        var start = new DateTimeOffset(Math.Clamp(startDate.UtcTicks, (now - Time.GetElapsedTime(_startedAt)).UtcTicks, now.UtcTicks), TimeSpan.Zero);
        if (stored?.Split('\n') is not [var time, var expression, var zone, ..] || ParseTime(time) is not { } planned)
            return start;
        var isSame = expression == cron.Expression && zone == cron.Zone.Id;
        var from = start > now - HandOver ? start : now - HandOver;
        return isSame || planned > from || HasOccurred(expression, zone, planned, now) ? planned : from;
    }

    /// <summary>True if the clocks have been far behind the plan for a while. They were wrong when it was made, or they are wrong now.</summary>
    private bool IsSetBack(DateTimeOffset planned, DateTimeOffset now)
    {
        _setBackAt = planned - now > LongestSetback ? _setBackAt ?? Time.GetTimestamp() : null;
        return _setBackAt is { } since && Time.GetElapsedTime(since) >= SetbackPatience;
    }
}
