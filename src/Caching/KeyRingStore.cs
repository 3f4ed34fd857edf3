using System.Security.Cryptography;
using System.Text;
using System.Xml;
using System.Xml.Linq;
using RaftKv.Engine;
using RaftKv.Engine.State;
using RaftKv.Hosting;
using RaftKv.Hosting.Requests;

namespace RaftKv.Caching;

/// <summary>
/// Stores each key and revocation of Data Protection twice. Its record in the catalogue survives FLUSHALL and restores. Its copy in the tenant
/// is for backups and for instances of 0.3. Thread-safe.
/// Invariant: the catalogue has an element before a read returns it, so a key in use is never lost (<c>KeyRingRestoreTests</c>).
/// </summary>
/// <remarks>
/// A deletion marks the record as deleting, removes the copy, and marks the record as deleted. A copy that exists after that comes from a
/// backup, whose data can need the key. So the key returns, and its revocation with it.
/// </remarks>
internal sealed class KeyRingStore(Tenant tenant, Catalogue catalogue)
{
    public const string CopyPrefix = LibraryKeys.KeyRing;

    private const string Deleting = "deleting ", Deleted = "deleted ";

    private readonly string _prefix = KeyRingRecords.PrefixOf(tenant.Client.Name);
    private readonly byte[] _first = Encoding.UTF8.GetBytes($"key-ring-first/{tenant.Client.Name}");

    /// <summary>Opens the catalogue of a tenant's cluster.</summary>
    public static Catalogue OpenCatalogue(Tenant tenant) => new(tenant.Client.Executor, tenant.Client.Timeout);

    /// <summary>Returns the revision for <see cref="AddAsync"/> that the next first key of an empty ring changes.</summary>
    public Task<ulong> ReadTurnAsync() => catalogue.RevisionOfAsync(_first, default);

    /// <summary>Returns the texts of all elements. While the tenant is unavailable, as during a restore, the catalogue answers alone.</summary>
    public async Task<List<string>> ReadAsync()
    {
        var reading = ReadCopiesAsync(default);
        await ((Task)reading).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        var copies = reading.Exception?.InnerException is UnavailableException ? [] : (await reading.ConfigureAwait(false)).Copies;
        var texts = (await MergeAsync(copies, default).ConfigureAwait(false)).Values.Select(r => r.Record).Where(IsElement).ToList();
        // An unavailable tenant is not an empty ring.
        if (texts.Count == 0)
            await reading.ConfigureAwait(false);
        return texts;
    }

    /// <summary>Stores an element in the catalogue. With a turn, it does so only if no other instance has stored a first key since.</summary>
    public async Task AddAsync(string text, ulong? turn)
    {
        var update = new CatalogueUpdate();
        if (turn is { } revision)
            update.Require(_first, revision).Put(_first, "");
        await catalogue.TryWriteAsync(update.Put(KeyOf(IdOf(text)), text), default).ConfigureAwait(false);
    }

    /// <summary>Takes an element out of the ring. <see cref="RepairAsync"/> removes its copy.</summary>
    public Task DeleteAsync(string text) =>
        catalogue.TryWriteAsync(new CatalogueUpdate().Put(KeyOf(IdOf(text)), Deleting + (RevokedIdOf(text) is null ? "" : text)), default);

    /// <summary>Gives each element one record and one copy, and completes deletions. Returns the first foreign key with the prefix.</summary>
    public Task<string?> RepairAsync(CancellationToken cancellationToken) =>
        new KeyRingStore(tenant.Pin(), catalogue).RepairPinnedAsync(cancellationToken);

    private async Task<string?> RepairPinnedAsync(CancellationToken cancellationToken)
    {
        // The copies are read first. So if a deletion has removed one, its record shows the deletion.
        var (copies, foreign) = await ReadCopiesAsync(cancellationToken).ConfigureAwait(false);
        var records = await MergeAsync(copies, cancellationToken).ConfigureAwait(false);
        // The tenant never has a key without its revocation: revocations are written first, and deleted last.
        foreach (var (id, record) in records.OrderBy(r => IsKeyId(r.Key) == IsElement(r.Value.Record)))
        {
            var (text, own) = (record.Record, copies.Where(c => c.Id == id).Select(c => c.Stored).ToList());
            if (text.StartsWith(Deleted, StringComparison.Ordinal))
                continue;
            // An instance of 0.3 refuses a ring that has a key twice.
            foreach (var extra in own.Skip(IsElement(text) ? 1 : 0))
                await tenant.CompareAndDeleteAsync(extra.Key, extra.Entry.Revision, cancellationToken: cancellationToken).ConfigureAwait(false);
            if (!IsElement(text))
                await SetRecordAsync(id, record.Revision, Deleted + text[Deleting.Length..], cancellationToken).ConfigureAwait(false);
            else if (own is [])
                await SetCopyAsync(CopyPrefix + id, 0, text, cancellationToken).ConfigureAwait(false);
            else if (own[0].Entry.Text != text)
                await SetCopyAsync(own[0].Name, own[0].Entry.Revision, text, cancellationToken).ConfigureAwait(false);
        }

        return foreign;
    }

