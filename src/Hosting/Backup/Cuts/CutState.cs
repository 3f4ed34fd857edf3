using System.Buffers.Binary;
using System.Collections.Concurrent;
using RaftKv.Consensus.Groups;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Control;
using RaftKv.Engine.State.Commands.Cuts;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.Store;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Backup;

/// <summary>
/// Reads the frozen states of all groups at a cut, keeps them open, and ends them. <paramref name="indexes"/> has the log index of the cut in
/// each group. Thread-safe.
/// </summary>
internal sealed class CutState(IOperationExecutor executor, IReadOnlyDictionary<uint, ulong> indexes, DateTimeOffset time)
{
    /// <summary>Time between two signs that the cut is still read. The groups end a cut after two minutes without one.</summary>
    private static readonly TimeSpan RenewAfter = TimeSpan.FromSeconds(30);

    private readonly GroupRequests _reads = new(executor, TimeSpan.FromSeconds(30));
    private readonly GroupRequests _updates = new(executor, TimeSpan.FromSeconds(5));

    // Several replicas can answer for a group, and one may have a wrong state. All pages come from states with these hashes.
    private readonly ConcurrentDictionary<uint, ulong> _hashes = new();
    private long _renewedAt = time.UtcTicks;

    public IOperationExecutor Executor => executor;

    /// <summary>Wall clock at the cut.</summary>
    public DateTimeOffset Time => time;

    /// <inheritdoc cref="IClusterCut.Pause"/>
    public TimeSpan Pause { get; init; }

    public IEnumerable<uint> Groups => indexes.Keys;

    /// <summary>Log index of the cut in the meta group, which is unique in the cluster.</summary>
    public ulong Id => indexes[NodeConfiguration.MetaGroup];

    /// <summary>True if the cut leaves a group out, because that is given up.</summary>
    public bool IsLost(uint group) => !indexes.ContainsKey(group) && executor.IsGivenUp(group);

    /// <summary>Describes all groups.</summary>
    public async Task<IReadOnlyList<GroupAtCut>> DescribeAsync(CancellationToken cancellationToken) =>
        await Task.WhenAll(Groups.Select(group => DescribeAsync(group, cancellationToken))).ConfigureAwait(false);

    private async Task<GroupAtCut> DescribeAsync(uint group, CancellationToken cancellationToken)
    {
        var found = new List<PartitionAtCut>();
        // Every program that knows the level can answer, also if this group has not reached it yet.
        var hasIndexes = executor.FeatureLevel >= DescribeCutCommand.IndexesLevel;
        for (uint from = 0; ;)
        {
            // Linearizable: this node's replica answers when it has applied the cut.
            var answer = await AskAsync(
                group, OperationKind.Read, into => DescribeCutCommand.Encode(into, indexes[group], from, hasIndexes), cancellationToken)
                .ConfigureAwait(false);
            var (logTime, transactions, hasMore, partitions) = DescribeCutCommand.ReadResult(answer.Result, hasIndexes);
            found.AddRange(partitions);
            if (!hasMore)
            {
                var level = await ReadLevelAsync(group, cancellationToken).ConfigureAwait(false);
                var lead = level < FeatureLevel.Of(CommandKind.SetWallLead) ? null
                    : await ReadSystemRecordAsync(group, SetWallLeadCommand.RecordKey.ToArray(), cancellationToken).ConfigureAwait(false);
                if (level >= GroupCuts.HashLevel
                    && await ReadSystemRecordAsync(group, GroupCuts.HashKey.ToArray(), cancellationToken).ConfigureAwait(false) is { } hash)
                    _hashes[group] = GroupCuts.ReadHash(hash);
                return new GroupAtCut(group, level, logTime, transactions > 0, found)
                {
                    WallLead = lead is { Length: sizeof(long) } ? BinaryPrimitives.ReadInt64LittleEndian(lead) : 0,
                    StateHash = _hashes.GetValueOrDefault(group),
                };
            }

            from = found[^1].Number + 1;
        }
    }

    /// <summary>Returns the feature level of a group at the cut. Every program that makes cuts can answer this read.</summary>
    private async Task<int> ReadLevelAsync(uint group, CancellationToken cancellationToken) =>
        await ReadSystemRecordAsync(group, FeatureLevel.RecordKey.ToArray(), cancellationToken).ConfigureAwait(false) is { Length: sizeof(int) } level
            ? BinaryPrimitives.ReadInt32LittleEndian(level)
            : throw new CutException($"Group {group} has not sent its feature level.");

