using System.Text.Json;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;
using RaftKv.Engine;

namespace RaftKv.Hosting.Indexes;

/// <summary>All indexes of a record set. Persisted as JSON.</summary>
/// <remarks>Invariant: an id is used once, so the entries of a dropped index never belong to a later one (<c>IndexBuildTests</c>).</remarks>
internal sealed record StoredIndexes(int Version, uint NextId, IndexDefinition[] Indexes)
{
    // Only definitions with a list get the second version, because RaftKv 0.5 refuses it.
    private const int CurrentVersion = 1, ListVersion = 2;

    private static readonly StoredIndexes None = new(CurrentVersion, 1, []);

    /// <summary>Names of the unique indexes that were not dropped, but removed because their build had filled the tenant; null for none.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public string[]? Abandoned { get; init; }

    /// <summary>Names of the subscriptions; null for none. Version 0.5 ignores this member, and drops it when it changes an index.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public string[]? Subscriptions { get; init; }

    /// <summary>Grows with each write for whose marks the tenant had no room; 0 without subscriptions.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public long Unmarked { get; init; }

    public static StoredIndexes Read(byte[] key, Entry? stored) =>
        stored is { } entry ? IndexJson.Read(key, entry, IndexJson.Default.StoredIndexes, IsValid) : None;

    public IndexDefinition? Find(string name)
    {
        foreach (var index in Indexes)
        {
            if (index.Name == name)
                return index;
        }

        return null;
    }

    /// <summary>Returns the present state of an index. After a restore or a flush, its id can belong to another one.</summary>
    public IndexDefinition? FindSame(IndexDefinition earlier) => Array.Find(Indexes, index => index.Id == earlier.Id && index.Matches(earlier)
        && (index.Name == earlier.Name || index.Name + IndexBuilder.SuccessorSuffix == earlier.Name));

    public StoredIndexes With(IndexDefinition changed) =>
        this with { Indexes = Array.ConvertAll(Indexes, index => index.Id == changed.Id ? changed : index) };

    public StoredIndexes Without(Func<IndexDefinition, bool> isRemoved) =>
        Indexes.Any(isRemoved) ? this with { Indexes = [.. Indexes.Where(index => !isRemoved(index))] } : this;

    public bool HasSubscription(string name) => Array.IndexOf(Subscriptions ?? [], name) >= 0;

    public bool IsAbandoned(string name) => Array.IndexOf(Abandoned ?? [], name) >= 0;

    public StoredIndexes WithAbandoned(string name, bool isAbandoned)
    {
        if (IsAbandoned(name) == isAbandoned)
            return this;
        string[] names = isAbandoned ? [.. Abandoned ?? [], name] : Array.FindAll(Abandoned!, other => other != name);
        return this with { Abandoned = names.Length == 0 ? null : names };
    }

    public byte[] ToBytes() => JsonSerializer.SerializeToUtf8Bytes(this with { Version = NeededVersion() }, IndexJson.Default.StoredIndexes);

    private static bool IsValid(StoredIndexes stored) => stored.Indexes.All(index =>
        index is { Fields.Length: > 0 } && index.Id < stored.NextId
        && index.Fields.All(field => field is { Path: [not null, ..] } && Enum.IsDefined(field.Kind)) && index.CountLists() <= 1
        && (index.Rule is null || index is { Fields.Length: 1, Unique: false, Rule.Scope: null or { Path: [not null, ..] } })
        && (index.Checks ?? []).All(check => check?.Forms.Length == index.Fields.Length && check.Forms.All(form => form is not null)))
        && (stored.Subscriptions ?? []) is { Length: <= StoredSubscriptions.MaxSubscriptions } names && names.All(RaftKvOptions.IsName)
        && stored.Version == stored.NeededVersion();

    private int NeededVersion() => Indexes.Any(index => index.Fields?.Any(field => field is { IsList: true }) == true) ? ListVersion : CurrentVersion;
}

/// <summary>The position of a build. Persisted as JSON, apart from the definitions, so that a step repeats no write.</summary>
/// <param name="Continuation">Place of the next step; null before the first step and after the last.</param>
/// <param name="Records">Number of records that the build has passed.</param>
/// <param name="Duplicates">The first records that got no entry.</param>
internal sealed record BuildState(string? Continuation, long Records, IndexDuplicate[] Duplicates)
{
    public static BuildState None { get; } = new(null, 0, []);

    public static BuildState Read(byte[] key, Entry? stored) => stored is { } entry
        ? IndexJson.Read(key, entry, IndexJson.Default.BuildState, static state => state.Duplicates.All(duplicate => duplicate is not null))
        : None;

    public bool HasFailed() => Continuation is null && Duplicates.Length > 0;

    public DuplicateValueException ToException() => new(Duplicates, "The index is not ready: correct the records, and add it again.");

    public byte[] ToBytes() => JsonSerializer.SerializeToUtf8Bytes(this, IndexJson.Default.BuildState);
}

/// <summary>Serializes the stored state of indexes.</summary>
[JsonSourceGenerationOptions(
    PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase, RespectNullableAnnotations = true, RespectRequiredConstructorParameters = true)]
[JsonSerializable(typeof(StoredIndexes))]
[JsonSerializable(typeof(BuildState))]
[JsonSerializable(typeof(RewriteState))]
[JsonSerializable(typeof(SubscriptionState))]
internal sealed partial class IndexJson : JsonSerializerContext
{
    public static T Read<T>(byte[] key, Entry entry, JsonTypeInfo<T> type, Func<T, bool> isValid)
        where T : class
    {
        try
        {
            return JsonSerializer.Deserialize(entry.Value.Span, type) is { } value && isValid(value) ? value : throw Unreadable(key);
        }
        catch (JsonException)
        {
            throw Unreadable(key);
        }
    }

    private static WrongValueException Unreadable(byte[] key) =>
        new($"The key '{PrintableText.OfKey(key)}' describes indexes, but was overwritten or comes from a later version of RaftKv.") { Key = key };
}
