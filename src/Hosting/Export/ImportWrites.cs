using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Batches;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Commands.Queues;
using RaftKv.Engine.State.Commands.Strings;
using RaftKv.Engine.State.Encoding;
using RaftKv.Hosting.Indexes;
using RaftKv.Hosting.Keys;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Transactions;

namespace RaftKv.Hosting.Export;

/// <summary>
/// Stores parts of different keys, all or none, and sets their outcomes. It writes like a client, and waits for the quota of operations.
/// Invariant: unless the import overwrites, the write of a first part requires that its key is absent (<c>ImportTests</c>).
/// </summary>
internal sealed class ImportWrites(TenantClient client, ImportSets sets, FinalMarks finalMarks, bool overwrites, CancellationToken cancellationToken)
{
    private bool _haveSetsChanged;

    /// <summary>The line whose command was refused; null if no single command was.</summary>
    public long? RefusedLine { get; private set; }

    public ValueTask<T> PaceAsync<T>(Func<ValueTask<T>> send) => client.SendPageAsync(isLater: true, send, null, cancellationToken);

    /// <summary>Stores the parts of one record set, or of none. Returns false, and stores nothing, if the list of sets is outdated.</summary>
    public async Task<bool> TryStoreAsync(List<ImportPart> parts)
    {
        var (now, records) = (client.WallNow, sets.Find(parts[0]));
        parts.FindAll(p => p.Head.ExpiresAt <= now).ForEach(p => p.Outcome = PartOutcome.Expired);
        parts = parts.FindAll(p => p.Outcome != PartOutcome.Expired);
        if (records is not null)
        {
            return await PaceAsync(() => new ValueTask<bool>(client.TransactAsync(tx => PutAsync(tx, records, parts), default, cancellationToken)))
                .ConfigureAwait(false);
        }

        var undecided = parts.FindAll(p => p.Number == 0 && (!overwrites || p.MarkKey is not null));
        for (RetryDeadline? deadline = null; ;)
        {
            if (undecided.Count > 0 && !await PaceAsync(() => InspectAsync(undecided)).ConfigureAwait(false))
                throw new InvalidDataException("The key was deleted during its import, or another import writes it.");
            if (parts.Exists(p => p is { Outcome: PartOutcome.StoredEarlier, IsLast: true }))
                throw new InvalidDataException("An interrupted import has begun this key with other lines; complete it, or overwrite the key.");
            var written = parts.FindAll(p => p.Outcome == PartOutcome.Stored);
            if (written.Count == 0 || await PaceAsync(() => TryWriteAsync(written)).ConfigureAwait(false))
                return true;
            if (_haveSetsChanged)
                return false;
            deadline?.Check("other writers created or deleted the keys during each attempt");
            deadline ??= new RetryDeadline(client.Executor, client.Timeout);
            undecided = written;
        }
    }

    /// <summary>Lists the marks of complete keys, except those of queues, and the marks of files.</summary>
    public async IAsyncEnumerable<FinalMark> ListMarksOfCollectionsAsync()
    {
        var (range, options) = (KeyRange.Prefix(ImportPart.MarkPrefix), default(ScanOptions));
        do
        {
            var page = await PaceAsync(async () => await client.GetPageAsync(range, options, cancellationToken).ConfigureAwait(false))
                .ConfigureAwait(false);
            foreach (var (key, entry) in page.Items)
            {
                if (!LibraryKeys.RuleOf(key.Span, entry.Value.Span).IsData && entry.Value.Span.StartsWith("all "u8)
                    && !key.Span.EndsWith(QueueKeys.DueSuffix))
                    yield return new(key.ToArray(), entry.Value.ToArray(), entry.ExpiresAt?.ToUnixTimeMilliseconds());
            }

            options = options with { Continuation = page.Continuation };
        }
        while (options.Continuation is not null);
    }

    public ValueTask<bool> RemoveAsync(IEnumerable<FinalMark> marks) => ChangeAsync(marks, (into, mark) => DeleteCommand.Encode(into, mark.Key));

    public ValueTask<bool> PutBeyondQuotaAsync(IEnumerable<FinalMark> marks) => ChangeAsync(marks, (into, mark) =>
    {
        PutCommand.Encode(into, mark.Key, mark.Value, expiry: mark.ExpiresAt is { } date ? Expiry.At(date) : Expiry.None);
        client.WaiveQuota(into.WritableSpan, CommandKind.PutBeyondQuota);
    });

    private ValueTask<bool> ChangeAsync(IEnumerable<FinalMark> marks, Action<PooledBuffer, FinalMark> encode) => PaceAsync(() =>
    {
        using var batch = new Batch(client.RentBatch<bool>(OperationKind.Write, null, marks.Count()));
        foreach (var mark in marks)
            batch.Add(mark.Key, (into, _) => encode(into, mark));
        return TrySendAsync(batch);
    });

    private async Task<bool> PutAsync(TenantTransaction transaction, RecordStore records, List<ImportPart> parts)
    {
        foreach (var part in parts)
        {
            var options = new WriteOptions
            {
                Condition = overwrites ? WriteCondition.None : WriteCondition.IfAbsent,
                ExpiresAfter = part.Head.ExpiresAt is { } date ? TimeSpan.FromMilliseconds(Math.Max(1, date - client.WallNow)) : null,
            };
            var isStored = await records.WriteAsync(transaction, part.Head.Key, part.Head.Value, options).ConfigureAwait(false);
            part.Outcome = isStored ? PartOutcome.Stored : PartOutcome.Kept;
        }

        return true;
    }

