using RaftKv.Engine.Wal.Index;

namespace RaftKv.Engine.Wal.Recovery;

/// <summary>Converts the result of a replay to a <see cref="WalRecovery"/>.</summary>
internal static class WalRecoveryReport
{
    /// <summary>Returns the recovered groups.</summary>
    public static WalRecovery Describe(WalReplay replay) => new()
    {
        Groups = replay.Index.Groups.ToDictionary(group => group.Group, Describe),
        TornBytes = replay.TornBytes,
        LeftOutDamage = replay.LeftOutDamage,
        RepairedDamage = replay.RepairedDamage,
    };

    /// <summary>Returns one recovered group.</summary>
    public static WalRecoveredGroup Describe(WalGroupLog group)
    {
        var terms = new List<WalTermRun>();
        var special = new List<ulong>();
        for (var index = group.Start + 1; index <= group.Last; index++)
        {
            var entry = group.Entries[index];
            if (terms.Count == 0 || terms[^1].Term != entry.Term)
                terms.Add(new WalTermRun(index, entry.Term));
            if (entry.Kind != 0)
                special.Add(index);
        }

        return new WalRecoveredGroup
        {
            Group = group.Group,
            Term = group.Term,
            Vote = group.Vote,
            Replica = group.Replica,
            StartIndex = group.Start,
            StartTerm = group.StartTerm,
            IsStartTermLost = group.IsStartTermLost,
            LastIndex = group.Last,
            Terms = terms,
            SpecialIndexes = special,
        };
    }
}
