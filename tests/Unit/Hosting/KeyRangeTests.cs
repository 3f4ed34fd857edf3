using RaftKv.Engine.State;
using RaftKv.Hosting;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

public sealed class KeyRangeTests
{
    private static readonly byte[][] Keys = [[], [0], [0, 0], [0, 255], [1], [1, 0], [1, 255], [1, 255, 255], [2], [255], [255, 0], [255, 255]];

    [Fact]
    public void A_prefix_contains_the_keys_that_begin_with_it() =>
        Assert.All(Keys, prefix => Assert.Equal(Keys.Where(k => k.AsSpan().StartsWith(prefix)), KeysOf(KeyRange.Prefix(prefix))));

    [Fact]
    public void Any_continuation_leaves_exactly_the_keys_of_the_range_behind_it()
    {
        foreach (var range in Keys.SelectMany(from => Keys.Select(end => KeyRange.Between(from, end))))
        {
            for (var i = 0; i < Keys.Length; i++)
            {
                var options = new ScanOptions { Continuation = Continuations.Encode(Keys[i]) };
                Assert.Equal(KeysOf(range).Intersect(Keys[(i + 1)..]), KeysOf(range.After(options)));
                Assert.Equal(KeysOf(range).Intersect(Keys[..i]), KeysOf(range.After(options with { Reverse = true })));
            }
        }
    }

    [Fact]
    public void The_longest_key_has_a_continuation_within_the_ceiling()
    {
        var key = new byte[CommandLimits.KeyCeiling];
        var rest = KeyRange.All.After(new() { Continuation = Continuations.Encode(key) });
        Assert.Equal((key.Length, false), (rest.From.Length, rest.Contains(key)));
        Assert.Throws<ArgumentException>(() => KeyRange.All.After(new() { Continuation = Continuations.Encode([.. key, 0]) }));
    }

    [Theory]
    [InlineData("!")]
    [InlineData(" ")]
    [InlineData("A")]
    [InlineData("AAAA")]
    [InlineData("AW\u0161h")]
    public void A_malformed_continuation_is_refused(string text) =>
        Assert.Throws<ArgumentException>(() => KeyRange.All.After(new() { Continuation = text }));

    private static IEnumerable<byte[]> KeysOf(KeyRange range) => Keys.Where(key => range.Contains(key));
}
