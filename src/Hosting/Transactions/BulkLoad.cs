using System.Collections.Concurrent;
using System.Runtime.CompilerServices;
using RaftKv.Consensus.Groups;
using RaftKv.Engine.Buffers;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Transactions;

/// <summary>
/// Writes any number of entries in steps. A step has one batch for each partition, so it needs no two-phase commit. The next step is filled
/// while earlier ones are under way. With a quota of operations above 0, steps are short, and wait for it one at a time.
/// </summary>
/// <remarks>Invariant: two batches with the same key are never under way together, so the last value of a key wins (<c>LoadTests</c>).</remarks>
internal sealed class BulkLoad(TenantClient client, long quota, RequestOptions options, CancellationToken cancellationToken) : IDisposable
{
    private const int StepKeys = 1000, StepBytes = 512 << 10;

    /// <summary>One step is applied, one is written to the log, and one waits.</summary>
    private const int MaxSentSteps = 3;

    private readonly Queue<(Task Written, int Keys)> _sent = [];
    private readonly Dictionary<uint, TenantBatch> _batches = [];

    // A key stays with its batch even if its partition is split during the step.
    private readonly Dictionary<ulong, TenantBatch> _batchesByHash = [];
    private readonly PooledBuffer _greatestKey = new();
    private readonly int _stepKeys = quota == 0 ? StepKeys : (int)Math.Clamp(quota / 4, 1, StepKeys);
    private readonly ConcurrentQueue<RequestId> _unknownWrites = [];
    private volatile bool _hasWritten;
    private bool _isAscending = true;
    private int _keys;
    private long _bytes, _loaded;

    public static async Task<long> RunAsync(
        TenantClient client, IAsyncEnumerable<KeyValuePair<ReadOnlyMemory<byte>, ReadOnlyMemory<byte>>> entries, RequestOptions options,
        CancellationToken cancellationToken)
    {
        var quota = await client.ReadOperationsPerSecondAsync(cancellationToken).ConfigureAwait(false);
        using var load = new BulkLoad(client, quota, options, cancellationToken);
        try
        {
            await foreach (var (key, value) in entries.WithCancellation(cancellationToken).ConfigureAwait(false))
            {
                if (load._keys == load._stepKeys || (load._keys > 0 && load._bytes + key.Length + value.Length > StepBytes))
                    await load.SendStepAsync().ConfigureAwait(false);
                load.Add(key, value);
            }

            await load.SendStepAsync().ConfigureAwait(false);
            await load.AwaitStepsAsync(left: 0).ConfigureAwait(false);
            return load._loaded;
        }
        catch (Exception e)
        {
            // A write that is still under way could overwrite one of the caller's next load.
            await Task.WhenAll(load._sent.Select(step => step.Written)).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            if ((e is OperationCanceledException && cancellationToken.IsCancellationRequested) || (!load._hasWritten && load._unknownWrites.IsEmpty))
                throw;
            var loaded = load._loaded + load._sent.TakeWhile(step => step.Written.IsCompletedSuccessfully).Sum(step => step.Keys);
            throw new PartialLoadException(loaded, [.. load._unknownWrites], e);
        }
    }

    public void Dispose()
    {
        _greatestKey.Dispose();
        foreach (var batch in _batches.Values)
            batch.Dispose();
    }

    [MethodImpl(MethodImplOptions.AggressiveOptimization)]
    private void Add(ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> value)
    {
        var hash = client.Keys.HashOf(key.Span);
        if (!_batchesByHash.TryGetValue(hash, out var batch))
        {
            var partition = client.Keys.RouteOf(hash).Partition;
            if (!_batches.TryGetValue(partition, out batch))
                _batches[partition] = batch = client.CreateBatch();
            _batchesByHash[hash] = batch;
        }

        batch.Put(key, value);
        _keys++;
        _bytes += key.Length + value.Length;
        if (key.Span.SequenceCompareTo(_greatestKey.Span) <= 0)
        {
            _isAscending = false;
            return;
        }

        _greatestKey.Clear();
        _greatestKey.Write(key.Span);
    }

    private async ValueTask SendStepAsync()
    {
        cancellationToken.ThrowIfCancellationRequested();
        await AwaitStepsAsync(left: _isAscending && quota == 0 && _bytes <= StepBytes ? MaxSentSteps - 1 : 0).ConfigureAwait(false);
        _sent.Enqueue((Task.WhenAll([.. _batches.Values.Select(WriteAsync)]), _keys));
        _batches.Clear();
        _batchesByHash.Clear();
        (_keys, _bytes, _isAscending) = (0, 0, true);
    }

    /// <summary>A failed step stays in the queue.</summary>
    private async ValueTask AwaitStepsAsync(int left)
    {
        while (_sent.Count > left || (_sent.Count > 0 && _sent.Peek().Written.IsCompleted))
        {
            await _sent.Peek().Written.ConfigureAwait(false);
            _loaded += _sent.Dequeue().Keys;
        }
    }

    private async Task WriteAsync(TenantBatch batch)
    {
        try
        {
            await client.SendPageAsync(isLater: true, () => client.BatchAsync(batch, options, cancellationToken), limit: null, cancellationToken)
                .ConfigureAwait(false);
            _hasWritten = true;
        }
        catch (OutcomeUnknownException e)
        {
            _unknownWrites.Enqueue(e.Request);
            throw;
        }
        finally
        {
            batch.Dispose();
        }
    }
}
