using System.Globalization;
using System.Text;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Audit;

/// <summary>
/// The replicated log of administrative actions. Each action is a record of the catalogue. Thread-safe.
/// </summary>
/// <remarks>
/// <para>An action is written in two steps, and no caller waits for either of them:</para>
/// <list type="number">
/// <item><see cref="Begin(string, string, string, string)"/> submits the record without an outcome before the action submits its own requests.</item>
/// <item><see cref="AuditAction.End"/> writes the outcome into the record.</item>
/// </list>
/// <para>So an action is missing only if its node stopped between two submissions, or while the meta group had no leader. If the node stops
/// after the action, the record has no outcome.</para>
/// <para>Keys begin with <c>audit/</c> and the time, so they are in the order of time. Refused attempts have another prefix and a limit of
/// their own. So have actions on queues and ranges, which any tenant can repeat.</para>
/// <para>Invariant: refused attempts never remove records of actions (AuditTrailTests).</para>
/// </remarks>
/// <param name="catalogue">The cluster's catalogue.</param>
/// <param name="node">Name of this node.</param>
/// <param name="stopping">Fires when the node stops. Failed attempts are then not repeated.</param>
internal sealed class AuditTrail(Catalogue catalogue, string node, CancellationToken stopping = default)
{
    /// <summary>Maximum number of actions. Each node can exceed it by <see cref="TrimInterval"/>.</summary>
    public const int MaxActions = 5_000;

    /// <summary>Maximum number of refused attempts, like <see cref="MaxActions"/>.</summary>
    public const int MaxRefusals = 500;

    /// <summary>Maximum number of actions on queues and ranges, like <see cref="MaxActions"/>.</summary>
    public const int MaxQueueActions = 1_000;

    /// <summary>The actions on dead letters.</summary>
    public const string RetryDeadLetters = "retryDeadLetters", DiscardDeadLetter = "discardDeadLetter";

    /// <summary>An administrator's action on the dead letters of all tenants.</summary>
    public const string RetryDeadLettersOfTenants = "retryDeadLettersOfTenants";

    /// <summary>The actions that only HTTP records. In .NET they are an application's ordinary writes.</summary>
    public const string CancelMessage = "cancelMessage", DeleteRange = "deleteRange", PauseQueue = "pauseQueue", ResumeQueue = "resumeQueue";

    /// <summary>Number of records that a node writes between two removals of old ones.</summary>
    public const int TrimInterval = 100;

    /// <summary>Maximum number of records that wait for a leader of the meta group.</summary>
    private const int MaxWaiting = 1_000;

    /// <summary>Maximum length of a text in a record.</summary>
    private const int MaxLength = 500;

    /// <summary>Name of the application that embeds the node, as a caller.</summary>
    private const string LocalCaller = "local";

    private const string Actions = "audit/", Refusals = "audit-refused/", QueueActions = "audit-queues/";

    private static readonly TimeSpan RetryInterval = TimeSpan.FromSeconds(1);

    // True while an action is being recorded. The methods that it calls are not recorded again.
    private static readonly AsyncLocal<bool> IsRecorded = new();

    private readonly string _suffix = Ambient.NewGuid().ToString("N")[..8];
    private int _count;
    private int _waiting;

    // Requests to remove old records for which no removal has ended. One removal runs while there are any.
    private int _trimRequests;

    /// <summary>Writes an action that begins now. Returns at once.</summary>
    /// <param name="who">Name of the caller's token, or a word for a caller without one.</param>
    /// <param name="address">Address of the caller.</param>
    /// <param name="action">Kind of the action.</param>
    /// <param name="detail">The request, without secrets.</param>
    public AuditAction Begin(string who, string address, string action, string detail) =>
        Begin(IsTenantAction(action) ? QueueActions : Actions, who, address, action, detail, null);

    public static bool IsTenantAction(string action) =>
        action is RetryDeadLetters or DiscardDeadLetter or CancelMessage or DeleteRange or PauseQueue or ResumeQueue;

    /// <summary>Tells the methods that the caller's method awaits from here on that their action is recorded already.</summary>
    public static void SetRecorded() => IsRecorded.Value = true;

    /// <summary>Does an action of the application that embeds the node, and records it.</summary>
    /// <param name="trail">The log; null to do the action only.</param>
    /// <param name="action">Kind of the action, as in the HTTP API.</param>
    /// <param name="detail">What it changes.</param>
    /// <param name="work">The action.</param>
    public static async Task<T> RecordAsync<T>(AuditTrail? trail, string action, string detail, Func<Task<T>> work)
    {
        if (trail is null || IsRecorded.Value)
            return await work().ConfigureAwait(false);
        IsRecorded.Value = true;
        var began = trail.Begin(LocalCaller, "", action, detail);
        try
        {
            var result = await work().ConfigureAwait(false);
            began.End("done");
            return result;
        }
        catch (Exception e)
        {
            began.End(e.Message);
            throw;
        }
    }

