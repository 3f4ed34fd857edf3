using System.IO.Hashing;
using System.Text;
using System.Text.Json;
using RaftKv.Hosting.Indexes;
using RaftKv.Hosting.Keys;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Export;

/// <summary>
/// One import. It collects lines into parts and parts into writes, and stores them in the order of the file.
/// Invariant: after a failure at any line, a second import gives the data of an undisturbed one (<c>ImportTests</c>).
/// </summary>
/// <param name="clientOf">Returns the client of one of the tenant's databases.</param>
/// <param name="options">The options.</param>
/// <param name="cancellationToken">Ends the import.</param>
internal sealed class TenantImport(Func<int, TenantClient> clientOf, ImportOptions options, CancellationToken cancellationToken) : IDisposable
{
    /// <summary>Number of the collections whose keys are remembered, of the indexed records in a transaction, and of the marks in a write.</summary>
    private const int MaxRemembered = 250_000, MaxRecords = 50, MaxMarks = 100;

    private readonly TenantClient _client = clientOf(0);
    private readonly List<RecordStore> _sets = [];
    private readonly HashSet<ulong> _collections = [], _waitingKeys = [];

    // The marks of complete queues, each under the number of its database.
    private readonly ElementSpool _finalMarks = new();
    private List<ImportPart> _waiting = [];
    private (int Commands, int Bytes) _load;
    private ImportPart? _open;
    private ImportReport _done = new();
    private bool _awaitsEnd;

    public async Task<ImportReport> RunAsync(Stream source)
    {
        await WritesOf(0).PaceAsync(FindSetsAsync).ConfigureAwait(false);
        var (reader, isEmpty) = (new LineReader(source, options.HoldMemory), true);
        try
        {
            for (; await reader.ReadAsync(cancellationToken).ConfigureAwait(false) is { } json; isEmpty = false)
                await AddAsync(new LineFields(json), reader).ConfigureAwait(false);
            if (_awaitsEnd || isEmpty)
                throw isEmpty ? new InvalidDataException("The file has no data.") : CutOff();
            await CloseAsync().ConfigureAwait(false);
            await FlushAsync().ConfigureAwait(false);
            await RemoveFinalMarksAsync().ConfigureAwait(false);
            return _done;
        }
        catch (Exception e) when (IsFailure(e))
        {
            // The open collection is not stored, because the wrong line may belong to it.
            await FlushAsync().ConfigureAwait(false);
            throw new ImportException(reader.FirstLine, e, _done);
        }
    }

    public void Dispose() => _finalMarks.Dispose();

    private static InvalidDataException CutOff() => new("""The export is cut off before its last line, {"kind":"end"}.""");

    private static bool IsFailure(Exception e) => e is not (ImportException or ObjectDisposedException)
        and (RaftKvException or InvalidDataException or IOException or JsonException or ArgumentException or InvalidOperationException);

    private static ulong HashOf(ImportLine line) => XxHash3.HashToUInt64(line.StoredKeys[0], line.Database);

    private ImportWrites WritesOf(int database) => new(clientOf(database), options.Overwrite, cancellationToken);

    private RecordStore? SetOf(ImportPart part) => _sets.Count == 0 || part.Head is not { Kind: LineKind.Value, Database: 0 } ? null
        : _sets.Where(set => part.Head.Key.AsSpan().StartsWith(set.Keys.PrefixBytes)).MaxBy(set => set.Keys.Prefix.Length);

    private async ValueTask<bool> FindSetsAsync()
    {
        await foreach (var (key, entry) in _client.Scan(KeyRange.Prefix(IndexLines.Root), default, cancellationToken).ConfigureAwait(false))
        {
            if (IndexLines.ReadSet(key.Span, entry.Value.Span) is (var prefix, { Indexes.Length: > 0 }))
                _sets.Add(new(_client, prefix));
        }

        return true;
    }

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
        _sets.Add(await WritesOf(0).PaceAsync(async () =>
        {
            await new IndexBuilder(set, cancellationToken).AddAsync(index, null).ConfigureAwait(false);
            return set;
        }).ConfigureAwait(false));
    }

    private async ValueTask AddAsync(ImportLine line, LineReader place)
    {
        if (_open?.Head is not { } head || head.Database != line.Database || !head.StoredKeys[0].AsSpan().SequenceEqual(line.StoredKeys[0]))
        {
            await CloseAsync().ConfigureAwait(false);
            if (_collections.Contains(HashOf(line)))
                throw new InvalidDataException("The lines of a key must follow each other; put them together, and overwrite the key.");
            if (_collections.Count >= MaxRemembered)
                _collections.Clear();
            if (line.Kind != LineKind.Value)
                _collections.Add(HashOf(line));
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
        var set = SetOf(part);
        if (_waiting is [var first, ..]
            && (first.Head.Database != part.Head.Database || SetOf(first) != set || _waitingKeys.Contains(HashOf(part.Head))))
            await FlushAsync().ConfigureAwait(false);
        _waiting.Add(part);
        _waitingKeys.Add(HashOf(part.Head));
        _load = (_load.Commands + part.Commands.Count, _load.Bytes + part.Bytes);
        // A transaction of many reads may never fit into a quota of operations.
        var most = set is null ? ImportPart.MaxCommands : _client.Limiter is { LimitsOperations: true } ? 1 : MaxRecords;
        if (_load.Commands >= most || _load.Bytes >= ImportPart.MaxBytes)
            await FlushAsync().ConfigureAwait(false);
    }

    private Task FlushAsync()
    {
        (var parts, _waiting, _load) = (_waiting, [], default);
        _waitingKeys.Clear();
        return parts.Count == 0 ? Task.CompletedTask : StoreAsync(parts);
    }

    private async Task StoreAsync(List<ImportPart> parts)
    {
        var writes = WritesOf(parts[0].Head.Database);
        try
        {
            await writes.StoreAsync(parts, SetOf(parts[0])).ConfigureAwait(false);
        }
        catch (Exception e) when (IsFailure(e))
        {
            if (parts.Count == 1 || e is UnavailableException or OutcomeUnknownException)
                throw new ImportException(writes.RefusedLine ?? parts[0].Commands[0].Line, e, _done);
            // The halves find the refused key, and store those before it.
            await StoreAsync(parts[..(parts.Count / 2)]).ConfigureAwait(false);
            await StoreAsync(parts[(parts.Count / 2)..]).ConfigureAwait(false);
            return;
        }

        Report(parts[^1].LastLine, parts);
        foreach (var part in parts.Where(p => p is { IsQueue: true, IsLast: true } and ({ Outcome: PartOutcome.Stored } or { StoredMark: not null })))
            _finalMarks.Add([(byte)part.Head.Database], part.MarkKey);
    }

    private async Task RemoveFinalMarksAsync()
    {
        var groups = _finalMarks.Read(0, _finalMarks.Length).Chunk(MaxMarks).SelectMany(chunk => chunk.GroupBy(m => m.Name[0], m => m.Value));
        foreach (var marks in groups)
            await WritesOf(marks.Key).RemoveMarksAsync([.. marks]).ConfigureAwait(false);
    }

    private void Report(long line, List<ImportPart> parts)
    {
        _done = new()
        {
            Lines = line,
            Stored = _done.Stored + Count(PartOutcome.Stored),
            Kept = _done.Kept + Count(PartOutcome.Kept),
            Expired = _done.Expired + Count(PartOutcome.Expired),
        };
        options.Progress?.Report(_done);

        int Count(PartOutcome outcome) => parts.Count(p => p.IsLast && p.Outcome == outcome);
    }
}
