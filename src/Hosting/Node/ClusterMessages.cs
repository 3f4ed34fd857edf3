using System.Text.Json;
using System.Text.Json.Serialization;

namespace RaftKv.Hosting.Node;

/// <summary>Request of a node that joins, or of a member that asks for the current members.</summary>
/// <param name="Name">Name of the node.</param>
/// <param name="Address">Address at which its peers will reach it.</param>
/// <param name="ClusterName">Name of the expected cluster; null for any.</param>
/// <param name="Groups">Expected number of data groups; null for any.</param>
/// <param name="MemberOf">Id of the member's cluster, to ask for the current members; 0 to join.</param>
/// <param name="Number">Number of the member in its cluster.</param>
/// <param name="Level">Highest feature level that the program knows; 0 from the first released version.</param>
/// <param name="Program">Version of the program; empty from the first released version.</param>
/// <param name="CommandsHash">Identifies the custom commands of the program: <see cref="CommandsRecord.HashOf"/>.</param>
internal sealed record JoinRequest(
    string Name,
    string Address,
    string? ClusterName = null,
    int? Groups = null,
    ulong MemberOf = 0,
    ulong Number = 0,
    int Level = 0,
    string? Program = null,
    uint CommandsHash = 0);

/// <summary>
/// Answer to a <see cref="JoinRequest"/>: a place in the cluster, or the reason of the refusal. Both sides ignore unknown
/// fields.
/// </summary>
internal sealed record JoinAnswer(
    string? Refusal = null,
    ulong Cluster = 0,
    string ClusterName = "",
    string Founders = "",
    int Groups = 0,
    MembersRecord? Members = null,
    int Level = 0);

/// <summary>JSON serializers for records of the catalogue and for messages of joining nodes. The compiler generates them.</summary>
[JsonSourceGenerationOptions(
    PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase,
    RespectNullableAnnotations = true,
    DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingDefault)]
[JsonSerializable(typeof(MembersRecord))]
[JsonSerializable(typeof(LevelRecord))]
[JsonSerializable(typeof(FailoverLedger))]
[JsonSerializable(typeof(CommandsRecord))]
[JsonSerializable(typeof(JoinRequest))]
[JsonSerializable(typeof(JoinAnswer))]
internal sealed partial class ClusterMessages : JsonSerializerContext
{
    public static byte[] Serialize(JoinRequest request) => JsonSerializer.SerializeToUtf8Bytes(request, Default.JoinRequest);

    public static byte[] Serialize(JoinAnswer answer) => JsonSerializer.SerializeToUtf8Bytes(answer, Default.JoinAnswer);
}
