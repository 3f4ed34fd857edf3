using System.Text;
using System.Text.Json;
using RaftKv.Hosting.Indexes;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Export;

/// <summary>
/// One import. It collects lines into parts and parts into writes, and stores them in the order of the file.
/// Invariant: after a failure at any line, a second import gives the data of an undisturbed one (<c>ImportTests</c>).
/// Invariant: a tenant that had data gets no further index, unless the options ask for that (<c>ImportIndexTests</c>).
/// </summary>
/// <param name="clientOf">Returns the client of one of the tenant's databases.</param>
/// <param name="options">The options.</param>
/// <param name="cancellationToken">Ends the import.</param>
internal sealed class TenantImport(Func<int, TenantClient> clientOf, ImportOptions options, CancellationToken cancellationToken) : IDisposable
{
    /// <summary>Number of indexed records in a transaction, and the approximate operations of each.</summary>
    private const int MaxRecords = 50, OperationsPerRecord = 20;

    private readonly TenantClient _client = clientOf(0);
    private readonly ImportSets _sets = new(clientOf(0), cancellationToken);
    private readonly FinalMarks _marks = new();
    private readonly SeenKeys _collections = new();
    private readonly HashSet<UInt128> _waitingKeys = [];
    private List<ImportPart> _waiting = [];
    private (int Commands, int Bytes) _load;
    private ImportPart? _open;
    private ImportReport _done = new();
    private IReadOnlyList<TenantIndex> _addedIndexes = [], _omittedIndexes = [];
    private bool _awaitsEnd, _hasMoreIndexes, _mayHaveStored;

    private ImportStart Start => field ??= new(_client, _marks, cancellationToken);

    public async Task<ImportReport> RunAsync(Stream source)
    {
        try
        {
            return await StoreAllAsync(source).ConfigureAwait(false);
        }
        catch
        {
            // A cancelled import needs its marks too. The caller hears of the first failure.
            await _marks.PutBackAsync(LastWritesOf).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            if (!_mayHaveStored)
                await Start.UnmarkAsync(LastWritesOf(0)).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            throw;
        }

        ImportWrites LastWritesOf(int database) => new(clientOf(database), _sets, _marks, options.Overwrite, CancellationToken.None);
    }

    public void Dispose() => _marks.Dispose();

    private async Task<ImportReport> StoreAllAsync(Stream source)
    {
        await _sets.ListAsync().ConfigureAwait(false);
        var (reader, isEmpty) = (new LineReader(source, options.HoldMemory), true);
        try
        {
            for (; await reader.ReadAsync(cancellationToken).ConfigureAwait(false) is { } json; isEmpty = false)
            {
                if (isEmpty)
                    await Start.InspectAsync(json).ConfigureAwait(false);
                await AddAsync(new LineFields(json), reader).ConfigureAwait(false);
            }

            if (_awaitsEnd || isEmpty)
                throw isEmpty ? new InvalidDataException("The file has no data.") : CutOff();
            await CloseAsync().ConfigureAwait(false);
            await FlushAsync().ConfigureAwait(false);
            await _marks.RemoveAsync(WritesOf).ConfigureAwait(false);
            return _done;
        }
        catch (Exception e) when (IsFailure(e))
        {
            // The open collection is not stored, because the wrong line may belong to it.
            await FlushAsync().ConfigureAwait(false);
            throw new ImportException(reader.FirstLine, e, _done);
        }
    }

    private static InvalidDataException CutOff() => new("""The export is cut off before its last line, {"kind":"end"}.""");

    private static bool IsFailure(Exception e) => e is not (ImportException or ObjectDisposedException)
        and (RaftKvException or InvalidDataException or IOException or JsonException or ArgumentException or InvalidOperationException);

    private ImportWrites WritesOf(int database) => new(clientOf(database), _sets, _marks, options.Overwrite, cancellationToken);

