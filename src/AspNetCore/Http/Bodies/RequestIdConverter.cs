using System.Text.Json;
using System.Text.Json.Serialization;
using RaftKv.Consensus.Groups;

namespace RaftKv.AspNetCore.Http;

internal sealed class RequestIdConverter : JsonConverter<RequestId>
{
    public override RequestId Read(ref Utf8JsonReader reader, Type typeToConvert, JsonSerializerOptions options) =>
        reader.TokenType == JsonTokenType.String && RequestId.TryParse(reader.GetString(), out var id) ? id
        : throw new JsonException("An id is missing.");

    public override void Write(Utf8JsonWriter writer, RequestId value, JsonSerializerOptions options) => writer.WriteStringValue(value.ToString());
}
