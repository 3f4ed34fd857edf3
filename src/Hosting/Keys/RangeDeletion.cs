using RaftKv.Consensus.Groups;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Keys;

/// <summary>
/// Deletes a range in steps, in the order of its keys. A step is a batch that names its keys, so guards, watches, roles, sessions and
/// transactions treat it like any other write.
/// </summary>
/// <remarks>Invariant: an exception never says that nothing was changed after a step has deleted keys (<c>RangeTests</c>).</remarks>
internal sealed class RangeDeletion(TenantClient client, bool valuesOnly, RequestOptions options, CancellationToken cancellationToken)
{
    /// <summary>A step holds its keys in all their groups, and is charged to the quota at once.</summary>
    private const int StepKeys = 250, StepBytes = 256 << 10;

    private readonly TenantClient _client = client.Pin();
    private readonly List<ReadOnlyMemory<byte>> _step = [];
    private int _stepBytes;
    private long _deleted;

    public ValueTask<long> RunAsync(KeyRange range)
    {
        TenantChecks.Bounds(range);
        var listing = new ScanOptions { KeysOnly = true, PageSize = StepKeys + 1, Timeout = options.Timeout };
        var scan = new MergedScan(_client, listing, (operation, page) =>
            ScanCommand.Encode(operation.Command, [], page.From.Span, page.IsExclusive, range.End.Span, page.Count, page.Bytes, namesOnly: true));
        return DeleteAsync(scan.RunAsync(range.From, cancellationToken));
    }

    private async ValueTask<long> DeleteAsync(ScanEntries entries)
    {
        var isListed = false;
        try
        {
            await foreach (var entry in entries.ConfigureAwait(false))
            {
                if (_step.Count == StepKeys || _stepBytes + entry.Key.Length > StepBytes)
                    await RunStepAsync().ConfigureAwait(false);
                _step.Add(entry.Key);
                _stepBytes += entry.Key.Length;
            }

            isListed = true;
            if (_step.Count > 0 || options.Lock != default)
                await RunStepAsync().ConfigureAwait(false);
            return _deleted;
        }
        // The outcome of a step is that of the call only if no other step deletes keys.
        catch (Exception e) when (e is not OperationCanceledException && (_deleted > 0 || (e is OutcomeUnknownException && !isListed)))
        {
            throw new PartialDeleteException(_deleted, e);
        }
    }

    private async ValueTask RunStepAsync()
    {
        _deleted += await _client.SendPageAsync(isLater: true, SendStepAsync, options.Timeout, cancellationToken).ConfigureAwait(false);
        _step.Clear();
        _stepBytes = 0;
    }

    private ValueTask<long> SendStepAsync()
    {
        var operation = _client.RentBatch<long>(_step.Count > 0 ? OperationKind.Write : OperationKind.Read, options.Timeout, _step.Count);
        KeyBatches.Encode(operation, _step, options.Lock, (into, key) => DeleteListedCommand.Encode(into, key.Span, valuesOnly));
        return _client.RunAtLevelAsync(operation, ReadDeleted, cancellationToken);
    }

    private static long ReadDeleted(PendingOperation<long> operation)
    {
        var deleted = 0L;
        for (var results = KeyBatches.ReadResults(operation); results.MoveNext();)
            deleted += results.Current.Number;
        return deleted;
    }
}