    private async Task<byte[]?> ReadSystemRecordAsync(uint group, byte[] key, CancellationToken cancellationToken)
    {
        using var buffer = new PooledBuffer();
        // The record is the first one behind a prefix of its key.
        var page = await ReadAsync(group, Keyspace.System, key[..^1], since: null, maxBytes: 1, buffer, cancellationToken).ConfigureAwait(false);
        var record = new TransferredRecords(page.Records);
        return record.MoveNext() && record.Key.SequenceEqual(key) ? record.Value.ToArray() : null;
    }

    /// <summary>
    /// Returns the records of a space behind a key; null begins with the first one. If <paramref name="since"/> is an earlier cut,
    /// only the changes since then. The page is valid until <paramref name="buffer"/> changes.
    /// </summary>
    public async Task<CutRecords> ReadAsync(
        uint group, Space space, byte[]? behind, EarlierCut? since, int maxBytes, PooledBuffer buffer, CancellationToken cancellationToken)
    {
        await RenewAsync(cancellationToken).ConfigureAwait(false);
        // A read of this node's replica needs no leader: the frozen state never changes.
        var answer = await AskAsync(group, OperationKind.StaleRead, Encode, buffer, cancellationToken).ConfigureAwait(false);
        if (answer.Result.Status == ResultStatus.Compacted)
            return new CutRecords(answer, HasMore: false, AreChangesUnknown: true);
        return new CutRecords(answer, ReadCutCommand.ReadResult(answer.Result, out _, out _), AreChangesUnknown: false);

        void Encode(PooledBuffer into) => new ReadCutCommand
        {
            Index = indexes[group], Space = space, MaxBytes = (uint)Math.Max(maxBytes, 1), Since = since?.Id ?? 0, Behind = behind,
            Hash = _hashes.GetValueOrDefault(group), SinceHash = since?.Partitions[space.Partition] ?? 0,
        }.Encode(into);
    }

    /// <summary>Returns the digest of a partition's keys and elements, without some of them.</summary>
    public async Task<KeysDigest> SummarizeAsync(uint group, uint partition, IReadOnlyList<RecordName> except, CancellationToken cancellationToken)
    {
        await RenewAsync(cancellationToken).ConfigureAwait(false);
        var answer = await AskAsync(group, OperationKind.StaleRead, into => SummarizeCutCommand.Encode(into, indexes[group], partition, except),
            cancellationToken).ConfigureAwait(false);
        return SummarizeCutCommand.ReadResult(answer.Result);
    }

    /// <summary>Converts all records of a space, in the order of their keys. Only for the group's own records.</summary>
    public async Task<List<T>> ReadAllAsync<T>(
        uint group, Space space, Func<TransferredRecords, T> convert, CancellationToken cancellationToken)
    {
        var found = new List<T>();
        for (byte[]? behind = null; ;)
        {
            using var buffer = new PooledBuffer();
            var page = await ReadAsync(group, space, behind, since: null, 1 << 20, buffer, cancellationToken).ConfigureAwait(false);
            var records = new TransferredRecords(page.Records) { AllowsAnyLength = true };
            while (records.MoveNext())
                found.Add(convert(records));
            if (!records.AtEnd)
                throw new CutException($"Group {group} has sent a malformed record of its cut.");
            if (!page.HasMore)
                return found;
            behind = page.LastKey.ToArray();
        }
    }

    /// <summary>Ends the cut on all replicas.</summary>
    /// <param name="keptAs">Number under which the keys are kept for later cuts; 0 to forget them.</param>
    /// <param name="forgotten">Number of an earlier cut whose keys are forgotten; 0 for none.</param>
    public Task EndAsync(ulong keptAs, ulong forgotten) =>
        UpdateAsync(index => new UpdateCutCommand(index, StaysOpen: false, keptAs, forgotten), CancellationToken.None);

