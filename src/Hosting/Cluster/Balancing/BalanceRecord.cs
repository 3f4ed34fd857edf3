using System.Text.Json;
using System.Text.Json.Serialization;
using RaftKv.Consensus.Groups;
using RaftKv.Consensus.Tenants.Balancing;

namespace RaftKv.Hosting.Cluster.Balancing;

/// <summary>The latest automatic moves and splits in the catalogue, as JSON. Missing until there is something to tell.</summary>
/// <param name="Actions">The newest comes last.</param>
/// <param name="Wait">Null if nothing waits.</param>
internal sealed record BalanceRecord(IReadOnlyList<RecordedAction> Actions, RecordedWait? Wait = null) : CatalogueObject
{
    /// <summary>More than the moves that can begin within <see cref="BalanceLimits.Rest"/>.</summary>
    private const int MaxActions = 100;

    private const int DescribedActions = 10;

    public static byte[] Key { get; } = "balancing"u8.ToArray();

    public static BalanceRecord Empty { get; } = new([]);

    public static BalanceRecord Read(ReadOnlySpan<byte> value) => CatalogueJson.Read(value, BalanceJson.Default.BalanceRecord, "record of balancing");

    public byte[] Write() => JsonSerializer.SerializeToUtf8Bytes(this, BalanceJson.Default.BalanceRecord);

    public BalanceRecord With(RecordedAction action) => this with { Actions = [.. Actions.TakeLast(MaxActions - 1), action], Wait = null };

    /// <summary>Returns the record with another text for one of its actions.</summary>
    public BalanceRecord WithOutcome(RecordedAction action, string text) =>
        this with { Actions = [.. Actions.Select(a => (a.Time, a.Text) == (action.Time, action.Text) ? a with { Text = text } : a)] };

    /// <summary>Returns the partitions whose moves have begun or were taken back within a time, whichever way the clock was set.</summary>
    public HashSet<uint> FindResting(DateTimeOffset now, TimeSpan rest) =>
        [.. Actions.Where(action => (now - action.Time).Duration() < rest).Select(action => action.Partition)];

    /// <summary>Returns null if there is nothing to tell.</summary>
    public BalancingDescription? Describe() => Actions.Count == 0 && Wait is null ? null : new()
    {
        Actions = [.. Actions.Reverse().Take(DescribedActions).Select(a => new BalancingAction { Time = a.Time, Tenant = a.Tenant, Text = a.Text })],
        Wait = Wait?.Text,
        NeedsAttention = Wait?.NeedsAttention is true,
        Command = Wait?.Command,
    };
}

/// <param name="Time">Log time of the meta group.</param>
/// <param name="Tenant">Name of the tenant or database.</param>
/// <param name="Text">What happens and why.</param>
/// <param name="Partition">Number of the partition that rests from now on; 0 for the beginning of a split.</param>
internal sealed record RecordedAction(DateTimeOffset Time, string Tenant, string Text, uint Partition = 0) : CatalogueObject;

/// <summary>A stored <see cref="BalanceWait"/>.</summary>
internal sealed record RecordedWait(string Text, bool NeedsAttention = false, string? Command = null) : CatalogueObject;

[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase, RespectNullableAnnotations = true,
    DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingDefault)]
[JsonSerializable(typeof(BalanceRecord))]
internal sealed partial class BalanceJson : JsonSerializerContext;