    /// <inheritdoc cref="RecordAsync{T}"/>
    public static Task RecordAsync(AuditTrail? trail, string action, string detail, Func<Task> work) => RecordAsync(trail, action, detail, async () =>
    {
        await work().ConfigureAwait(false);
        return true;
    });

    /// <summary>Writes a refused attempt. Callers limit their number.</summary>
    public void AddRefusal(string who, string address, string action, string detail, string reason) =>
        Begin(Refusals, who, address, action, detail, reason);

    /// <summary>Returns the newest actions and refused attempts, the latest one first.</summary>
    /// <param name="since">Earliest time; null for all.</param>
    /// <param name="action">Kind of the actions, in any letter case; null for all.</param>
    /// <param name="limit">Maximum number.</param>
    /// <param name="cancellationToken">Ends the wait.</param>
    /// <exception cref="UnavailableException">The meta group has no leader.</exception>
    public async Task<AuditList> ListAsync(DateTimeOffset? since, string? action, int limit, CancellationToken cancellationToken)
    {
        var records = new List<AuditRecord>();
        foreach (var prefix in new[] { Actions, Refusals, QueueActions })
        {
            await foreach (
                var entry in catalogue.ScanAsync(Encoding.UTF8.GetBytes(prefix), AuditRecord.Read, cancellationToken).ConfigureAwait(false))
            {
                var record = entry.Record;
                if ((since is not { } first || record.At >= first.ToUnixTimeMilliseconds())
                    && (action is null || record.Action.Equals(action, StringComparison.OrdinalIgnoreCase)))
                    records.Add(record);
            }
        }

        return new AuditList([.. records.OrderByDescending(r => r.At).Take(limit).Select(AuditEntry.Of)], records.Count > limit);
    }

    /// <summary>Removes the oldest records beyond the limits.</summary>
    public async Task TrimAsync(CancellationToken cancellationToken)
    {
        foreach (var (prefix, limit) in new[] { (Actions, MaxActions), (Refusals, MaxRefusals), (QueueActions, MaxQueueActions) })
        {
            var surplus = catalogue.ScanKeysAsync(Encoding.UTF8.GetBytes(prefix), cancellationToken).SkipLast(limit);
            // With an entry for each record, concurrent actions would add records faster than they are removed.
            await foreach (var keys in surplus.Chunk(TrimInterval).ConfigureAwait(false))
            {
                var update = new CatalogueUpdate();
                foreach (var key in keys)
                    update.Delete(key);
                await catalogue.TryWriteAsync(update, cancellationToken).ConfigureAwait(false);
            }
        }
    }

    private async Task TrimWhileRequestedAsync()
    {
        for (var requests = 1; requests > 0; requests = Interlocked.Add(ref _trimRequests, -requests))
            await TryAsync(() => TrimAsync(stopping)).ConfigureAwait(false);
    }

    private AuditAction Begin(string prefix, string who, string address, string action, string detail, string? outcome)
    {
        var now = WallTime.Of(catalogue.Executor);
        var number = Interlocked.Increment(ref _count);
        var key = string.Create(CultureInfo.InvariantCulture, $"{prefix}{now:x12}-{_suffix}-{number:x8}");
        var record = new AuditRecord(now, Shorten(who), address, node, action, Shorten(detail))
        {
            Outcome = outcome is null ? null : Shorten(outcome),
        };
        if (number % TrimInterval == 1 && Interlocked.Increment(ref _trimRequests) == 1)
            _ = Task.Run(TrimWhileRequestedAsync);
        return new AuditAction(this, Encoding.UTF8.GetBytes(key), record);
    }

    /// <summary>Writes a record, and repeats failed attempts. The first attempt is submitted before this method returns.</summary>
    internal async Task WriteAsync(byte[] key, AuditRecord record)
    {
        // A late attempt without an outcome must not replace the outcome.
        var condition = record.Outcome is null ? WriteCondition.IfAbsent : WriteCondition.None;
        var isWaiting = Interlocked.Increment(ref _waiting) <= MaxWaiting;
        while (!await TryAsync(() => catalogue.PutAsync(key, record.Write(), condition, CancellationToken.None)).ConfigureAwait(false)
            && isWaiting && !stopping.IsCancellationRequested)
            await catalogue.Clock.DelayAsync(RetryInterval, stopping).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        Interlocked.Decrement(ref _waiting);
    }

    internal static string Shorten(string text)
    {
        text = GeneratedToken.HideIn(text);
        return PrintableText.OfLine(text.Length > MaxLength ? $"{text[..MaxLength]}..." : text);
    }

    private static async Task<bool> TryAsync(Func<Task> work)
    {
        try
        {
            await work().ConfigureAwait(false);
            return true;
        }
        catch (Exception e) when (e is RaftKvException or OperationCanceledException or ObjectDisposedException)
        {
            return false;
        }
    }
}
