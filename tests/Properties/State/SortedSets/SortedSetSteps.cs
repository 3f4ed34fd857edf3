using System.Text;
using RaftKv.Engine;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.SortedSets;
using RaftKv.Engine.State.Encoding;
using RaftKv.Tests.Harness.Io;
using Member = (string Name, double Score);

namespace RaftKv.Tests.Properties.State.SortedSets;

/// <summary>A command, and the same command for a model: the members of each key, in no order. Steps never change an array.</summary>
/// <param name="Run">Changes the model and returns the expected result: a status without a body, or the text of an Ok body.</param>
/// <param name="Describe">Returns the text of an Ok body.</param>
internal sealed record SortedSetStep(
    Action<PooledBuffer> Encode, Func<Dictionary<string, Member[]>, object> Run, Func<CommandResult, string> Describe);

/// <summary>Draws commands whose sets lie on both sides of 32 members, and have many equal scores.</summary>
internal sealed class SortedSetSteps(SeededRandom random)
{
    public static readonly string[] Keys = ["a", "b", "c"];

    public SortedSetStep Next() => random.Below(12) switch
    {
        < 4 => Add(Key()),
        4 => Remove(Key()),
        5 or 6 => RemoveRange(Key(), Key()),
        7 => StoreRange(Key(), Key()),
        8 => Combine(Key()),
        _ => NextRead(),
    };

    public SortedSetStep NextRead() => random.Below(4) switch
    {
        0 => Get(Key()),
        1 => Combine(null),
        _ => List(Key(), NextRange(), random.Between(0, 60)),
    };

    public static SortedSetStep All(string key) => List(key, new Selection(false, 0, 99, false, 0, -1), int.MaxValue);

    private SortedSetStep Add(string key)
    {
        var options = random.Chance(600) ? default : (SortedSetAddOptions)random.Below(16);
        var isIncrement = options.HasFlag(SortedSetAddOptions.Increment);
        var members = Names().Take(isIncrement ? 1 : int.MaxValue).Select(name => (Name: name, Score: (double)random.Below(10))).ToList();
        return new(into =>
        {
            SortedSetAddCommand.Encode(into, Bytes(key), Bytes(members[0].Name), members[0].Score, options);
            members.Skip(1).ToList().ForEach(m => MemberList.Write(into, Bytes(m.Name), m.Score));
        }, model =>
        {
            var (scores, added, changed) = (model[key].ToDictionary(), 0, 0);
            foreach (var (name, given) in members)
            {
                var exists = scores.TryGetValue(name, out var old);
                var score = isIncrement ? old + given : given;
                var forbidding = !exists ? SortedSetAddOptions.NeverAdd
                    : (score >= old ? SortedSetAddOptions.NeverRaise : default) | (score <= old ? SortedSetAddOptions.NeverLower : default);
                if ((options & forbidding) == 0)
                    (scores[name], added, changed) = (score, added + (exists ? 0 : 1), changed + (exists && score != old ? 1 : 0));
                else if (isIncrement)
                    return ResultStatus.ConditionFailed;
            }

            model[key] = [.. scores.Select(s => (s.Key, s.Value))];
            return (added, changed);
        }, static result => $"{(result.Number, SortedSetAddCommand.ReadResult(result).Changed)}");
    }

    private SortedSetStep Remove(string key)
    {
        var names = Names();
        return new(into =>
        {
            SortedSetRemoveCommand.Encode(into, Bytes(key), Bytes(names[0]));
            names.ForEach(name => SortedSetRemoveCommand.AddMember(into, Bytes(name)));
        }, model => model[key].Length - (model[key] = [.. model[key].Where(m => !names.Contains(m.Name))]).Length, Number);
    }

    private SortedSetStep RemoveRange(string first, string second)
    {
        var (range, returnsMembers) = (NextRange(), random.Chance(500));
        return new(into =>
        {
            SortedSetRemoveRangeCommand.Encode(into, Bytes(first), range.ToRange(), returnsMembers);
            SortedSetRemoveRangeCommand.AddKey(into, Bytes(second));
        }, model =>
        {
            var key = model[first].Length > 0 ? first : second;
            if (model[key].Length == 0)
                return ResultStatus.NotFound;
            var removed = range.Select(model[key]);
            model[key] = [.. model[key].Except(removed)];
            return $"{removed.Length} {Show(returnsMembers ? removed : [])} {key}";
        }, static result => $"{result.Number} {Show(SortedSetRemoveRangeCommand.ReadMembers(result, out var key))} {Encoding.ASCII.GetString(key)}");
    }

    private SortedSetStep StoreRange(string from, string to)
    {
        var range = NextRange();
        return new(into => SortedSetStoreRangeCommand.Encode(into, Bytes(from), Bytes(to), range.ToRange()),
            model => (model[to] = range.Select(model[from])).Length, Number);
    }

