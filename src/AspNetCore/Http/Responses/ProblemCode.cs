using System.Text.Json;
using System.Text.Json.Serialization;
using RaftKv.Hosting;

namespace RaftKv.AspNetCore.Http;

/// <summary>Reason of a refusal or an error, for programs. JSON contains the name in kebab case. Released names never change.</summary>
internal enum ProblemCode
{
    /// <summary>The request is wrong.</summary>
    InvalidRequest,

    /// <summary>The request has no valid token.</summary>
    TokenRequired,

    /// <summary>The role of the token does not allow the request.</summary>
    RoleNotSufficient,

    /// <summary>The request is from a web page, or for a host name, that the node does not serve.</summary>
    PageRefused,

    /// <summary>The owner does not hold the lock that it releases.</summary>
    NotHolder,

    UnknownPath,
    UnknownTenant,
    UnknownNode,
    UnknownGroup,
    UnknownKey,
    UnknownGuard,
    UnknownToken,
    UnknownMessage,

    /// <summary>The lock has neither a holder nor a waiting owner.</summary>
    LockFree,

    /// <summary>The path does not support the method.</summary>
    MethodNotAllowed,

    /// <summary>The name of a new tenant or lease, or a value of a unique index, is in use.</summary>
    AlreadyExists,

    /// <summary>The state of the cluster does not allow the change.</summary>
    ChangeNotPossible,

    /// <summary>Another owner holds the lock.</summary>
    LockHeld,

    /// <summary>The fencing token is not that of the current holder.</summary>
    StaleToken,

    /// <summary>The operation does not fit the value of the key.</summary>
    WrongValue,

    /// <summary>The index does not exist, or its build has not ended.</summary>
    IndexNotReady,

    /// <summary>Other requests changed the keys of the transaction at each attempt.</summary>
    TransactionConflict,

    /// <summary>The lock or lease has ended.</summary>
    LockLost,

    /// <summary>The condition in a header does not hold.</summary>
    ConditionFailed,

    /// <summary>The request, a key or a value is longer than a limit.</summary>
    TooLong,

    QuotaExceeded,

    /// <summary>Too many wrong tokens came from the client's address.</summary>
    TooManyLogins,

    /// <summary>A defect of the node.</summary>
    InternalError,

    /// <summary>No leader accepted the request in time, or the node is overloaded or stopping.</summary>
    Unavailable,

    /// <summary>The owner would wait for itself.</summary>
    Deadlock,

    /// <summary>The change has begun and is not complete. The same request waits for its end.</summary>
    NotFinished,

    /// <summary>The write may have taken effect, or still may.</summary>
    OutcomeUnknown,
}

internal sealed class ProblemCodeConverter() : JsonStringEnumConverter<ProblemCode>(JsonNamingPolicy.KebabCaseLower);

internal sealed class UnavailableCauseConverter() : JsonStringEnumConverter<UnavailableCause>(JsonNamingPolicy.KebabCaseLower);