    /// <summary>Reads which keys and marks exist. Returns false if a key has lost its earlier parts.</summary>
    private ValueTask<bool> InspectAsync(List<ImportPart> parts)
    {
        using var batch = new Batch(client.Rent<bool>(OperationKind.Read, null));
        foreach (var part in parts)
        {
            batch.Add(part.Head.StoredKeys[0], (into, key) => GetCommand.Encode(into, key, headerOnly: true));
            if (part.MarkKey is { } mark)
                batch.Add(mark, (into, key) => GetCommand.Encode(into, key));
        }

        return client.RunAtLevelAsync(batch.Address(), operation =>
        {
            var results = KeyBatches.ReadResults(operation);
            foreach (var part in parts)
            {
                var exists = results.MoveNext() && results.Current.Status != ResultStatus.NotFound;
                var stored = part.MarkKey is not null && results.MoveNext() && results.Current.Status == ResultStatus.Ok
                    ? results.Current.Value.ToArray() : finalMarks.FindRemoved(part);
                if (!part.TryDecide(exists, stored, overwrites))
                    return false;
            }

            return true;
        }, cancellationToken);
    }

    /// <summary>Returns false if a condition has failed.</summary>
    private ValueTask<bool> TryWriteAsync(List<ImportPart> parts)
    {
        using var batch = new Batch(client.RentBatch<bool>(OperationKind.Write, null, parts.Count));
        parts.ForEach(part => AddConditions(batch, part));
        if (parts.Exists(ImportSets.CanBeRecord) && sets.Condition is { } condition)
            batch.RequireRange(condition);
        parts.ForEach(part => AddCommands(batch, part));
        return TrySendAsync(batch);
    }

    private ValueTask<bool> TrySendAsync(Batch batch)
    {
        var lines = batch.Lines;
        return client.RunAtLevelAsync(batch.Address(), operation =>
        {
            var result = TenantClient.ReadResult(operation);
            _haveSetsChanged = batch.HasRange && (result is { Status: ResultStatus.ConditionFailed, FailedOnCondition: false, FailedNumber: 0 }
                || (result.Status == ResultStatus.StaleToken && TokenRefusal.Read(result) is { IsOfRecordSet: true } refusal
                    && sets.TryAddGuarded(Encoding.UTF8.GetString(refusal.Lock))));
            if (_haveSetsChanged || result.Status is ResultStatus.Ok or ResultStatus.ConditionFailed)
                return result.Status == ResultStatus.Ok;
            RefusedLine = TenantClient.HasFailedCommand(result) ? lines.ElementAtOrDefault((int)result.FailedNumber) : null;
            throw result.Status == ResultStatus.StreamRefused
                ? new InvalidDataException("The line does not fit the stream: ids must rise, and a group comes once and before its consumers.")
                : TenantChecks.ErrorOfBatch(result, operation.Request);
        }, cancellationToken);
    }

    private void AddConditions(Batch batch, ImportPart part)
    {
        if (part.Number > 0)
            batch.Require(part.MarkKey!, BatchCommand.SameValue, part.StoredMark);
        if (part.Number > 0 ? !part.CanBeEmptied : !overwrites)
            batch.Require(part.Head.StoredKeys[0], part.Number > 0 ? BatchCommand.Present : 0, null);
    }

    private void AddCommands(Batch batch, ImportPart part)
    {
        var expiry = part.Head.ExpiresAt is { } date ? Expiry.At(date) : Expiry.None;
        if (!part.IsLast || part.KeepsMark)
            batch.Add(part.MarkKey!, (into, key) => PutCommand.Encode(into, key, part.IsLast ? part.FinalMark : part.Mark, expiry: expiry));
        else if (part.StoredMark is not null)
            batch.Add(part.MarkKey!, (into, key) => DeleteCommand.Encode(into, key));
        foreach (var old in overwrites && part is { Number: 0, MarkKey: not null } ? part.Head.StoredKeys : [])
            batch.Add(old, (into, key) => DeleteCommand.Encode(into, key));
        foreach (var (line, command) in part.Commands)
            batch.Add(part.Head.StoredKeys[0], command, line);
        if (part is { MarkKey: not null, Head.ExpiresAt: not null })
            batch.Add(part.Head.Key, (into, key) => ExpireCommand.Encode(into, key, expiry));
    }

    /// <summary>Encodes a batch over any partitions.</summary>
    private sealed class Batch(PendingOperation<bool> operation) : IDisposable
    {
        private readonly PooledBuffer _command = new();
        private BatchBuilder _batch = new(operation.Command, allOrNothing: true);
        private RequestKeys _keys = new(operation.Client.Keys);
        private bool _areApart;

        /// <summary>The line of each command.</summary>
        public List<long?> Lines { get; } = [];

        public bool HasRange { get; private set; }

        /// <summary>Adds the first command, which concerns all partitions.</summary>
        public void RequireRange(byte[] command)
        {
            _batch.Add(command);
            Lines.Add(null);
            HasRange = _areApart = true;
        }

        public void Require(byte[] key, ulong revision, byte[]? value)
        {
            _batch.AddCondition(key, revision, value);
            _areApart |= !_keys.TryAdd(key);
        }

        public void Add(byte[] key, Action<PooledBuffer, byte[]> encode)
        {
            _command.Clear();
            encode(_command, key);
            Add(key, _command.Span, null);
        }

        public void Add(byte[] key, ReadOnlySpan<byte> command, long? line)
        {
            _batch.Add(command);
            TenantChecks.Command(operation.Command.Length);
            _areApart |= !_keys.TryAdd(key);
            Lines.Add(line);
        }

        public PendingOperation<bool> Address()
        {
            operation.HasDates = operation.Kind == OperationKind.Write;
            if (_areApart)
                operation.AddressTransaction(operation.Client.Keys);
            else
                operation.Address(_keys);
            return operation;
        }

        public void Dispose() => _command.Dispose();
    }
}
