using System.Text.Json.Serialization;

namespace RaftKv.AspNetCore.Http;

/// <summary>Body of a request for a transaction.</summary>
/// <param name="Success">Operations for the case that all conditions hold.</param>
/// <param name="Failure">Operations for the other case.</param>
/// <param name="Base64">True if keys and values are base64, in the request and in the response. Otherwise they are text.</param>
[JsonUnmappedMemberHandling(JsonUnmappedMemberHandling.Disallow)]
internal sealed record TransactionRequest(
    IReadOnlyList<ConditionRequest>? Conditions = null, IReadOnlyList<OperationRequest>? Success = null,
        IReadOnlyList<OperationRequest>? Failure = null, bool Base64 = false);

/// <summary>A condition: a key with exactly one of revision, value and exists; or a lock with its token.</summary>
/// <param name="Revision">Required revision; 0 if the key must not exist.</param>
/// <param name="Token">Fencing token with which the lock must be held.</param>
[JsonUnmappedMemberHandling(JsonUnmappedMemberHandling.Disallow)]
internal sealed record ConditionRequest(
    string? Key = null,
    [property: JsonNumberHandling(JsonNumberHandling.AllowReadingFromString)] ulong? Revision = null,
    string? Value = null,
    bool? Exists = null,
    string? Lock = null,
    [property: JsonNumberHandling(JsonNumberHandling.AllowReadingFromString)] ulong? Token = null);

/// <summary>An operation: exactly one of put, get, delete and increment contains its key.</summary>
/// <param name="TtlMs">
/// Time to live in milliseconds for put and increment. 0: no expiry after put, the previous expiry after increment.
/// </param>
/// <param name="By">Increment. Defaults to 1.</param>
[JsonUnmappedMemberHandling(JsonUnmappedMemberHandling.Disallow)]
internal sealed record OperationRequest(string? Put = null, string? Value = null, long TtlMs = 0, string? Get = null, string? Delete = null,
string? Increment = null, long? By = null);
