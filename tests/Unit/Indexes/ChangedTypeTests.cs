using System.Globalization;
using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;
using RaftKv.Hosting;
using RaftKv.Hosting.Indexes;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Indexes;

/// <summary>A record is found by the value that it reads as, or a call says why not.</summary>
[Trait(Tier.Name, Tier.Gate)]
[Trait(Timing.Name, Timing.Simulated)]
public class ChangedTypeTests
{
    private static readonly JsonSerializerOptions Texts = new(JsonSerializerOptions.Web) { Converters = { new JsonStringEnumConverter() } };
    private static readonly JsonSerializerOptions Hex = new(JsonSerializerOptions.Web) { Converters = { new HexConverter() } };
    private static readonly JsonSerializerOptions Sparse =
        new(JsonSerializerOptions.Web) { DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingDefault, IgnoreReadOnlyProperties = true };

    private static readonly JsonSerializerOptions Shared = new(JsonSerializerOptions.Web) { ReferenceHandler = ReferenceHandler.Preserve };

    [JsonDerivedType(typeof(Card), "card")]
    [JsonDerivedType(typeof(Wire), "wire")]
    private interface IPayment
    {
        string Reference { get; }
    }

    [Theory]
    [InlineData(1)]
    [InlineData(4)]
    public async Task Records_of_the_old_type_are_found_by_the_defaults_of_new_properties(int partitions)
    {
        await using var t = await IndexedTenant.StartAsync(partitions, hasIndexes: false);
        var (old, next) = (Open<First>(t.RemoteTenant), Open<Second>(t.Tenant));
        await old.PutAsync("before", new("a"));
        await next.AddIndexAsync("n", ["IsClosed", "Rank", "Queue"]);
        var definitions = await t.Tenant.GetAsync("~indexes/p/");
        await old.PutAsync("after", new("b"));
        Assert.Equal("after before", await KeysAsync(next, false, 3, "general"));
        Assert.Equal(definitions?.Revision, (await t.Tenant.GetAsync("~indexes/p/"))?.Revision);
        Assert.True((await next.VerifyIndexesAsync()).IsConsistent);
    }

    [Theory]
    [InlineData("Shade", Shade.Red)]
    [InlineData("Title", "a")]
    [InlineData("Upper", "A")]
    [InlineData("Home.City", "Oslo")]
    public async Task An_index_does_not_answer_while_records_need_a_rewrite(string property, object value)
    {
        await using var t = await IndexedTenant.StartAsync(hasIndexes: false);
        var (old, next) = (Open<First>(t.RemoteTenant), Open<Third>(t.Tenant, Texts));
        await old.PutAsync("1", new("a"));
        await Assert.ThrowsAsync<IndexNotReadyException>(() => next.AddIndexAsync("n", [property]));
        Assert.Equal(1, (await next.VerifyIndexesAsync()).MismatchedRecords);
        await next.RewriteAsync(1, record => record);
        Assert.Equal("1", await KeysAsync(next, value));

        await old.PutAsync("2", new("a"));
        Assert.Contains("p/2", (await Assert.ThrowsAsync<IndexNotReadyException>(() => KeysAsync(next, value))).Message, StringComparison.Ordinal);
        await next.RewriteAsync(2, record => record);
        await next.PutAsync("3", new() { Title = "a" });
        Assert.Equal("1 2 3", await KeysAsync(next, value));
    }

