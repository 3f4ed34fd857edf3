using System.Numerics;
using System.Text.Json;
using System.Text.Json.Serialization;

namespace RaftKv.Tests.Unit.Hosting;

/// <content>The types under test.</content>
public sealed partial class StoredTypeTests
{
    internal interface IShape;

    internal readonly record struct Point(int X, int Y);

    internal readonly struct Money(int cents)
    {
        public int Cents { get; } = cents;
    }

    internal sealed record Box<T>(T Content);

    internal sealed record Marker;

    internal record Event(int Number);

    internal sealed record Shipped(int Number, string Address) : Event(Number);

    [JsonDerivedType(typeof(NamedChild), "child")]
    internal abstract record Named;

    internal sealed record NamedChild(int Number) : Named;

    [JsonDerivedType(typeof(UnnamedChild))]
    internal record Unnamed;

    internal sealed record UnnamedChild(int Number) : Unnamed;

    internal sealed class WithField
    {
        public int Amount = 1;

        public string? Name { get; set; }
    }

    internal sealed class PageCollection : List<int>
    {
        public int Total { get; set; }
    }

    internal sealed class Hidden
    {
        internal int Amount { get; set; }
    }

    internal sealed class Cart
    {
        private readonly List<string> _notes = [];

        public List<string> Items { get; } = [];

        public int Paid { get; private set; }

        public Guid Id { get; } = Guid.NewGuid();

        public IReadOnlyList<string> Notes => _notes;

        public Included Owner { get; } = new();
    }

    internal sealed record Person(string First, string Last, Person? Parent)
    {
        private string? _full;

        public required int Age { get; init; }

        public string Kind { get; } = "person";

        public string Full => _full ??= First + Last;

        public List<string> Names => field ??= [First, Last];

        public (string, string) Both => (First, Last);
    }

    internal sealed class Constructed(List<int> prices)
    {
        [JsonPropertyName("p")]
        public List<int> Prices { get; } = prices;

        public int Total { get; } = prices.Sum();
    }

    internal sealed class Included
    {
        [JsonInclude]
        public int Amount = 1;

        [JsonIgnore]
        public int Scratch = 1;

        public int Version { get; } = 2;

        [JsonInclude]
        public int Paid { get; internal set; }

        [JsonIgnore]
        public List<(int, int)> Cache { get; } = [];

        [JsonObjectCreationHandling(JsonObjectCreationHandling.Populate)]
        public List<string> Items { get; } = [];

        [JsonConverter(typeof(MoneyConverter))]
        public Money Price { get; set; }
    }

    internal sealed class MoneyConverter : JsonConverter<Money>
    {
        public override Money Read(ref Utf8JsonReader reader, Type typeToConvert, JsonSerializerOptions options) => new(reader.GetInt32());

        public override void Write(Utf8JsonWriter writer, Money value, JsonSerializerOptions options) => writer.WriteNumberValue(value.Cents);
    }

    [JsonSerializable(typeof((int, string)))]
    [JsonSerializable(typeof(List<(int, int)?>))]
    [JsonSerializable(typeof(Dictionary<string, Box<WithField[]>>))]
    [JsonSerializable(typeof(WithField))]
    [JsonSerializable(typeof(Cart))]
    [JsonSerializable(typeof(PageCollection))]
    [JsonSerializable(typeof(Shipped), GenerationMode = JsonSourceGenerationMode.Serialization)]
    [JsonSerializable(typeof(Money))]
    [JsonSerializable(typeof(Hidden))]
    [JsonSerializable(typeof(BigInteger))]
    [JsonSerializable(typeof(Box<IShape>))]
    [JsonSerializable(typeof(Unnamed))]
    [JsonSerializable(typeof(Person))]
    [JsonSerializable(typeof(Constructed))]
    [JsonSerializable(typeof(Included))]
    [JsonSerializable(typeof(Marker))]
    [JsonSerializable(typeof(Named))]
    [JsonSerializable(typeof(Event))]
    [JsonSerializable(typeof(Box<Point?>))]
    [JsonSerializable(typeof(Tuple<int, string>))]
    [JsonSerializable(typeof(KeyValuePair<string, DateTime>))]
    [JsonSerializable(typeof(Dictionary<string, JsonElement>))]
    internal sealed partial class Generated : JsonSerializerContext;
}