    private SortedSetStep Combine(string? target)
    {
        var (operation, aggregate) = ((CombineOperation)random.Below(3), (ScoreAggregate)random.Below(3));
        var sources = Enumerable.Range(0, random.Between(1, 3)).Select(_ => Key()).ToList();
        return new(into =>
        {
            if (target is null)
                SortedSetCombineCommand.Encode(into, operation, aggregate);
            else
                SortedSetStoreCombinedCommand.Encode(into, Bytes(target), operation, aggregate);
            sources.ForEach(key => SortedSetCombineCommand.AddSource(into, Bytes(key)));
        }, model =>
        {
            Member[] members = [.. sources.SelectMany(key => model[key]).GroupBy(m => m.Name, m => m.Score)
                .Where(g => operation == CombineOperation.Union || g.Count() == (operation == CombineOperation.Difference ? 1 : sources.Count))
                .Where(g => operation != CombineOperation.Difference || model[sources[0]].Any(m => m.Name == g.Key))
                .Select(g => (g.Key, aggregate == ScoreAggregate.Sum ? g.Sum() : aggregate == ScoreAggregate.Min ? g.Min() : g.Max()))];
            return target is null ? Show(InOrder(members, descending: false)) : (model[target] = members).Length;
        }, result => target is null ? Show(SortedSetCombineCommand.ReadMembers(result)) : Number(result));
    }

    private SortedSetStep Get(string key)
    {
        var (name, descending) = (Name(), random.Chance(500));
        return new(into =>
        {
            SortedSetGetCommand.Encode(into, Bytes(key), descending ? PlaceOrder.Descending : PlaceOrder.Ascending);
            SortedSetGetCommand.AddMember(into, Bytes(name));
        }, model => $"{PlaceOf(name, model[key], descending)}", static result =>
        {
            var items = new ByteReader(new CollectionResult(result).Items);
            return $"{SortedSetGetCommand.ReadPlace(ref items)}";
        });
    }

    private static SortedSetStep List(string key, Selection range, int maxCount) => new(
        into => SortedSetRangeCommand.Encode(into, Bytes(key), range.ToRange(), (uint)maxCount),
        model =>
        {
            var members = range.Select(model[key]);
            var first = members.Length > 0 && maxCount > 0 && !range.IsByMember ? PlaceOf(members[0].Name, model[key], range.Descending) : null;
            return $"{(model[key].Length, members.Length, members.Length > maxCount, first?.Index ?? 0, first?.Rank ?? 0)} "
                + Show(members.Take(maxCount));
        },
        static result =>
        {
            var set = new CollectionResult(result);
            var page = new MemberPage(set);
            return $"{(set.Count, page.Matches, set.HasMore, page.FirstIndex, page.FirstRank)} {Show(page.Members)}";
        });

    private static MemberPlace? PlaceOf(string name, Member[] members, bool descending)
    {
        var ordered = InOrder(members, descending);
        var index = Array.FindIndex(ordered, m => m.Name == name);
        return index < 0 ? null : new(ordered[index].Score, index, Array.FindIndex(ordered, m => m.Score == ordered[index].Score) + 1);
    }

    private static Member[] InOrder(IEnumerable<Member> members, bool descending, bool isByMember = false)
    {
        var ordered = members.OrderBy(m => isByMember ? 0 : m.Score).ThenBy(m => m.Name, StringComparer.Ordinal);
        return [.. descending ? ordered.Reverse() : ordered];
    }

    private Selection NextRange() => new(random.Chance(300), random.Below(4), random.Between(2, 12), random.Chance(500),
        random.Chance(500) ? 0 : random.Below(20), random.Chance(500) ? -1 : random.Below(30));

    private string Key() => Keys[random.Below(Keys.Length)];

    private string Name() => $"{random.Below(100)}";

    private List<string> Names() => [.. Enumerable.Range(0, new[] { 1, 2, 10, 40, 120 }[random.Below(5)]).Select(_ => Name())];

    private static string Show(IEnumerable<Member> members) => string.Join(' ', members);

    private static string Show(MemberList list)
    {
        var members = new List<Member>();
        while (list.MoveNext())
            members.Add((Encoding.ASCII.GetString(list.Member), list.Score));
        return Show(members);
    }

    private static string Number(CommandResult result) => $"{result.Number}";

    private static byte[] Bytes(string text) => Encoding.ASCII.GetBytes(text);

    /// <summary>The lower bound is included. An upper bound above 9 is none.</summary>
    private sealed record Selection(bool IsByMember, int Min, int Max, bool Descending, int Offset, int Count)
    {
        public MemberRange ToRange() => (IsByMember
            ? MemberRange.AllByMember.FromMember(Bytes($"{Min}"), isExcluded: false).ToMember(Bytes(MaxName), isExcluded: true)
            : MemberRange.ByScore(Min, MaxScore, excludesMax: true)).Limit(Offset, Count) with
        { Descending = Descending };

        public Member[] Select(Member[] members) => [.. InOrder(members.Where(IsBetween), Descending, IsByMember)
            .Skip(Offset).Take(Count < 0 ? int.MaxValue : Count)];

        private bool IsBetween(Member member) => IsByMember
            ? string.CompareOrdinal(member.Name, $"{Min}") >= 0 && string.CompareOrdinal(member.Name, MaxName) < 0
            : member.Score >= Min && member.Score < MaxScore;

        private string MaxName => Max > 9 ? "z" : $"{Max}";

        private double MaxScore => Max > 9 ? double.PositiveInfinity : Max;
    }
}
