using System.Diagnostics.CodeAnalysis;
using System.Text.Json;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;
using RaftKv.Hosting;
using RaftKv.Hosting.Indexes;

namespace RaftKv.Tests.Jepsenish.Simulation.Records;

/// <summary>A version of the service, with its form of a <see cref="Ticket"/> and its indexes.</summary>
/// <remarks>
/// Release 2 adds the priority and two indexes, and can read a status as text. Release 3 writes it as text. Only neighbours run together.
/// </remarks>
internal sealed class Release
{
    public const string Prefix = "ticket/";

    public static readonly Release[] All = [new(1), new(2), new(3)];

    private static readonly IndexOptions EmailOptions = new() { Unique = true, IgnoreCase = true };

    private Release(int number)
    {
        Number = number;
        var options = new JsonSerializerOptions { TypeInfoResolver = new DefaultJsonTypeInfoResolver { Modifiers = { Shape } } };
        if (number > 1)
            options.Converters.Add(WritesText ? new JsonStringEnumConverter<Status>() : new TolerantStatus());
        options.MakeReadOnly();
        Json = options.GetTypeInfo<Ticket>();
    }

    public int Number { get; }

    public JsonTypeInfo<Ticket> Json { get; }

    public bool HasPriority => Number >= 2;

    public bool WritesText => Number >= 3;

    public string[] Indexes => HasPriority ? ["email", "price", "status", "priority", "tag"] : ["email", "price", "status"];

    /// <summary>Returns a ticket as this release reads it, and would write it back.</summary>
    [return: NotNullIfNotNull(nameof(ticket))]
    public Ticket? View(Ticket? ticket) => ticket is null || HasPriority ? ticket : ticket with { Priority = Ticket.NormalPriority };

    public void Declare(RecordSetBuilder<Ticket> set)
    {
        set.Index("email", EmailOptions, t => t.Email).Index("price", t => t.Price).Index("status", t => t.Status, t => t.Price);
        if (HasPriority)
            set.Index("priority", t => t.Priority, t => t.Price).Index("tag", t => t.Tags, t => t.Price);
        if (WritesText)
            set.Rewrite(1, ticket => ticket);
    }

    /// <summary>Adds the same indexes by calls.</summary>
    public async Task AddIndexesAsync(RecordSet<Ticket> tickets)
    {
        await tickets.AddIndexAsync("email", [nameof(Ticket.Email)], EmailOptions);
        await tickets.AddIndexAsync("price", [nameof(Ticket.Price)]);
        if (HasPriority)
        {
            await tickets.AddIndexAsync("priority", [nameof(Ticket.Priority), nameof(Ticket.Price)]);
            await tickets.AddIndexAsync("tag", [$"{nameof(Ticket.Tags)}[]", nameof(Ticket.Price)]);
        }

        try
        {
            await tickets.AddIndexAsync("status", [nameof(Ticket.Status), nameof(Ticket.Price)]);
        }
        catch (IndexNotReadyException) when (WritesText)
        {
            // The rewrite at the end of the round converts the numbers.
        }
    }

    private void Shape(JsonTypeInfo type)
    {
        if (type.Type == typeof(Ticket) && !HasPriority)
            type.Properties.Remove(type.Properties.Single(property => property.Name == nameof(Ticket.Priority)));
    }

    private sealed class TolerantStatus : JsonConverter<Status>
    {
        public override Status Read(ref Utf8JsonReader reader, Type typeToConvert, JsonSerializerOptions options) =>
            reader.TokenType == JsonTokenType.String ? Enum.Parse<Status>(reader.GetString()!) : (Status)reader.GetInt32();

        public override void Write(Utf8JsonWriter writer, Status value, JsonSerializerOptions options) => writer.WriteNumberValue((int)value);
    }
}
