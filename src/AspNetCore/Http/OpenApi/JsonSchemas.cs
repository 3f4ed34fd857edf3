using System.Text.Json.Nodes;
using System.Text.Json.Schema;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;

namespace RaftKv.AspNetCore.Http;

/// <summary>JSON schemas of the types in <see cref="ClusterJson"/>. Objects are described once, and referred to by name.</summary>
internal sealed class JsonSchemas
{
    private readonly JsonSchemaExporterOptions _options;

    public JsonSchemas() => _options = new() { TreatNullObliviousAsNonNullable = true, TransformSchemaNode = Transform };

    /// <summary>Schemas of the objects, by the names of their types.</summary>
    public JsonObject Objects { get; } = [];

    public JsonNode Of(Type type) => ClusterJson.Default.GetTypeInfo(type)!.GetJsonSchemaAsNode(_options);

    private JsonObject Transform(JsonSchemaExporterContext context, JsonNode node)
    {
        // Types with a converter of RaftKv are text.
        if (node is not JsonObject schema)
            return new JsonObject { ["type"] = "string" };
        // Generators take fields with a default as required.
        schema.Remove("default");
        var type = Nullable.GetUnderlyingType(context.TypeInfo.Type) ?? context.TypeInfo.Type;
        var isNullable = context.PropertyInfo is { IsGetNullable: true };
        // For a type that occurs again, the exporter refers to its first place, which is not in the same schema here.
        var isKnown = schema.ContainsKey("$ref");
        if (context.TypeInfo.Kind == JsonTypeInfoKind.Object)
        {
            if (!isKnown)
                Objects[type.Name] = DescribeObject(context.TypeInfo, schema);
            var reference = new JsonObject { ["$ref"] = $"#/components/schemas/{type.Name}" };
            return isNullable ? new JsonObject { ["oneOf"] = new JsonArray(reference, new JsonObject { ["type"] = "null" }) } : reference;
        }

        // A number that may be sent in quotes is still described as a number, so that generated clients have one type for it.
        if (isKnown || context.PropertyInfo?.NumberHandling is not null)
            schema = (JsonObject)Of(context.TypeInfo.Type);
        if (schema["type"] is { } described)
        {
            var name = (described is JsonArray names ? names[0]! : described).GetValue<string>();
            schema["type"] = isNullable ? new JsonArray(name, "null") : name;
        }

        // Without a format, generators use 32 bits.
        if (FormatOf(type) is { } format)
            schema["format"] = format;
        return schema;
    }

    private static JsonObject DescribeObject(JsonTypeInfo type, JsonObject schema)
    {
        schema["type"] = "object";
        // Responses have all fields except optional ones. Requests refuse unknown fields, and have few required ones.
        if (type.UnmappedMemberHandling is not JsonUnmappedMemberHandling.Disallow && schema["properties"] is JsonObject fields)
            schema["required"] = new JsonArray([.. type.Properties
                .Where(p => fields.ContainsKey(p.Name) && p.AttributeProvider?.IsDefined(typeof(JsonIgnoreAttribute), inherit: false) is not true)
                .Select(p => (JsonNode)p.Name)]);
        return schema;
    }

    private static string? FormatOf(Type type) =>
        type == typeof(ulong) ? "uint64" : type == typeof(long) ? "int64" : type == typeof(uint) ? "uint32" : type == typeof(int) ? "int32"
        : type == typeof(byte[]) ? "byte" : null;
}