    private async Task RenewAsync(CancellationToken cancellationToken)
    {
        var now = ClientClock.Of(executor).GetUtcNow().UtcTicks;
        var renewedAt = Interlocked.Read(ref _renewedAt);
        // A clock that was set back also counts as a reason.
        if (Math.Abs(now - renewedAt) >= RenewAfter.Ticks && Interlocked.CompareExchange(ref _renewedAt, now, renewedAt) == renewedAt)
            await UpdateAsync(static index => new UpdateCutCommand(index, StaysOpen: true, 0, 0), cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Sends a command to all groups. Groups that do not answer end the cut by themselves.</summary>
    private Task<GroupAnswer[]> UpdateAsync(Func<ulong, UpdateCutCommand> create, CancellationToken cancellationToken) =>
        Task.WhenAll(indexes.Select(cut => _updates.TrySendAsync(cut.Key, OperationKind.Write, create(cut.Value).Encode, cancellationToken)));

    private Task<GroupAnswer> AskAsync(uint group, OperationKind kind, Action<PooledBuffer> encode, CancellationToken cancellationToken) =>
        AskAsync(group, kind, encode, owner: null, cancellationToken);

    private async Task<GroupAnswer> AskAsync(
        uint group, OperationKind kind, Action<PooledBuffer> encode, PooledBuffer? owner, CancellationToken cancellationToken)
    {
        var answer = await _reads.TrySendAsync(group, kind, encode, owner, cancellationToken).ConfigureAwait(false);
        if (!answer.IsCompleted)
            throw answer.Refusal!.ToException($"Group {group} could not be read: {answer.Reason}.");
        // A replica that its group has removed gets no entries, and stays until the change of the group ends. A member answers in its place.
        if (kind == OperationKind.StaleRead && answer.Result.Status == ResultStatus.NotFound && (CutEnd)answer.Result.Body[0] == CutEnd.Unknown)
        {
            answer = await _reads.TrySendAsync(group, OperationKind.Read, encode, owner, cancellationToken).ConfigureAwait(false);
            if (!answer.IsCompleted)
                throw Ended(CutEnd.Unknown);
        }

        return answer.Result.Status switch
        {
            ResultStatus.Ok or ResultStatus.Compacted => answer,
            ResultStatus.NotFound => throw Ended((CutEnd)answer.Result.Body[0]),
            var status => throw new CutException($"Group {group} could not be read: {status}."),
        };

        CutException Ended(CutEnd reason) => new(reason switch
        {
            CutEnd.NoSpace => $"The cut of group {group} has ended because a disk is nearly full. Free some space and start again.",
            CutEnd.NoMemory => $"The cut of group {group} has ended because its node is short of memory. Start again with fewer writes.",
            CutEnd.Idle => $"The cut of group {group} has ended because nothing was read for two minutes. Start again.",
            _ => $"The cut of group {group} is no longer open. Its node was restarted or replaced its data, or its replicas differ. Start again.",
        });
    }
}

/// <summary>A group at a cut: its feature level, its log time, whether any transaction was under way, and its partitions.</summary>
internal sealed record GroupAtCut(uint Number, int Level, long LogTime, bool HasTransactions, IReadOnlyList<PartitionAtCut> Partitions)
{
    /// <inheritdoc cref="CutPartition.WallLead"/>
    public long WallLead { get; init; }

    /// <inheritdoc cref="CutPartition.StateHash"/>
    public ulong StateHash { get; init; }
}

/// <summary>A page of records of a cut. It is empty if the changes since the earlier cut are not known.</summary>
internal sealed record CutRecords(GroupAnswer Answer, bool HasMore, bool AreChangesUnknown)
{
    /// <summary>Last key that was read, also if its record is not in the page.</summary>
    public ReadOnlySpan<byte> LastKey
    {
        get
        {
            ReadCutCommand.ReadResult(Answer.Result, out var key, out _);
            return key;
        }
    }

    /// <summary>The records: <see cref="TransferredRecords"/>.</summary>
    public ReadOnlySpan<byte> Records
    {
        get
        {
            ReadCutCommand.ReadResult(Answer.Result, out _, out var records);
            return records;
        }
    }

    /// <summary>True if the records are all elements or all keys, as requested, and follow <paramref name="behind"/> in order.</summary>
    public bool IsInOrder(bool areElements, byte[]? behind)
    {
        var hasLast = behind is not null;
        ReadOnlySpan<byte> last = behind;
        var records = new TransferredRecords(Records);
        while (records.MoveNext())
        {
            if (records.IsElement != areElements || (hasLast && records.Key.SequenceCompareTo(last) <= 0))
                return false;
            last = records.Key;
            hasLast = true;
        }

        return records.AtEnd;
    }
}
