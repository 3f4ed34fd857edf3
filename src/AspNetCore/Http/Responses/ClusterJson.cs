using System.Collections;
using System.Text.Json;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;
using RaftKv.Consensus.Tenants;
using RaftKv.Hosting;
using RaftKv.Hosting.Audit;
using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Cluster;
using RaftKv.Hosting.Locks;
using RaftKv.Hosting.Tenants;
using RaftKv.Hosting.Transactions;

namespace RaftKv.AspNetCore.Http;

/// <summary>
/// JSON of the HTTP API, for the node and for the commands of <c>raftkv</c>. The source generator creates the code for the
/// declared types, so no reflection is needed.
/// </summary>
[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase, RespectNullableAnnotations = true,
    RespectRequiredConstructorParameters = true, AllowDuplicateProperties = false,
    ReadCommentHandling = JsonCommentHandling.Skip, AllowTrailingCommas = true,
    Converters = [typeof(RequestIdConverter), typeof(TransactionStatusConverter), typeof(ProblemCodeConverter), typeof(ProblemOutcomeConverter),
        typeof(UnavailableCauseConverter)])]
[JsonSerializable(typeof(ClusterDescription))]
[JsonSerializable(typeof(ReadinessDescription))]
[JsonSerializable(typeof(List<TenantDescription>))]
[JsonSerializable(typeof(List<MemberDescription>))]
[JsonSerializable(typeof(List<PartitionMoveDescription>))]
[JsonSerializable(typeof(List<TenantPartition>))]
[JsonSerializable(typeof(List<GroupSummary>))]
[JsonSerializable(typeof(GroupRequest))]
[JsonSerializable(typeof(GroupsRequest))]
[JsonSerializable(typeof(TenantRequest))]
[JsonSerializable(typeof(TenantToken))]
[JsonSerializable(typeof(TokenRequest))]
[JsonSerializable(typeof(List<TokenDescription>))]
[JsonSerializable(typeof(AccessDescription))]
[JsonSerializable(typeof(AuditList))]
[JsonSerializable(typeof(List<LockDescription>))]
[JsonSerializable(typeof(LockState))]
[JsonSerializable(typeof(LockRequest))]
[JsonSerializable(typeof(List<GuardDescription>))]
[JsonSerializable(typeof(OutcomeDescription))]
[JsonSerializable(typeof(LeaseRequest))]
[JsonSerializable(typeof(TransactionRequest))]
[JsonSerializable(typeof(TransactionResponse))]
[JsonSerializable(typeof(TransactionList))]
[JsonSerializable(typeof(FailoverList))]
[JsonSerializable(typeof(AvailabilityReport))]
[JsonSerializable(typeof(EncryptionDescription))]
[JsonSerializable(typeof(UpgradeResponse))]
[JsonSerializable(typeof(KeyList))]
[JsonSerializable(typeof(KeyCount))]
[JsonSerializable(typeof(RaftKv.Hosting.Export.ImportReport))]
[JsonSerializable(typeof(KeysRequest))]
[JsonSerializable(typeof(PrefixList))]
[JsonSerializable(typeof(List<IndexSummary>))]
[JsonSerializable(typeof(List<SubscriptionSummary>))]
[JsonSerializable(typeof(ElementResponse))]
[JsonSerializable(typeof(QueueList))]
[JsonSerializable(typeof(MessageList))]
[JsonSerializable(typeof(RetryResponse))]
[JsonSerializable(typeof(TenantsRetryResponse))]
[JsonSerializable(typeof(Problem))]
[JsonSerializable(typeof(LiveStatus))]
[JsonSerializable(typeof(TenantPage))]
[JsonSerializable(typeof(SurveyResult))]
[JsonSerializable(typeof(RestoreReport))]
[JsonSerializable(typeof(RestoreStatus))]
[JsonSerializable(typeof(TenantOrigins))]
[JsonSerializable(typeof(string))]
internal sealed partial class ClusterJson : JsonSerializerContext
{
    public static byte[] Serialize<T>(T value) => JsonSerializer.SerializeToUtf8Bytes(value, TypeInfo<T>());

    public static string ToText<T>(T value) => JsonSerializer.Serialize(value, TypeInfo<T>());

    /// <summary>Decodes a value of a type that is declared above.</summary>
    /// <exception cref="JsonException">The text does not contain such a value.</exception>
    public static T Deserialize<T>(ReadOnlySpan<byte> json)
    {
        // Files from Windows may begin with a byte order mark.
        var value = JsonSerializer.Deserialize(json.StartsWith("\uFEFF"u8) ? json[3..] : json, TypeInfo<T>());
        // The serializer accepts null as an item of a list.
        var hasNull = value switch
        {
            null => true,
            IList list => list.Contains(null),
            ClusterDescription cluster => cluster.Nodes.Contains(null!) || cluster.Groups.Contains(null!) || cluster.Zones?.Contains(null!) == true
                || cluster.UndeclaredIndexes?.Contains(null!) == true || cluster.OpenPorts?.Contains(null!) == true,
            KeyList keys => keys.Keys.Contains(null!),
            QueueList queues => queues.Queues.Contains(null!),
            MessageList messages => messages.Messages.Contains(null!),
            ElementResponse page => page.Elements.Any(e => e is null || e.Fields?.Contains(null!) == true),
            _ => false,
        };
        return hasNull ? throw new JsonException("A required value is null.") : value!;
    }

    private static JsonTypeInfo<T> TypeInfo<T>() => (JsonTypeInfo<T>)Default.GetTypeInfo(typeof(T))!;
}
