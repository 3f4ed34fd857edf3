using System.Text.Json.Serialization.Metadata;
using RaftKv.Hosting.Indexes;

namespace RaftKv.Hosting;

/// <content>Records with indexes.</content>
public sealed partial class Tenant
{
    /// <summary>Returns the JSON records with a prefix, and their indexes. Sends no request.</summary>
    /// <param name="prefix">Text that precedes the key of each record, such as <c>member/</c>. It is not empty, and does not begin with ~.</param>
    /// <param name="type">Type of the records, from a <c>JsonSerializerContext</c>.</param>
    public RecordSet<T> Records<T>(string prefix, JsonTypeInfo<T> type) => new(new RecordStore(Client, prefix), type);
}