    private async ValueTask AddAsync(LineFields fields, LineReader place)
    {
        var kind = fields.Text("kind") ?? LineKind.Value;
        if (kind is not (LineKind.Begin or LineKind.End or LineKind.Index))
        {
            await AddAsync(new ImportLine(kind, fields, _client.Limits), place).ConfigureAwait(false);
            return;
        }

        if (kind == LineKind.Begin && (_awaitsEnd || fields.Number("version") > LineKind.Version))
            throw _awaitsEnd ? CutOff() : fields.Wrong("version", $"{LineKind.Version}; use a later version of RaftKv");
        if (kind == LineKind.Begin && fields.Text("probe") is not (null or LineKind.Probe))
            throw new InvalidDataException("A shell or an editor has changed the characters of the export, as Windows PowerShell does in > and |. "
                + "Export with --output FILE, and give the import the name of that file.");
        await CloseAsync().ConfigureAwait(false);
        await FlushAsync().ConfigureAwait(false);
        if (kind == LineKind.Index)
            await AddIndexAsync(fields).ConfigureAwait(false);
        else
            _awaitsEnd = kind == LineKind.Begin;
        if (kind != LineKind.Begin)
            Report(place.LastLine, []);
    }

    private async Task AddIndexAsync(LineFields fields)
    {
        var (index, set) = (IndexLines.Read(fields), new RecordStore(_client, Encoding.UTF8.GetString(fields.Bytes("key"))));
        fields.RefuseOthers();
        var known = await WritesOf(0).PaceAsync(() => set.ReadIndexesAsync(default, cancellationToken)).ConfigureAwait(false);
        var isNew = known.Stored.Find(index.Name)?.Matches(index) != true;
        var named = new TenantIndex { Tenant = options.Tenant, Prefix = set.Keys.Prefix, Name = index.Name };
        if (isNew && !options.AddIndexes && !Start.WasEmpty)
        {
            _omittedIndexes = AppendIndex(_omittedIndexes, named);
            return;
        }

        await BuildIndexAsync(set, index).ConfigureAwait(false);
        if (isNew)
            _addedIndexes = AppendIndex(_addedIndexes, named);
    }

    private IReadOnlyList<TenantIndex> AppendIndex(IReadOnlyList<TenantIndex> listed, TenantIndex index)
    {
        if (listed.Count < ImportReport.MaxListedIndexes)
            return [.. listed, index];
        _hasMoreIndexes = true;
        return listed;
    }

    private async Task BuildIndexAsync(RecordStore set, IndexDefinition index)
    {
        try
        {
            await WritesOf(0).PaceAsync(BuildAsync).ConfigureAwait(false);
        }
        catch (QuotaExceededException e) when (Obstacles.Of(e) == Obstacle.Full)
        {
            if (!await _marks.TryMakeRoomAsync(0, WritesOf(0)).ConfigureAwait(false))
                throw;
            await WritesOf(0).PaceAsync(BuildAsync).ConfigureAwait(false);
        }

        async ValueTask<bool> BuildAsync()
        {
            await new IndexBuilder(set, cancellationToken).AddAsync(index, null).ConfigureAwait(false);
            return true;
        }
    }

    private async ValueTask AddAsync(ImportLine line, LineReader place)
    {
        if (_open?.Head is not { } head || head.Database != line.Database || !head.StoredKeys[0].AsSpan().SequenceEqual(line.StoredKeys[0]))
        {
            await CloseAsync().ConfigureAwait(false);
            var key = _collections.HashOf(line);
            if (_collections.Contains(key))
                throw new InvalidDataException("The lines of a key must follow each other; put them together, and overwrite the key.");
            if (line.Kind != LineKind.Value)
                _collections.Add(key);
            _open = new(line);
        }
        else if (head.Kind != line.Kind || (line.ExpiresAt ?? head.ExpiresAt) != head.ExpiresAt)
        {
            throw new InvalidDataException("The field 'kind' or 'expiresAt' differs from the first line of the key.");
        }
        else if (_open.IsFull)
        {
            await FlushAsync().ConfigureAwait(false);
            await StoreAsync([_open]).ConfigureAwait(false);
            _open = _open.CreateNext();
        }

        _open.Add(line, place.FirstLine, place.LastLine);
        if (line.Kind == LineKind.Value)
            await CloseAsync().ConfigureAwait(false);
    }

