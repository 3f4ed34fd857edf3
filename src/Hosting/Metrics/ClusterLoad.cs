using System.Text.Json.Serialization;

namespace RaftKv.Hosting.Metrics;

/// <summary>Load of a node. The nodes send it to each other.</summary>
/// <param name="Node">Name of the node.</param>
/// <param name="Connections">Connected Redis clients.</param>
/// <param name="RequestsPerSecond">Requests in each of the last 300 seconds, the latest one last.</param>
/// <param name="Durations">Number of requests since the last message, by duration: <see cref="DurationCounts"/>.</param>
/// <param name="Tenants">Requests of the busiest tenants since the last message.</param>
internal sealed record NodeLoad(
    string Node, int Connections, IReadOnlyList<long> RequestsPerSecond, IReadOnlyList<long> Durations, IReadOnlyList<TenantLoad>? Tenants = null)
{
    /// <summary>Free disk space and memory; null in messages of earlier versions.</summary>
    public NodeResources? Resources { get; init; }
}

/// <summary>Requests of a tenant in a second.</summary>
internal sealed record TenantLoad(string Name, long Requests);

/// <summary>Load of the cluster. Each list ends with the latest second.</summary>
/// <param name="Nodes">Nodes whose load is known, sorted by name. Embedded nodes of earlier versions are missing.</param>
/// <param name="Connections">Connected Redis clients.</param>
/// <param name="RequestsPerSecond">Requests in each of the last 300 seconds.</param>
/// <param name="P50Ms">Median duration of the requests in milliseconds; null for a second without requests. Begins with the first console.</param>
/// <param name="P99Ms">The 99th percentile in the same way.</param>
/// <param name="Tenants">The busiest tenants in the last second, the busiest one first.</param>
internal sealed record ClusterLoad(
    IReadOnlyList<string> Nodes, int Connections, IReadOnlyList<long> RequestsPerSecond, IReadOnlyList<double?> P50Ms, IReadOnlyList<double?> P99Ms,
    IReadOnlyList<TenantLoad>? Tenants = null)
{
    public static ClusterLoad Unknown { get; } = new([], 0, [], [], []);

    /// <summary>Free disk space and memory by the name of the node, for the nodes that have told them.</summary>
    public IReadOnlyDictionary<string, NodeResources>? Resources { get; init; }

    /// <summary>Requests in the last second by the name of the node.</summary>
    public IReadOnlyDictionary<string, long>? RequestsOfNodes { get; init; }
}

/// <summary>JSON of the messages of <see cref="LoadExchange"/>.</summary>
[JsonSourceGenerationOptions(
    PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase, RespectNullableAnnotations = true, RespectRequiredConstructorParameters = true)]
[JsonSerializable(typeof(NodeLoad))]
internal sealed partial class LoadJson : JsonSerializerContext;
