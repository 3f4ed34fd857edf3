using System.Text.Json;
using System.Text.Json.Serialization;
using Microsoft.Extensions.Logging;
using RaftKv.Hosting.Transactions;

namespace RaftKv.Hosting.Indexes;

/// <summary>Makes an index on one text refuse new duplicates, without a change of its entries. Persisted as JSON.</summary>
/// <param name="Scope">A property of the same object that must be equal too, such as the provider of a login's key; null for none.</param>
internal sealed record UniqueRule(IndexField? Scope)
{
    /// <summary>True from the storing of the rule until an instance has finished the search for older duplicates.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool IsUnchecked { get; init; }
}

/// <summary>Enforces and stores the <see cref="UniqueRule"/> of an index. See docs/inside/users.md.</summary>
/// <remarks>
/// Invariant: no put gives a record a value that another record has. A put that keeps its values is neither refused nor delayed
/// (<c>IdentityDuplicateTests</c>).
/// </remarks>
internal static partial class UniqueRules
{
    /// <summary>Returns the indexes with the rules that hold for this process; null for none. A declaration overrides the stored rule.</summary>
    public static List<IndexDefinition>? FindRuledIndexes(this RecordStore store, StoredIndexes stored)
    {
        List<IndexDefinition>? ruled = null;
        var declared = store.Declared;
        foreach (var wanted in declared?.Indexes ?? [])
        {
            if (wanted.IsRuleOn?.Invoke() == true)
                (ruled ??= []).Add((FindReady(stored, wanted) ?? wanted.Definition) with { Rule = wanted.Rule });
        }

        foreach (var index in stored.Indexes)
        {
            if (index is { Rule: not null, IsReady: true } && declared?.Find(index.Name)?.IsRuleOn?.Invoke() is null)
                (ruled ??= []).Add(index);
        }

        return ruled;
    }

    /// <summary>Checks the values that a put adds to its record. If it adds one to an index that is not ready, the transaction waits.</summary>
    /// <exception cref="DuplicateValueException">Another record has such a value.</exception>
    public static async Task RequireUniqueAsync(this RecordStore store, TenantTransaction transaction, IndexDefinition index, RecordPut put)
    {
        foreach (var value in ValuesOf(index, put.New).ExceptBy(ValuesOf(index, put.Old).Select(old => old.Identity), each => each.Identity))
        {
            if (!index.IsReady)
                throw store.Postpone(transaction, index.Name, store.Declared?.Find(index.Name));
            byte[] prefix = [.. store.Keys.HeadOf(index.Id), .. Convert.FromBase64String(value.Identity.Text)];
            await foreach (var (_, entry) in transaction.ScanAsync(KeyRange.Prefix(prefix)).ConfigureAwait(false))
            {
                var owner = store.Keys.OwnerOf(entry);
                if (owner.Span.SequenceEqual(put.Key))
                    continue;
                var other = (await transaction.GetPlainAsync([owner]).ConfigureAwait(false))[0];
                if (ValuesOf(index, other?.Value).Exists(held => held.Identity == value.Identity))
                    throw new DuplicateValueException([store.Describe(index, value, put.Key, put.New, owner)], "Nothing was changed.");
            }
        }
    }

    /// <summary>Stores the declared rules for the processes without a declaration, and reports the duplicates that a new rule finds.</summary>
    public static async Task StoreRulesAsync(this RecordStore store, DeclaredSet set)
    {
        if (!Array.Exists(set.Indexes, wanted => wanted.Rule is not null))
            return;
        var known = (await store.ReadIndexesAsync(default, set.Stopping).ConfigureAwait(false)).Stored;
        foreach (var index in FindChanges(known).Count == 0 ? [] : await StoreAsync(FindChanges).ConfigureAwait(false))
        {
            known = known.With(index);
            if (index.Rule is null)
                set.RemovedRules[(store.Client.Name, index.Name)] = true;
        }

        // The rule comes first, so no duplicate arises behind the search. Its mark makes another instance repeat an interrupted search.
        foreach (var wanted in set.Indexes)
        {
            if (FindReady(known, wanted) is not { Rule.IsUnchecked: true } index)
                continue;
            if (await store.ListDuplicatesAsync(new(store, set.Stopping), index).AnyAsync(set.Stopping).ConfigureAwait(false))
                store.ReportDuplicates(index.Name);
            await StoreAsync(stored => FindReady(stored, wanted) is { Rule: { IsUnchecked: true } rule } now
                ? [now with { Rule = rule with { IsUnchecked = false } }] : []).ConfigureAwait(false);
        }

        async Task<List<IndexDefinition>> StoreAsync(Func<StoredIndexes, List<IndexDefinition>> find) => await store.ChangeAsync(async transaction =>
        {
            var stored = (await store.ReadIndexesAsync(transaction).ConfigureAwait(false)).Stored;
            var changes = find(stored);
            if (changes.Count > 0)
                store.PutBeyondQuota(transaction, store.Keys.Definitions, changes.Aggregate(stored, (all, index) => all.With(index)).ToBytes());
            return changes;
        }, set.Stopping).ConfigureAwait(false);

        List<IndexDefinition> FindChanges(StoredIndexes stored) =>
        [
            .. from wanted in set.Indexes
               let index = FindReady(stored, wanted)
               let isOn = wanted.IsRuleOn?.Invoke()
               where index is not null
                   && (index.Rule is null ? isOn == true : isOn == false && !set.RemovedRules.ContainsKey((store.Client.Name, index.Name)))
               select index with { Rule = isOn == true && wanted.Rule is { } rule ? rule with { IsUnchecked = true } : null },
        ];
    }