    /// <summary>Ends the current key, and lets its last part wait for a write.</summary>
    private async ValueTask CloseAsync()
    {
        if (_open is not { } part)
            return;
        (_open, part.IsLast) = (null, true);
        var key = _collections.HashOf(part.Head);
        if (_waiting is [var first, ..] && (first.Head.Database != part.Head.Database || _waitingKeys.Contains(key)))
            await FlushAsync().ConfigureAwait(false);
        _waiting.Add(part);
        _waitingKeys.Add(key);
        _load = (_load.Commands + part.Commands.Count, _load.Bytes + part.Bytes);
        if (_load.Commands >= ImportPart.MaxCommands || _load.Bytes >= ImportPart.MaxBytes)
            await FlushAsync().ConfigureAwait(false);
    }

    private Task FlushAsync()
    {
        (var parts, _waiting, _load) = (_waiting, [], default);
        _waitingKeys.Clear();
        return StoreAsync(parts);
    }

    /// <summary>Stores parts in their order, with separate writes for the records of each set.</summary>
    private async Task StoreAsync(List<ImportPart> parts)
    {
        for (RetryDeadline? deadline = null; parts.Count > 0;)
        {
            var set = _sets.Find(parts[0]);
            var most = set is null ? parts.Count
                : _client.Limiter?.OperationsPerSecond is > 0 and int quota ? Math.Clamp(quota / OperationsPerRecord, 1, MaxRecords) : MaxRecords;
            var next = parts.Take(most).TakeWhile(part => _sets.Find(part) == set).ToList();
            if (await TryStoreTogetherAsync(next, deadline).ConfigureAwait(false))
                (parts, deadline) = (parts[next.Count..], null);
            else
                deadline ??= new RetryDeadline(_client.Executor, _client.Timeout);
        }
    }

    /// <summary>Returns false if the parts need another attempt.</summary>
    private async Task<bool> TryStoreTogetherAsync(List<ImportPart> parts, RetryDeadline? deadline)
    {
        var writes = WritesOf(parts[0].Head.Database);
        parts.ForEach(part => part.KeepsMark = _marks.IsNeededFor(part));
        var hadStored = _mayHaveStored;
        try
        {
            if (parts[0].Head.Database == 0)
                await Start.MarkAsync(writes).ConfigureAwait(false);
            // A write can take effect although it is cancelled.
            _mayHaveStored = true;
            var isDone = await writes.TryStoreAsync(parts).ConfigureAwait(false);
            _mayHaveStored = hadStored || (isDone && parts.Exists(part => part.Outcome == PartOutcome.Stored));
            if (!isDone)
            {
                deadline?.Check("the definitions of indexes changed during each attempt");
                await _sets.ListAsync().ConfigureAwait(false);
                return false;
            }
        }
        catch (Exception e) when (IsFailure(e))
        {
            if (e is not OutcomeUnknownException)
                _mayHaveStored = hadStored;
            if (parts.Count == 1 && e is QuotaExceededException { Quota: not TenantQuota.Operations }
                && await _marks.TryMakeRoomAsync(parts[0].Head.Database, WritesOf(parts[0].Head.Database)).ConfigureAwait(false))
                return false;
            if (parts.Count == 1 || e is UnavailableException or OutcomeUnknownException or IndexNotReadyException)
                throw new ImportException(writes.RefusedLine ?? parts[0].Commands[0].Line, e, _done);
            // The halves find the refused key, and store those before it.
            await StoreAsync(parts[..(parts.Count / 2)]).ConfigureAwait(false);
            await StoreAsync(parts[(parts.Count / 2)..]).ConfigureAwait(false);
            return true;
        }

        Report(parts[^1].LastLine, parts);
        parts.ForEach(_marks.Add);
        return true;
    }

    private void Report(long line, List<ImportPart> parts)
    {
        _done = new()
        {
            Lines = line,
            Stored = _done.Stored + Count(PartOutcome.Stored),
            Kept = _done.Kept + Count(PartOutcome.Kept),
            Expired = _done.Expired + Count(PartOutcome.Expired),
            AddedIndexes = _addedIndexes,
            OmittedIndexes = _omittedIndexes,
            HasMoreIndexes = _hasMoreIndexes,
        };
        options.Progress?.Report(_done);

        int Count(PartOutcome outcome) => parts.Count(p => p.IsLast && p.Outcome == outcome);
    }
}