    [Fact]
    public async Task A_declared_rewrite_also_converts_the_later_writes_of_an_old_instance()
    {
        await using var t = await IndexedTenant.StartAsync(hasIndexes: false);
        await Open<First>(t.RemoteTenant).PutAsync("1", new("a"));
        using var declared = t.Node.Tenants.DeclareRecords("p/", TypeOf<Third>(), set => set.Index("n", r => r.Title).Rewrite(1, r => r));
        Assert.Equal("1", await KeysAsync(t.Tenant.Records<Third>(), "a"));
        await Open<First>(t.RemoteTenant).PutAsync("2", new("a"));
        Assert.Equal("1 2", await KeysAsync(t.Tenant.Records<Third>(), "a"));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task An_index_of_the_last_release_is_rebuilt_only_if_it_misses_records(bool isAffected)
    {
        await using var t = await IndexedTenant.StartAsync(hasIndexes: false);
        await DefineAsReleasedAsync(t.Tenant, "rank", FieldKind.Number);
        var next = Open<Second>(t.Tenant);
        await (isAffected ? Open<First>(t.Tenant).PutAsync("1", new("a")) : next.PutAsync("1", new() { Name = "a" }));
        Assert.Equal(!isAffected, (await next.VerifyIndexesAsync()).IsConsistent);
        Assert.Equal(isAffected, await Record.ExceptionAsync(() => KeysAsync(next, 3)) is IndexNotReadyException);
        await next.AddIndexAsync("n", ["Rank"], new() { IgnoreCase = true });
        Assert.Equal("1", await KeysAsync(next, 3));
        Assert.Equal(isAffected ? 0 : 1, await t.Tenant.CountAsync(new RecordKeys("p/").EntriesOf(1)));
        Assert.Equal("n", Assert.Single(await next.ListIndexesAsync()).Name);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_full_tenant_answers_a_new_type_until_the_old_form_is_written(bool hasTenantToken)
    {
        await using var t = await IndexedTenant.StartAsync(hasIndexes: false);
        var (old, next) = (Open<Box<int>>(t.Tenant, Sparse), Open<Box<int?>>(hasTenantToken ? await SignInAsync(t) : t.RemoteTenant));
        await old.AddIndexAsync("n", ["Value"]);
        await old.PutAsync("1", new(7));
        await t.Node.Tenants.AlterAsync(IndexedTenant.Name, s => s with { MaxBytes = 10 });
        Assert.Equal("1", await KeysAsync(next, 7));
        await old.PutAsync("1", new(0));
        if (hasTenantToken)
            await Wait.UntilAsync(async () => await Record.ExceptionAsync(() => KeysAsync(next, [null])) is not null);
        await Assert.ThrowsAsync<IndexNotReadyException>(() => KeysAsync(next, [null]));
    }

    [Fact]
    public async Task A_declared_rewrite_keeps_the_properties_that_a_later_version_writes()
    {
        await using var t = await IndexedTenant.StartAsync(hasIndexes: false);
        using var declared = t.Node.Tenants.DeclareRecords("p/", TypeOf<Third>(), set => set.Index("n", r => r.Upper).Rewrite(1, r => r));
        await t.Tenant.Records<Third>().RewriteAsync(1, r => r);
        var (later, record) = (Open<Fourth>(t.RemoteTenant), new Fourth("a", "note", new(7)));
        await later.PutAsync("1", record);
        Assert.Equal("1", await KeysAsync(t.Tenant.Records<Third>(), "A"));
        Assert.Equal(record, (await later.GetAsync("1"))?.Value);
    }

    [Fact]
    public async Task A_full_tenant_keeps_the_result_of_a_check_that_outlasts_its_caller()
    {
        await using var t = await IndexedTenant.StartAsync(hasIndexes: false);
        await Open<Box<int>>(t.Tenant).AddIndexAsync("n", ["Value"]);
        await Open<Box<int>>(t.Tenant).PutAsync("1", new(7));
        await t.Node.Tenants.AlterAsync(IndexedTenant.Name, s => s with { MaxBytes = 10 });
        var caller = new RecordStore((await SignInAsync(t)).Client, "p/");
        var resolver = new DefaultJsonTypeInfoResolver();
        resolver.Modifiers.Add(type =>
        {
            if (type.Type == typeof(Box<int>))
                type.OnDeserialized = _ => caller.Forget();
        });
        var shape = RecordShape.Of(TypeOf<Box<int>>(new(JsonSerializerOptions.Web) { TypeInfoResolver = resolver }));
        Assert.Null(await caller.Schemas.Jobs.Start(new RecordStore(caller.Client, "p/") { Shape = shape }, "n", null).Ended);
        var known = await caller.ReadIndexesAsync(default, CancellationToken.None);
        Assert.Equal(CheckState.Passed, shape.ViewOf(known.Stored.Indexes[0]).State);
    }

    [Fact]
    public async Task Reads_that_no_longer_wait_for_a_first_check_still_start_it()
    {
        await using var t = await IndexedTenant.StartAsync(hasIndexes: false);
        var store = new RecordStore(t.Tenant.Client, "p/") { Shape = RecordShape.Of(TypeOf<Second>()) };
        await store.Schemas.Jobs.AwaitFirstCheckAsync(store, "n", null, TimeSpan.Zero, CancellationToken.None);
        await store.Schemas.Jobs.Start(store, "n", null).Ended;
        await DefineAsReleasedAsync(t.Tenant, "rank", FieldKind.Number);
        await Open<First>(t.Tenant).PutAsync("1", new("a"));
        await Wait.UntilAsync(async () => await Record.ExceptionAsync(() => KeysAsync(Open<Second>(t.Tenant), 3)) is IndexNotReadyException);
    }

    [Fact]
    public void A_property_whose_zero_is_omitted_has_the_default_that_the_last_release_requires()
    {
        Assert.Equal(0, RecordShape.Of(TypeOf<Numbered>(Sparse)).FieldOf(["number"]).Omitted?.GetInt32());
        Assert.Null(RecordShape.Of(TypeOf<Numbered>()).FieldOf(["number"]).Omitted);
    }

    [Fact]
    public async Task An_entry_that_another_runtime_has_folded_is_replaced()
    {
        await using var t = await IndexedTenant.StartAsync(hasIndexes: false);
        await DefineAsReleasedAsync(t.Tenant, "name", FieldKind.Text, ignoreCase: "false");
        await Open<First>(t.Tenant).PutAsync("1", new("\u017F"));
        await DefineAsReleasedAsync(t.Tenant, "name", FieldKind.Text);
        Assert.Equal("1", await KeysAsync(Open<First>(t.Tenant), "S"));
        Assert.Equal(1, await t.Tenant.CountAsync(KeyRange.Prefix("~index/")));
    }

    [Fact]
    public async Task Entries_are_also_folded_again_if_the_first_check_has_failed()
    {
        await using var t = await IndexedTenant.StartAsync(hasIndexes: false);
        var next = Open<Third>(t.Tenant);
        await DefineAsReleasedAsync(t.Tenant, "title", FieldKind.Text, ignoreCase: "false");
        await Open<First>(t.Tenant).PutAsync("1", new("a"));
        await next.PutAsync("2", new() { Title = "\u017F" });
        await DefineAsReleasedAsync(t.Tenant, "title", FieldKind.Text);
        await Assert.ThrowsAsync<IndexNotReadyException>(() => KeysAsync(next, "S"));
        Assert.Equal(1, (await next.RewriteAsync(1, record => record)).Changed);
        Assert.Equal("2", await KeysAsync(next, "S"));
    }

    [Fact]
    public async Task An_import_ends_a_check_only_with_values_in_another_form()
    {
        await AssertImportAsync(Shade.Green, 1, Texts);
        await AssertImportAsync<Shade?>(null, "green", Texts);
        await AssertImportAsync(FileShare.Read | FileShare.Delete, "Delete, Read", Texts);
        await AssertImportAsync<Shade[]>([Shade.Red, Shade.Green], new object[] { "Red", 1 }, Texts, "Value[]");
        await AssertImportAsync((Shade)7, 1, Texts, isDeclared: true);
        await AssertImportAsync((Shade)7, 1, Texts, isEmbedded: true);

        static async Task AssertImportAsync<T>(
            T right, object wrong, JsonSerializerOptions options, string path = "Value", bool isDeclared = false, bool isEmbedded = false)
        {
            await using var t = await IndexedTenant.StartAsync(hasIndexes: false);
            var set = Open<Box<T>>(isEmbedded ? t.Tenant : t.RemoteTenant, options);
            await set.AddIndexAsync("n", [path]);
            using var declared = isDeclared ? t.Node.Tenants.DeclareRecords("p/", TypeOf<Box<T>>(options), _ => { }) : null;
            var definitions = await t.Tenant.GetAsync("~indexes/p/");
            await ImportAsync("1", right);
            Assert.Equal(definitions?.Revision, (await t.Tenant.GetAsync("~indexes/p/"))?.Revision);
            Assert.Equal("1", (await set.FindAsync("n", IndexRange.All))?.Key);
            await ImportAsync("2", wrong);
            await Assert.ThrowsAsync<IndexNotReadyException>(async () => await set.FindAsync("n", IndexRange.All));

            async Task ImportAsync(string key, object? value)
            {
                var source = await t.Node.Tenants.CreateAsync("source" + key);
                await source.PutAsync("p/" + key, JsonSerializer.Serialize(new Box<object?>(value), options));
                using var file = new MemoryStream();
                await t.Node.ExportAsync(file, new() { Tenant = "source" + key });
                file.Position = 0;
                await t.Node.ImportAsync(file, new() { Tenant = IndexedTenant.Name });
            }
        }
    }

    [Fact]
    public async Task A_number_in_hexadecimal_is_no_decimal_number()
    {
        await using var t = await IndexedTenant.StartAsync(hasIndexes: false);
        await DefineAsReleasedAsync(t.Tenant, "value", FieldKind.Number);
        var set = Open<Box<long>>(t.Tenant, Hex);
        await set.PutAsync("one", new(1));
        await set.PutAsync("many", new(480));
        await Assert.ThrowsAsync<IndexNotReadyException>(() => KeysAsync(set, 480L));
        await set.AddIndexAsync("n", ["Value"], new() { IgnoreCase = true });
        Assert.Equal("many", await KeysAsync(set, 480L));
    }

    [Fact]
    public async Task A_changed_default_needs_a_rebuild()
    {
        await using var t = await IndexedTenant.StartAsync(hasIndexes: false);
        var (old, next) = (Open<Box<int>>(t.RemoteTenant, Sparse), Open<Box<int?>>(t.Tenant, Sparse));
        await old.AddIndexAsync("n", ["Value"], new() { Unique = true });
        await old.PutAsync("1", new(0));
        await Assert.ThrowsAsync<IndexNotReadyException>(() => next.AddIndexAsync("n", ["Value"], new() { Unique = true }));
        await Assert.ThrowsAsync<InvalidOperationException>(async () => await next.PutAsync("2", new(null)));
        Assert.Equal("1", await KeysAsync(old, 0));
        await next.RebuildIndexAsync("n");
        await next.PutAsync("2", new(null));
        Assert.Equal("1 2", await KeysAsync(next, [null]));
        await Assert.ThrowsAsync<IndexNotReadyException>(() => KeysAsync(old, 0));
        await old.AddIndexAsync("n", ["Value"], new() { Unique = true });
        Assert.Equal("1 2", await KeysAsync(next, [null]));
    }

    [Fact]
    public async Task A_new_default_does_not_take_an_index_from_a_type_that_reads_null()
    {
        await using var t = await IndexedTenant.StartAsync(hasIndexes: false);
        var (old, next) = (Open<Box<int?>>(t.RemoteTenant, Sparse), Open<Box<int>>(t.Tenant));
        await old.AddIndexAsync("n", ["Value"]);
        await old.PutAsync("1", new(null));
        await Assert.ThrowsAsync<IndexNotReadyException>(() => next.AddIndexAsync("n", ["Value"]));
        await Assert.ThrowsAsync<IndexNotReadyException>(() => KeysAsync(next));
        Assert.Equal("1", await KeysAsync(old, [null]));
    }

    [Fact]
    public async Task A_changed_default_inside_a_default_object_is_noticed()
    {
        await using var t = await IndexedTenant.StartAsync(hasIndexes: false);
        await t.Tenant.PutAsync("p/1", """{"value":{}}""");
        await Open<Filled<Place>>(t.Tenant).AddIndexAsync("n", ["Value.City"]);
        var next = Open<Filled<Capital>>(t.RemoteTenant);
        await Assert.ThrowsAsync<IndexNotReadyException>(() => KeysAsync(next, "Oslo"));
        await next.RebuildIndexAsync("n");
        Assert.Equal("1", await KeysAsync(next, "Oslo"));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_unique_index_of_the_last_release_keeps_working_beside_records_without_its_property(bool isDeclared)
    {
        await using var t = await IndexedTenant.StartAsync(hasIndexes: false);
        await DefineAsReleasedAsync(t.Tenant, "rank", FieldKind.Number, ignoreCase: "false", unique: "true");
        await Open<First>(t.Tenant).PutAsync("1", new("a"));
        await Open<First>(t.Tenant).PutAsync("2", new("bb"));
        var (next, unique) = (Open<Second>(t.Tenant), new IndexOptions { Unique = true });
        using var declared = isDeclared ? t.Node.Tenants.DeclareRecords("p/", TypeOf<Second>(), set => set.Index("n", unique, r => r.Rank)) : null;
        await next.AddIndexAsync("n", ["Rank"], unique);
        await next.PutAsync("3", new(Rank: 7) { Name = "seventh" });
        await Assert.ThrowsAsync<DuplicateValueException>(async () => await next.PutAsync("4", new(Rank: 7) { Name = "" }));
        Assert.Equal(("3", "1 2 3"), (await KeysAsync(next, 7), await KeysAsync(next)));
        Assert.Equal(1, await next.CountAsync("n", IndexRange.All.From(4)));
        foreach (var range in new[] { IndexRange.Of(null), IndexRange.AnyOf(7, 3), IndexRange.All.From(3) })
        {
            var refusal = await Assert.ThrowsAsync<IndexNotReadyException>(async () => await next.CountAsync("n", range));
            Assert.Contains("p/1", refusal.Message, StringComparison.Ordinal);
        }

        await next.VerifyIndexesAsync(repair: true);
        Assert.Equal("3", await KeysAsync(next, 7));
        await next.RewriteAsync(1, record => record with { Rank = record.Name.Length });
        Assert.Equal("", await KeysAsync(next, 3));
        await Open<First>(t.RemoteTenant).PutAsync("5", new("a"));
        var stored = (await new RecordStore(t.Tenant.Client, "p/").ReadIndexesAsync(default, CancellationToken.None)).Stored;
        Assert.Equal(CheckState.Partial, Assert.Single(stored.Indexes[0].Checks!).State);
        await Assert.ThrowsAsync<IndexNotReadyException>(() => KeysAsync(next, 3));
    }

    [Fact]
    public void A_comparison_does_not_pass_after_a_write_that_relies_on_an_unknown_default()
    {
        var begun = new IndexCheck([], 1, CheckState.Pending);
        var again = begun.AfterDefault().BeforeComparison(2);
        Assert.Equal(CheckState.Partial, begun.AfterDefault().AfterComparison(begun, CheckState.Passed).State);
        Assert.Equal(CheckState.Partial, again.AfterComparison(begun, CheckState.Passed).State);
        Assert.Equal(CheckState.Passed, again.AfterComparison(again, CheckState.Passed).State);
    }

    [Fact]
    public async Task A_rebuild_within_a_quota_leaves_the_old_index_if_it_finds_duplicates()
    {
        await using var t = await IndexedTenant.StartAsync(records: 3);
        await t.Node.Tenants.AlterAsync(IndexedTenant.Name, s => s with { MaxKeys = 100, MaxBytes = 100_000 });
        await t.Tenant.PutAsync("p/twin", """{"email":"1@x"}""");
        await Assert.ThrowsAsync<DuplicateValueException>(() => t.People.RebuildIndexAsync("email"));
        await t.Tenant.DeleteAsync("p/twin");
        Assert.Equal("001", await t.KeysAsync("email", IndexRange.Of("1@x")));
        await t.AssertConsistentAsync(3);
    }

    [Theory]
    [InlineData("""{"value":[{"city":"a","zip":1}]}""", """{"value":[{"city":"A","zip":1}]}""")]
    [InlineData("""{"value":[{"city":"a"},{"zip":1}]}""", null)]
    [InlineData("""{"value":[{"$id":"1","city":"a"}]}""", null)]
    public void Unknown_members_in_a_list_are_kept_or_the_record_stays(string stored, string? expected)
    {
        var kept = UnknownMembers.Keep(TypeOf<Box<Place[]>>(), Encoding.UTF8.GetBytes(stored), """{"value":[{"city":"A"}]}"""u8.ToArray());
        Assert.Equal(expected ?? stored, Encoding.UTF8.GetString(kept.Span));
    }

    [Theory]
    [InlineData("""{"city":"a","zip":1}""", """{"city":"a"}""", """{"city":"a","zip":1}""")]
    [InlineData("1", "2", "2")]
    public void A_record_stays_if_a_union_would_lose_members(string stored, string written, string expected)
    {
        var kept = UnknownMembers.Keep(TypeOf<Box<PlaceOrCode>>(), InBox(stored), InBox(written));
        Assert.Equal(InBox(expected), kept.ToArray());

        static byte[] InBox(string value) => Encoding.UTF8.GetBytes($$"""{"value":{{value}}}""");
    }

    [Fact]
    public void An_added_index_is_not_dropped_by_another_one_that_gets_its_id_after_a_restore()
    {
        var shape = RecordShape.Of(TypeOf<First>());
        var added = new WantedIndex(IndexDefinition.Create("b", [shape.FieldOf(["name"])], new() { Unique = true }) with { Id = 2 }, shape);
        Assert.True(added.Follow(new(1, 3, [])).IsDropped);
        Assert.False(added.Follow(new(1, 1, [])).Follow(new(1, 3, [])).IsDropped);
    }

    [Fact]
    public async Task A_put_that_its_own_type_would_not_find_is_refused()
    {
        await using var t = await IndexedTenant.StartAsync(hasIndexes: false);
        var home = new Place { City = "Oslo" };
        await AssertRefusedAsync<IPayment>(new Wire("r"), "Reference", null);
        await AssertRefusedAsync(new Third { Title = "a" }, "Upper", Sparse);
        await AssertRefusedAsync(new Third { Office = home, Home = home }, "Home.City", Shared);

        async Task AssertRefusedAsync<T>(T record, string property, JsonSerializerOptions? options)
        {
            var set = t.Tenant.Records($"{property}/", TypeOf<T>(options));
            await set.AddIndexAsync("n", [property]);
            await Assert.ThrowsAsync<InvalidOperationException>(async () => await set.PutAsync("1", record));
        }
    }

    [Fact]
    public async Task Lambdas_reach_derived_types_dictionaries_and_lists()
    {
        await using var t = await IndexedTenant.StartAsync(hasIndexes: false);
        using var declared = t.Node.Tenants.DeclareRecords("p/", TypeOf<IPayment>(), set => set
            .Index("n", p => ((Card)p).Custom["a.b"], p => ((Card)p).Homes.Select(home => home.City), p => ((Card)p).Email));
        var payments = t.Tenant.Records<IPayment>();
        await payments.PutAsync("1", new Card("r", new() { ["a.b"] = 7, ["A.B"] = 8 }, [new("Oslo"), new("Rome")], "old", "new"));
        await payments.PutAsync("2", new Wire("r"));
        Assert.Equal("1", await KeysAsync(payments, 7, "Rome", "new"));
        await payments.AddIndexAsync("names", ["Custom.c", "Homes[].City", "Email"]);
        Assert.Equal(["custom.c", "homes[].city", "mail"], (await payments.ListIndexesAsync())[1].Properties);
    }

    private static async Task<Tenant> SignInAsync(IndexedTenant t)
    {
        var token = await t.Node.Tenants.CreateTokenAsync(IndexedTenant.Name);
        return t.Cluster.CreateClient(o => (o.Tenant, o.Token) = (IndexedTenant.Name, token)).Tenant;
    }

    private static JsonTypeInfo<T> TypeOf<T>(JsonSerializerOptions? options = null) =>
        (options ?? JsonSerializerOptions.Web).GetTypeInfo<T>();

    private static RecordSet<T> Open<T>(Tenant tenant, JsonSerializerOptions? options = null) => tenant.Records("p/", TypeOf<T>(options));

    private static async Task<string> KeysAsync<T>(RecordSet<T> set, params object?[] values) =>
        string.Join(' ', await set.ScanAsync("n", values is [] ? IndexRange.All : IndexRange.Of(values)).Select(record => record.Key).ToListAsync());

    private static async Task DefineAsReleasedAsync(
        Tenant tenant, string name, FieldKind kind, string ignoreCase = "true", string unique = "false") =>
        await tenant.PutAsync("~indexes/p/", $$"""
            {"version":1,"nextId":2,"indexes":[{"id":1,"name":"n","fields":[{"path":["{{name}}"],"kind":{{(int)kind}},"anyCase":true,"omitted":null}],
            "unique":{{unique}},"ignoreCase":{{ignoreCase}},"isReady":true}]}
            """);

    private sealed record First(string Name, Shade Shade = Shade.Red);

    private sealed record Second(bool IsClosed = false, int Rank = 3)
    {
        public required string Name { get; init; }

        public string Queue { get; init; } = "general";
    }

    private sealed class Third
    {
        public string? Title { get; set; }

        public string? Name { get => null; set => Title ??= value; }

        public string? Upper => Title?.ToUpperInvariant();

        public Shade Shade { get; set; }

        public Place? Office { get; set; }

        public Place Home { get; set; } = new() { City = "Oslo" };
    }

    private sealed record Fourth(string Title, string Note, Box<int> Home);

    private sealed record Numbered([property: JsonRequired] int Number);

    private sealed class Place
    {
        public string? City { get; set; }
    }

    private sealed class Capital
    {
        public string? City { get; set; } = "Oslo";
    }

    private sealed class Filled<T>
        where T : new()
    {
        public T Value { get; set; } = new();
    }

    private sealed record Box<T>(T Value);

    private union PlaceOrCode(Place, int);

    private sealed record Card(
        string Reference,
        Dictionary<string, int> Custom,
        List<Home> Homes,
        [property: JsonPropertyName("email")] string OldEmail,
        [property: JsonPropertyName("mail")] string Email) : IPayment;

    private sealed record Wire([property: JsonPropertyName("wire_ref")] string Reference) : IPayment;

    private sealed class HexConverter : JsonConverter<long>
    {
        public override long Read(ref Utf8JsonReader reader, Type typeToConvert, JsonSerializerOptions options) =>
            Convert.ToInt64(reader.GetString(), 16);

        public override void Write(Utf8JsonWriter writer, long value, JsonSerializerOptions options) =>
            writer.WriteStringValue(value.ToString("x", CultureInfo.InvariantCulture));
    }
}
