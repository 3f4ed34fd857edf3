using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.SortedSets;

namespace RaftKv.Tests.Unit.State;

/// <summary>The samples of <see cref="CommandSample.All"/> for sorted sets.</summary>
internal static class SortedSetSamples
{
    private static readonly byte[] LongMember = new byte[10_000];

    public static CommandSample Add => On(into => SortedSetAddCommand.Encode(into, "scores"u8, LongMember, 2));

    public static CommandSample Remove => On(into => SortedSetRemoveCommand.Encode(into, "scores"u8, LongMember));

    public static CommandSample RemoveRange => On(into =>
    {
        SortedSetRemoveRangeCommand.Encode(into, "absent"u8, MemberRange.ByScore(1, 1), returnsMembers: true);
        SortedSetRemoveRangeCommand.AddKey(into, "scores"u8);
    });

    public static CommandSample StoreRange => On(into => SortedSetStoreRangeCommand.Encode(into, "scores"u8, "text"u8, MemberRange.All));

    public static CommandSample StoreCombined => Combining(into => SortedSetStoreCombinedCommand.Encode(into, "text"u8, CombineOperation.Union));

    public static CommandSample Get => On(into => SortedSetGetCommand.Encode(into, "scores"u8));

    public static CommandSample Range => On(into => SortedSetRangeCommand.Encode(into, "scores"u8, MemberRange.All));

    public static CommandSample Random => On(into => SortedSetRandomCommand.Encode(into, "scores"u8, -2, 1));

    public static CommandSample Combine => Combining(into => SortedSetCombineCommand.Encode(into, CombineOperation.Difference));

    public static CommandSample Require => On(Requiring([.. "scores"u8], [(LongMember, 1)]));

    /// <summary>Encodes the check that a set begins with these members.</summary>
    public static Action<PooledBuffer> Requiring(byte[] key, List<(byte[] Member, double Score)> members) => into =>
    {
        using PooledBuffer query = new(), items = new();
        SortedSetRangeCommand.Encode(query, key, MemberRange.All, maxBytes: SortedSetRequireCommand.MaxPageBytes);
        items.Write(new byte[3 * sizeof(long)]);
        members.ForEach(member => MemberList.Write(items, member.Member, member.Score));
        SortedSetRequireCommand.Encode(into, query.Span, items.Span, new MemberPageUse((uint)members.Count, HasEnd: false, HasPlaces: false));
    };

    private static CommandSample Combining(Action<PooledBuffer> encode) => On(into =>
    {
        encode(into);
        SortedSetCombineCommand.AddSource(into, "scores"u8);
        SortedSetCombineCommand.AddSource(into, "absent"u8);
    });

    private static CommandSample On(Action<PooledBuffer> encode) => new(encode)
    {
        Before = static group => group.Apply(into =>
        {
            SortedSetAddCommand.Encode(into, "scores"u8, LongMember, 1);
            MemberList.Write(into, "short"u8, 3);
        }),
    };
}
