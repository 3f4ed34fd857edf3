using System.Globalization;
using RaftKv.Engine;
using RaftKv.Hosting;
using RaftKv.Tests.Harness.Io;
using RaftKv.Tests.Jepsenish.Checkers.Ranges;

namespace RaftKv.Tests.Jepsenish.Simulation.Ranges;

/// <summary>The names of the checker's slots: first the keys, then the members of one sorted set.</summary>
internal static class RangeKeys
{
    public const int Keys = 16, Slots = Keys + 6, HighestScore = 12;

    /// <summary>The key of the sorted set, behind all ranges.</summary>
    public const string SortedSet = "~scores";

    /// <summary>The names from this slot on share a tag, so their ranges lie in one partition.</summary>
    private const int FirstTagged = 10;

    public static Selection AllKeys => new(0, Keys);

    public static Selection AllMembers => new(Keys, Slots) { Scores = (1, HighestScore) };

    /// <summary>Every second name directly follows the one before it, so a bound that is wrong by one key shows.</summary>
    public static string NameOf(int slot) => $"{(slot < FirstTagged ? "" : "{t}")}{(char)('a' + (slot / 2))}{(slot % 2 == 0 ? "" : "\0")}";

    public static int SlotOf(string name) => Enumerable.Range(0, Slots).First(slot => NameOf(slot) == name);

    public static KeyRange RangeOf(Selection keys) => KeyRange.Between(NameOf(keys.From), NameOf(keys.End));

    public static string TextOf(Slot content) => content.Value.ToString(CultureInfo.InvariantCulture);

    public static int ValueOf(Entry entry) => int.Parse(entry.Text, CultureInfo.InvariantCulture);

    public static RangeStep ReadOf(int slot, Entry? entry) =>
        new RangeStep.Scan(Selection.Of(slot), entry is { } found ? [(slot, ValueOf(found))] : []);

    public static Selection DrawRange(SeededRandom random, int longest)
    {
        var length = random.Between(1, longest);
        var from = random.Between(0, Keys - length);
        return new(from, from + length);
    }

    /// <summary>Only three keys get a time to live, because each of them doubles the checker's work.</summary>
    public static Slot DrawContent(SeededRandom random, int slot) => new(random.Between(1, 9_999), slot % 5 == 2 && random.Chance(700));

    public static WriteOptions DrawExpiry(SeededRandom random, Slot content) =>
        content.CanExpire ? new() { ExpiresAfter = TimeSpan.FromMilliseconds(random.Between(1, 80)) } : default;
}
