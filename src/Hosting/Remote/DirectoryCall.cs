using System.Text.Json.Serialization;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Hosting.Remote;

/// <summary>A call of an administrative method for tenants, as JSON. The names of the actions are those of the audit log.</summary>
internal sealed record DirectoryCall(string Action, string Tenant = "")
{
    public const string Create = "createTenant", Change = "changeTenant", Drop = "dropTenant", CreateToken = "createToken",
        RevokeTokens = "revokeTokens", Move = "movePartition", List = "listTenants", Describe = "describeTenant", ListMoves = "listMoves";

    public const int MaxBytes = 4_096;

    public TenantSettings? Settings { get; init; }

    /// <summary>The settings that a change requires.</summary>
    public TenantSettings? Expected { get; init; }

    public int Partition { get; init; }

    public uint? Group { get; init; }

    public bool IsDryRun { get; init; }

    /// <summary>True if the call returns at the end of the move, and not at its beginning.</summary>
    public bool ShouldWait { get; init; }

    [JsonIgnore]
    public bool IsReadOnly => Action is List or Describe or ListMoves || (Action == Move && IsDryRun && !ShouldWait);
}

/// <summary>The result of a <see cref="DirectoryCall"/>.</summary>
internal sealed record DirectoryReply
{
    /// <summary>Name of the exception's type; null after a success.</summary>
    public string? Error { get; init; }

    /// <summary>The cause if the error is an <see cref="UnavailableException"/>. Version 0.4 sends none, and ignores it.</summary>
    public UnavailableCause Cause { get; init; }

    /// <summary>True if earlier steps of the failed call may stay (<see cref="PartialEffect"/>). Version 0.5 sends none, and ignores it.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool IsPartial { get; init; }

    /// <summary>The message of the exception, or a new token.</summary>
    public string? Text { get; init; }

    /// <summary>False if a drop has found no tenant, or a change other settings than it expected.</summary>
    public bool IsDone { get; init; }

    public List<TenantDescription>? Tenants { get; init; }

    public List<PartitionMoveDescription>? Moves { get; init; }
}

[JsonSerializable(typeof(DirectoryCall))]
[JsonSerializable(typeof(DirectoryReply))]
[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase, RespectNullableAnnotations = true)]
internal sealed partial class DirectoryJson : JsonSerializerContext;
