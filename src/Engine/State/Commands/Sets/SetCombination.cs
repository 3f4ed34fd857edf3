using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Execution;
using RaftKv.Engine.Store;

namespace RaftKv.Engine.State.Commands.Sets;

/// <summary>
/// Combines sets. An absent key is an empty set. An intersection reads the smallest set and looks its members up in the others. A difference
/// reads the first set, and of each other set no more members than are left. A union reads all.
/// Encoded: operator (1), at least one key (length, bytes each) to the end.
/// </summary>
internal readonly ref struct SetCombination
{
    /// <summary>Members of the smallest set that an intersection checks before it compares its size with the limit.</summary>
    private const uint PageCount = 1024;

    private static readonly Comparer<byte[]> ByteOrder = Comparer<byte[]>.Create(static (a, b) => a.AsSpan().SequenceCompareTo(b));

    public SetOperator Operator { get; private init; }

    public ByteReader Keys { get; private init; }

    public static bool TryRead(ReadOnlySpan<byte> bytes, out SetCombination combination)
    {
        var reader = new ByteReader(bytes);
        var isKnown = reader.TryReadByte(out var number) && number <= (byte)SetOperator.Difference;
        combination = new SetCombination { Operator = (SetOperator)number, Keys = reader };
        return isKnown && reader.TryCountBytes(out var count) && count > 0;
    }

    /// <summary>Returns the combination without its first key, and that key.</summary>
    public SetCombination SplitFirstKey(out ReadOnlySpan<byte> first)
    {
        var keys = Keys;
        keys.TryReadBytes(out first);
        return this with { Keys = keys };
    }

    public long EstimateCost(StoredRecords records)
    {
        var (sum, first, smallest) = (0L, 0L, long.MaxValue);
        var keys = new KeyWalk(Keys);
        while (keys.MoveNext())
        {
            var key = keys.Key;
            var cost = SetCost.OfMembers(records, key);
            (first, smallest) = (keys.Count == 1 ? cost : first, Math.Min(smallest, cost));
            sum += Operator switch
            {
                SetOperator.Union => cost,
                SetOperator.Difference => Math.Min(cost, first) + records.GetLength(key),
                _ => records.GetLength(key),
            };
        }

        return Math.Min(sum + keys.Cost + (Operator == SetOperator.Intersection ? keys.Count * smallest : 0), CommandLimits.ReadCeiling);
    }

    /// <summary>Returns the members; null if the command ends here, and its result is written.</summary>
    /// <param name="limit">An intersection may end when it has so many members.</param>
    /// <param name="isStored">True if the command goes on to write the members.</param>
    public SortedSet<byte[]>? Compute(CommandContext context, long limit = long.MaxValue, bool isStored = false)
    {
        // Every key is checked for its kind, also if the result is known to be empty.
        var (least, total) = (long.MaxValue, 0L);
        var size = new CombinationSize(writesPerMember: 1);
        SplitFirstKey(out var smallest);
        for (var keys = Keys; keys.TryReadBytes(out var key);)
        {
            if (!context.Collection.TryOpen(key, ValueKind.Set))
                return null;
            var count = context.Collection.Count;
            size.AddSource(count);
            total += Math.Clamp(count, 0, CommandLimits.AccessCeiling);
            smallest = count < least ? key : smallest;
            least = Math.Min(least, count);
        }

        var accesses = Operator switch { SetOperator.Union => size.OfUnion, SetOperator.Intersection => size.OfIntersection, _ => size.OfDifference };
        if (isStored && CombinationSize.Refuses(context, accesses))
            return null;
        var members = new SortedSet<byte[]>(ByteOrder);
        if (Operator switch { SetOperator.Union => total, SetOperator.Intersection => Math.Min(least, limit), _ => 0 } >= CommandLimits.AccessCeiling)
            context.Meter.Exceed(CeilingKind.Accesses);
        else if (!(Operator == SetOperator.Intersection ? TryIntersect(context, smallest, limit, members) : TryAccumulate(context, members)))
            return null;
        if (!context.Meter.IsExceeded)
            return members;
        context.Reply.Write(ResultStatus.LimitExceeded);
        return null;
    }

    /// <summary>Appends members as an <see cref="ElementList"/>.</summary>
    public static void Write(PooledBuffer into, IEnumerable<byte[]> members)
    {
        foreach (var member in members)
            ElementList.Write(into, member, []);
    }

    private bool TryIntersect(CommandContext context, ReadOnlySpan<byte> smallest, long limit, SortedSet<byte[]> members)
    {
        var set = context.Collection;
        byte[]? last = null;
        for (var hasMore = true; hasMore && members.Count < limit;)
        {
            if (!set.TryOpen(smallest, ValueKind.Set))
                return false;
            var page = Read(context, ElementPage.All with { From = last, Exclusive = last is not null, MaxCount = PageCount }, out hasMore);
            last = hasMore ? page[^1] : null;
            for (var keys = Keys; page.Count > 0 && keys.TryReadBytes(out var key);)
            {
                if (!set.TryOpen(key, ValueKind.Set))
                    return false;
                if (!key.SequenceEqual(smallest))
                    page.RemoveAll(member => !Contains(context, member));
            }

            members.UnionWith(page);
        }

        return true;
    }

    /// <summary>Computes a union or a difference.</summary>
    private bool TryAccumulate(CommandContext context, SortedSet<byte[]> members)
    {
        var (set, isFirst) = (context.Collection, true);
        for (var keys = Keys; keys.TryReadBytes(out var key); isFirst = false)
        {
            if (!set.TryOpen(key, ValueKind.Set))
                return false;
            if (isFirst && set.Count >= CommandLimits.AccessCeiling)
                context.Meter.Exceed(CeilingKind.Accesses);
            else if (isFirst || Operator == SetOperator.Union)
                members.UnionWith(Read(context, ElementPage.All, out _));
            else if (set.Count < members.Count)
                members.ExceptWith(Read(context, ElementPage.All, out _));
            else
                members.RemoveWhere(member => Contains(context, member));
        }

        return true;
    }

    /// <summary>Returns members of the open set.</summary>
    private static List<byte[]> Read(CommandContext context, scoped in ElementPage page, out bool hasMore)
    {
        var (listed, members) = (context.Scratch, new List<byte[]>());
        listed.Clear();
        hasMore = context.Collection.WritePage(page with { NamesOnly = true }, listed);
        // The reader counts the members of a large set only.
        for (var list = new ElementList(listed.Span); list.MoveNext() && (context.Collection.Head is not null || context.Meter.CountAccess());)
            members.Add(list.Name.ToArray());
        return members;
    }

    private static bool Contains(CommandContext context, byte[] member) =>
        context.Meter.CountAccess() && context.Meter.CountRead(member.Length) && context.Collection.GetLength(member) >= 0;
}
