using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.SortedSets;

namespace RaftKv.Tests.Harness.State;

/// <summary>The commands on sorted sets of <see cref="CommandGenerator"/>.</summary>
public static class SortedSetGenerator
{
    private static readonly double[] Scores = [double.NegativeInfinity, -1, 0, 0.5, 1, 2, double.PositiveInfinity];

    /// <summary>Appends a random command.</summary>
    public static void Encode(PooledBuffer into, Random random, Func<byte[]> key, Func<byte[]> member)
    {
        var range = random.Next(3) switch
        {
            0 => MemberRange.All with { Start = random.Next(-3, 3), Stop = random.Next(-3, 3) },
            1 => MemberRange.ByScore(Score(), Score(), Flip(), Flip()),
            _ => MemberRange.AllByMember.FromMember(member(), Flip()),
        } with
        { Descending = Flip() };
        switch (random.Next(12))
        {
            case 0:
                SortedSetRemoveCommand.Encode(into, key(), member());
                break;
            case 1:
                SortedSetRemoveRangeCommand.Encode(into, key(), range, Flip());
                SortedSetRemoveRangeCommand.AddKey(into, key());
                break;
            case 2:
                SortedSetStoreRangeCommand.Encode(into, key(), key(), range);
                break;
            case 3:
                SortedSetStoreCombinedCommand.Encode(into, key(), (CombineOperation)random.Next(3), (ScoreAggregate)random.Next(3), [Score(), 1]);
                AddSources();
                break;
            case 4:
                SortedSetCombineCommand.Encode(into, (CombineOperation)random.Next(3), countLimit: random.Next(-2, 3));
                AddSources();
                break;
            case 5:
                SortedSetGetCommand.Encode(into, key(), (PlaceOrder)random.Next(3));
                SortedSetGetCommand.AddMember(into, member());
                break;
            case 6:
                SortedSetRangeCommand.Encode(into, key(), range, (uint)random.Next(4), (uint)random.Next(40), Flip());
                break;
            case 7:
                SortedSetRandomCommand.Encode(into, key(), random.Next(-2, 4), random.NextInt64());
                break;
            case 8:
                SortedSetAddCommand.Encode(into, key(), member(), Score(), (SortedSetAddOptions)random.Next(16));
                break;
            default:
                // A long member makes its set a large one.
                SortedSetAddCommand.Encode(into, key(), member(), Score());
                MemberList.Write(into, random.Next(3) == 0 ? new byte[512] : member(), Score());
                break;
        }

        double Score() => Scores[random.Next(Scores.Length)];

        bool Flip() => random.Next(2) == 0;

        void AddSources()
        {
            SortedSetCombineCommand.AddSource(into, key());
            SortedSetCombineCommand.AddSource(into, key());
        }
    }
}