    /// <summary>Applications use the prefix too, and may store XML there. Only 0.3 has named copies otherwise than by their ids.</summary>
    private static bool IsCopy(KeyEntry stored)
    {
        try
        {
            return stored.Entry.Value.Span.StartsWith("<"u8)
                && (stored.Name == CopyPrefix + IdOf(stored.Entry.Text) || IsKeyOrRevocation(XElement.Parse(stored.Entry.Text)));
        }
        catch (XmlException)
        {
            return false;
        }
    }

    private static bool IsKeyOrRevocation(XElement element) => element.Name == "key"
        ? KeyIdOf(element) is not null && element.Element("descriptor") is not null
        : element.Name == "revocation" && element.Element("revocationDate") is not null && element.Element("key") is { } key
            && (KeyIdOf(key) is not null || key.Attribute("id")?.Value == "*");

    private static bool IsKeyId(string id) => id.StartsWith(KeyRingRecords.KeyIdPrefix, StringComparison.Ordinal);

    private static bool IsElement(string text) =>
        !text.StartsWith(Deleting, StringComparison.Ordinal) && !text.StartsWith(Deleted, StringComparison.Ordinal);

    /// <summary>Identifies an element by its content. Names do not: 0.3 calls the first key of every cluster "first".</summary>
    private static string IdOf(string text) =>
        KeyIdOf(XElement.Parse(text)) ?? Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(text)));

    private static string? KeyIdOf(XElement? element) =>
        element?.Name.LocalName == "key" && Guid.TryParse(element.Attribute("id")?.Value, out var id) ? KeyRingRecords.KeyIdPrefix + id : null;

    private static string? RevokedIdOf(string text) =>
        text.Length > 0 && XElement.Parse(text) is { Name.LocalName: "revocation" } revocation ? KeyIdOf(revocation.Element("key")) : null;

    private byte[] KeyOf(string id) => Encoding.UTF8.GetBytes(_prefix + id);

    private Task<ulong> SetRecordAsync(string id, ulong revision, string text, CancellationToken cancellationToken) =>
        catalogue.CompareAndSetAsync(KeyOf(id), revision, Encoding.UTF8.GetBytes(text), cancellationToken);

    private async Task SetCopyAsync(string key, ulong revision, string text, CancellationToken cancellationToken) =>
        await tenant.CompareAndSetAsync(key, revision, text, cancellationToken: cancellationToken).ConfigureAwait(false);

    private async Task<(List<(string Id, KeyEntry Stored)> Copies, string? Foreign)> ReadCopiesAsync(CancellationToken cancellationToken)
    {
        var (copies, foreign) = (new List<(string, KeyEntry)>(), default(string));
        await foreach (var copy in tenant.ScanAsync(CopyPrefix, cancellationToken: cancellationToken).ConfigureAwait(false))
        {
            if (IsCopy(copy))
                copies.Add((IdOf(copy.Entry.Text), copy));
            else
                foreign ??= PrintableText.OfKey(copy.Key.Span);
        }

        return (copies, foreign);
    }

    /// <summary>Adds the elements that only the tenant has to the catalogue. Returns all records by their ids.</summary>
    private async Task<Dictionary<string, Stored<string>>> MergeAsync(
        List<(string Id, KeyEntry Stored)> copies, CancellationToken cancellationToken)
    {
        for (RetryDeadline? deadline = null; ;)
        {
            var records = new Dictionary<string, Stored<string>>(StringComparer.Ordinal);
            await foreach (var record in catalogue.ScanAsync(KeyOf(""), Catalogue.Text, cancellationToken).ConfigureAwait(false))
                records[record.Name] = record;
            var missing = await FindMissingAsync(copies, records, cancellationToken).ConfigureAwait(false);
            if (missing.Count == 0)
                return records;
            deadline?.Check("other instances changed the key ring during each attempt to complete it");
            deadline ??= new RetryDeadline(catalogue.Executor, catalogue.Timeout);
            foreach (var (id, text) in missing)
                await SetRecordAsync(id, records.GetValueOrDefault(id)?.Revision ?? 0, text, cancellationToken).ConfigureAwait(false);
        }
    }

    private async Task<List<(string Id, string Text)>> FindMissingAsync(
        List<(string Id, KeyEntry Stored)> copies, Dictionary<string, Stored<string>> records, CancellationToken cancellationToken)
    {
        var deleted = records.Where(r => r.Value.Record.StartsWith(Deleted, StringComparison.Ordinal))
            .ToDictionary(r => r.Key, r => r.Value.Record[Deleted.Length..]);
        var missing = deleted.Where(d => RevokedIdOf(d.Value) is { } key && records.TryGetValue(key, out var revoked) && IsElement(revoked.Record))
            .Select(d => (d.Key, d.Value)).ToList();
        foreach (var (id, copy) in copies)
        {
            // The copy may have been read before the deletion of its element, or from a former tenant of the name.
            if ((!records.ContainsKey(id) || deleted.ContainsKey(id))
                && (await tenant.GetAsync(copy.Key, cancellationToken: cancellationToken).ConfigureAwait(false))?.Text == copy.Entry.Text)
                missing.Add((id, copy.Entry.Text));
        }

        return missing;
    }
}
