using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Watches;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;

namespace RaftKv.Redis.Execution;

/// <summary>Follows the changes of one key with a read that waits in the key's group and is submitted again and again.</summary>
/// <remarks>Invariant: if changes may have been missed, the watch reports a change (<c>BlockingTests</c>).</remarks>
/// <param name="kind">See <see cref="WaitRule.Kind"/>.</param>
/// <param name="report">Called after each read, on any thread, with true if the key has changed. Returns false to end the watch.</param>
internal sealed class KeyWatch(ServerContext server, IKeyRouter keys, byte[] key, ValueKind? kind, Func<bool, bool> report) : Operation
{
    /// <summary>The changes of a string contain its value. A result of more bytes than the second number is left out.</summary>
    private const int PageBytes = 4 << 10, MaxResultBytes = 256 << 10;

    /// <summary>Time before the next read if one has failed or has not waited.</summary>
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(50);

    private ulong _revision;
    private long _submittedAt;
    private ITimer? _pause;
    private bool _mustReport;

    protected override bool NeedsResultLength => true;

    /// <param name="revision">Later changes are reported. With 0 the first read finds the latest revision and reports a change.</param>
    public void Start(ulong revision)
    {
        _revision = revision;
        Submit();
    }

    /// <summary>Reports a change as soon as the group answers, whether there is one or not.</summary>
    public void ReportWhenAvailable() => Volatile.Write(ref _mustReport, true);

    protected override bool HasRoom(int resultBytes) => resultBytes <= MaxResultBytes || _revision == 0;

    protected override void OnCompleted()
    {
        var (status, hasChanged) = ReadResult();
        var isAnswered = status is not null;
        if (Status == OperationStatus.Deferred)
            _revision = 0;
        Result.Dispose();
        if (!report(hasChanged))
        {
            _pause?.Dispose();
            Command.Dispose();
        }
        else if (Status == OperationStatus.Deferred || (isAnswered && _revision != 0 && (status != ResultStatus.NotYet || HasWaited())))
        {
            Submit();
        }
        else
        {
            _pause ??= server.Clock.CreateTimer(static w => ((KeyWatch)w!).Submit(), this, Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);
            _pause.Change(Pause, Timeout.InfiniteTimeSpan);
        }
    }

    /// <summary>The status is null if the read has failed. An exception would end the shard.</summary>
    private (ResultStatus? Status, bool HasChanged) ReadResult()
    {
        // Without its tenant, an attempt tells the client the reason.
        if (Status != OperationStatus.Completed && Defect is null)
            return (null, IsTenantMissing);
        try
        {
            if (Defect is null && new CommandResult(Result.Span) is var result
                && result.Status is ResultStatus.Ok or ResultStatus.NotYet or ResultStatus.Compacted)
                return (result.Status, ReadChanges(result));
        }
        catch (InvalidDataException)
        {
            // Treated like a refusal.
        }

        // The same read would fail again, and the clients would never wake. The next one skips the changes.
        _revision = 0;
        return (null, false);
    }

    private bool HasWaited() => server.Executor.Now - _submittedAt >= Pause.TotalNanoseconds;

    private void Submit()
    {
        Command.Clear();
        WatchCommand.Encode(Command, _revision, PageBytes, isWhole: true, key);
        (Kind, _submittedAt) = (OperationKind.Read, server.Executor.Now);
        Deadline = _submittedAt + server.RequestTimeoutNanoseconds;
        Address(keys, keys.HashOf(key));
        server.Executor.Submit(this);
    }

    /// <summary>Continues at the latest revision. Only the last change counts: an attempt could not see an earlier one.</summary>
    private bool ReadChanges(CommandResult result)
    {
        var entries = WatchCommand.ReadResult(result, out var through);
        var hasChanged = false;
        while (entries.MoveNext())
        {
            for (var changes = new ChangedKeys(entries.Changes); changes.MoveNext();)
                hasChanged = kind is null || (changes.Kind == ChangeKind.Put && changes.Header.Kind == kind);
        }

        hasChanged |= Interlocked.Exchange(ref _mustReport, false) || _revision == 0 || result.Status == ResultStatus.Compacted
            || through < result.Revision;
        _revision = result.Revision;
        return hasChanged;
    }
}