    /// <summary>Lists the records that share a value with an earlier record. It reads only the records whose entries have equal values.</summary>
    public static async IAsyncEnumerable<IndexDuplicate> ListDuplicatesAsync(this RecordStore store, IndexSteps steps, IndexDefinition index)
    {
        var head = store.Keys.HeadOf(index.Id).Length;
        var holders = new Dictionary<(string, string?), ReadOnlyMemory<byte>>();
        var (group, unread) = ("", new List<ReadOnlyMemory<byte>>());
        await foreach (var (key, entry) in steps.ReadAsync(store.Keys.EntriesOf(index.Id)).ConfigureAwait(false))
        {
            var owner = store.Keys.OwnerOf(entry);
            var end = key.Length - (owner.Length - store.Keys.PrefixBytes.Length);
            if (end <= head || key.Span[head] == (byte)ValueTag.Null)
                continue;
            var text = Convert.ToBase64String(key.Span[head..end]);
            if (text != group)
            {
                (group, unread) = (text, [owner]);
                holders.Clear();
                continue;
            }

            ReadOnlyMemory<byte>[] keys = [.. unread, owner];
            unread.Clear();
            foreach (var (holder, record) in keys.Zip(await steps.GetAsync(keys).ConfigureAwait(false)))
            {
                foreach (var value in ValuesOf(index, record?.Value).Where(each => each.Identity.Text == text).DistinctBy(each => each.Identity))
                {
                    if (!holders.TryAdd(value.Identity, holder))
                        yield return store.Describe(index, value, holder, record!.Value.Value, holders[value.Identity]);
                }
            }
        }
    }

    /// <summary>Tells the log and the health check that records share a value. The message has no stored keys or values.</summary>
    public static void ReportDuplicates(this RecordStore store, string index)
    {
        var (client, prefix) = (store.Client, store.Keys.Prefix);
        if (client.ReportProblem($"index {index} of the records {prefix}", "Records share a value. VerifyIndexesAsync names them.", TimeSpan.Zero))
            LogDuplicates(client.Context.Logger, prefix, client.Name, index);
    }

    [LoggerMessage(615, LogLevel.Warning, "records {prefix} of tenant {tenant} share a value of the index {index}: VerifyIndexesAsync names them")]
    private static partial void LogDuplicates(ILogger logger, string prefix, string? tenant, string index);

    private static IndexDefinition? FindReady(StoredIndexes stored, WantedIndex wanted) =>
        stored.Find(wanted.Definition.Name) is { IsReady: true } index && index.Matches(wanted.Definition) ? index : null;

    private static IndexDuplicate Describe(
        this RecordStore store, IndexDefinition index, Value value, ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> json, ReadOnlyMemory<byte> other)
        => store.DescribeDuplicate(new(index, [], IsUnique: true, value.Element), key, json, store.Keys.NameOf(other));

    /// <summary>A record that is no JSON object, or has invalid Unicode, has no values.</summary>
    private static List<Value> ValuesOf(IndexDefinition index, ReadOnlyMemory<byte>? record) => PropertyProbe.Try(() =>
    {
        using var json = record is { } bytes ? RecordKeys.TryParse(bytes) : null;
        if (json is null)
            return null;
        var (field, scope) = (index.Fields[0], index.Rule!.Scope);
        var scopes = scope?.ValuesIn(json.RootElement) ?? [];
        return field.ValuesIn(json.RootElement).Index().Where(each => each.Item.ValueKind == JsonValueKind.String)
            .Select(each => new Value((field.Encode(each.Item, index.IgnoreCase), scope?.Encode(scopes.ElementAtOrDefault(each.Index))), each.Index))
            .ToList();
    }) ?? [];

    /// <summary>A value of a record.</summary>
    /// <param name="Identity">The value and its scope, as <see cref="IndexField.Encode"/> returns them.</param>
    /// <param name="Element">Position of the value in the record's list; 0 in an index without a list.</param>
    private readonly record struct Value((string Text, string? Scope) Identity, int Element);
}
