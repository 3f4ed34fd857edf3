using System.Buffers;
using System.Text;
using System.Text.Json;
using RaftKv.Hosting;
using RaftKv.Hosting.Indexes;
using Xunit;

namespace RaftKv.Tests.Unit.Indexes;

/// <summary>The stored format of indexes.</summary>
public class OrderedValuesTests
{
    [Theory]
    [InlineData("Number", "null={}=[1] false true '-Infinity' -1e308 -10 -1.01 -1=-1.0='-1' -0.11 -0.1 -5e-324 0=-0=0.00=0e5 1E-07 0.1=1e-1 "
        + "0.1000000000000000000000000001 1 9 10=1E+1 9007199254740992 9007199254740993 18446744073709551615 'Infinity' 'NaN' '' '1.2.3' 1e99999")]
    [InlineData("Date", "'0001-01-01T00:00:00+00:00' '2027-01-01'='2027-01-01T00:00:00'='2027-01-01T00:00:00Z'='2026-12-31T19:00:00-05:00' "
        + "'2027-01-01T00:00:00.0000001Z' '2027-01-01T14:00:00+13:00' '2027-01-01T02:00:00Z' '9999-12-31T23:59:59.9999999+00:00' '12:00'")]
    [InlineData("Duration", "'-1.00:00:00' '-00:00:01' '00:00:00' '23:00:00'='23:00:00.0000000' '2.00:00:00' '10.00:00:00'")]
    [InlineData("Guid", "'000000ff-0000-0000-0000-000000000000'='000000FF-0000-0000-0000-000000000000' 'f0000000-0000-0000-0000-000000000000'")]
    [InlineData("Text", @"'' '\u0000' '\u0000\u0000' '\u0001' '\u0002' '10' '9' '_' 'a'='A'='\u0061' 'a\u0000' 'ab' 'é'='É' 'σ'='ς'='Σ' "
        + @"'\uffff' '\ud83d\ude00'")]
    public void Bytes_have_the_order_of_the_values(string kind, string ascending) => AssertAscending(ascending.Replace('\'', '"').Split(' ')
        .Select(equal => Assert.Single(equal.Split('=').Select(json => Encode(json, Enum.Parse<FieldKind>(kind))).Distinct())));

    [Fact]
    public void Random_numbers_keep_their_order()
    {
        var random = new Random(1);
        var numbers = Enumerable.Range(0, 2_000).Select(i => i % 2 == 0
            ? BitConverter.Int64BitsToDouble(random.NextInt64(long.MinValue, long.MaxValue))
            : random.Next(-999, 999) / 100.0);
        AssertAscending(numbers.Where(double.IsFinite).Distinct().Order().Select(n => Encode(FormattableString.Invariant($"{n}"), FieldKind.Number)));
    }

    [Fact]
    public void The_folding_of_case_is_the_same_in_each_runtime()
    {
        Assert.Equal("s\u0264\U00010D70\u0130\u0131", CaseFolding.Fold("\u017F\uA7CB\U00010D50\u0130\u0131"));
        var changed = Enumerable.Range(0, 0x20000).Where(Rune.IsValid)
            .Select(from => (from, to: char.ConvertToUtf32(CaseFolding.Fold(char.ConvertFromUtf32(from)), 0))).Where(p => p.from != p.to).ToList();
        Assert.Equal((1481, 2193278262011), (changed.Count, changed.Sum(p => (long)p.from * p.to)));
    }

    [Fact]
    public void Long_texts_stay_short_and_distinct()
    {
        var start = new string('a', OrderedValues.OrderedBytes);
        AssertAscending(new[] { start, start + "z", start[1..] + "b" }.Select(Text));
        Assert.NotEqual(Text(start + "x"), Text(start + "y"));
        Assert.Equal(Text(start + "x").Length, Text(start + start).Length);

        static string Text(string text) => Encode($"\"{text}\"", FieldKind.Text);
    }

    [Fact]
    public void The_first_version_of_the_format_stays()
    {
        var definitions = """{"version":1,"nextId":3,"indexes":[{"id":2,"name":"n","fields":["""
            + string.Join(',', Enumerable.Range(0, 6).Select(i => $$"""{"path":["{{i}}"],"kind":{{i}},"anyCase":false,"omitted":null}"""))
            + """],"unique":false,"ignoreCase":true,"isReady":true}]}""";
        var record = """{"0":"A","1":-12.5,"2":"0001-01-01","3":"00:00:01","4":"00010203-0405-0607-0809-0a0b0c0d0e0f","5":true}"""u8.ToArray();
        var (keys, stored) = (new RecordKeys("p/"), StoredIndexes.Read([], new Entry(Encoding.UTF8.GetBytes(definitions), 1, null)));
        Assert.Equal(definitions, Encoding.UTF8.GetString(stored.ToBytes()));
        var entry = Assert.Single(keys.EntryKeys(stored.Indexes, keys.RecordKey("7"), record));
        Assert.Equal(
            "7E696E6465782F702F00" + "00000002" + "0D6100" + "057FFDDC9F" + "0A8000000000000000" + "0B8000000000989680"
            + "0C000102030405060708090A0B0C0D0E0F" + "03" + "37",
            Convert.ToHexString(entry.Key));
        Assert.Equal("55AFCBC11122F05337", Convert.ToHexString(keys.EntryValue(entry.Key, keys.RecordKey("7"), record)));
    }

    [Theory]
    [InlineData("""{"version":2,"nextId":1,"indexes":[]}""")]
    [InlineData("""{"version":1,"nextId":1,"indexes":[null]}""")]
    [InlineData("""{"version":1}""")]
    [InlineData("null")]
    [InlineData("")]
    public void Unknown_definitions_do_not_pass_for_none(string json) =>
        Assert.Throws<WrongValueException>(() => StoredIndexes.Read([], new Entry(Encoding.UTF8.GetBytes(json), 1, null)));

    private static string Encode(string json, FieldKind kind)
    {
        var bytes = new ArrayBufferWriter<byte>();
        OrderedValues.Write(bytes, JsonElement.Parse(json), kind, ignoreCase: true);
        return Convert.ToHexString(bytes.WrittenSpan);
    }

    private static void AssertAscending(IEnumerable<string> encodings)
    {
        var all = encodings.ToList();
        foreach (var (less, greater) in all.Zip(all.Skip(1)))
            Assert.True(string.CompareOrdinal(less, greater) < 0 && !greater.StartsWith(less, StringComparison.Ordinal), $"{less} {greater}");
    }
}
