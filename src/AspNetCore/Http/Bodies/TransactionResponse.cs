using System.Text.Json.Serialization;

namespace RaftKv.AspNetCore.Http;

/// <summary>Result of a transaction.</summary>
/// <param name="FailedCondition">Index of the first condition that did not hold; null if all did.</param>
/// <param name="Results">Results of the executed operations, in their order.</param>
internal sealed record TransactionResponse(bool Succeeded, int? FailedCondition, IReadOnlyList<OperationResponse> Results);

/// <summary>Result of an operation. Fields that do not apply are omitted.</summary>
/// <param name="Revision">Revision of the key; 0 if a key that was read does not exist.</param>
/// <param name="Value">The value that was read: text, or base64 if the request uses base64.</param>
/// <param name="Base64">The value that was read, if the request uses text and the value is not valid text.</param>
/// <param name="Number">Result of an increment.</param>
/// <param name="Deleted">True if the deleted key existed.</param>
internal sealed record OperationResponse(
    ulong Revision,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] string? Value = null,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] string? Base64 = null,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] DateTimeOffset? ExpiresAt = null,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] long? Number = null,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] bool? Deleted = null);
