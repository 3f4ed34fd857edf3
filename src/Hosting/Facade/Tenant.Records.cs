using System.Text.Json.Serialization.Metadata;
using RaftKv.Hosting.Indexes;

namespace RaftKv.Hosting;

/// <content>Records with indexes.</content>
public sealed partial class Tenant
{
    /// <summary>Returns the JSON records with a prefix, and their indexes. Sends no request.</summary>
    /// <param name="prefix">Text that precedes the key of each record, such as <c>member/</c>. It is not empty, and does not begin with ~.</param>
    /// <param name="type">Type of the records, from a <c>JsonSerializerContext</c>.</param>
    public RecordSet<T> Records<T>(string prefix, JsonTypeInfo<T> type) =>
        new(new RecordStore(Client, prefix) { Shape = RecordShape.Of(type) }, type);

    /// <summary>Returns the records of a type that <c>AddRaftKvRecords</c> or <c>DeclareRecords</c> has declared. Sends no request.</summary>
    /// <exception cref="InvalidOperationException">This tenant has no declared set of the type, or several.</exception>
    public RecordSet<T> Records<T>() =>
        RecordSchemas.Of(Client.Context).Declared.Where(set => set.Shape.Type is JsonTypeInfo<T> && set.Covers(Client.Name))
            .Reverse().DistinctBy(set => set.Keys.Prefix).ToList() switch
        {
            [var set] => Records(set.Keys.Prefix, (JsonTypeInfo<T>)set.Shape.Type),
            [] => throw new InvalidOperationException($"No records of {typeof(T).Name} are declared for this tenant: call AddRaftKvRecords."),
            _ => throw new InvalidOperationException($"Several record sets have the type {typeof(T).Name}: pass the prefix and the type."),
        };
}
