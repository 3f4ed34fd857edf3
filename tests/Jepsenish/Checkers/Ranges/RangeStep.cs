namespace RaftKv.Tests.Jepsenish.Checkers.Ranges;

/// <summary>A write of a transaction, or a read with its result.</summary>
internal abstract record RangeStep
{
    /// <summary>Changes the state by a write. Returns false if a read would have another result in the state.</summary>
    public abstract bool TryApply(Slot[] state);

    /// <summary>A scan that ends after <paramref name="Limit"/> items. The value of an item is null if the scan has returned only keys.</summary>
    public sealed record Scan(Selection Range, IReadOnlyList<(int Slot, int? Value)> Items, bool IsReverse = false, int Limit = int.MaxValue)
        : RangeStep
    {
        public override bool TryApply(Slot[] state)
        {
            var slots = Range.In(state);
            if (IsReverse)
                slots.Reverse();
            return Items.Count == Math.Min(slots.Count, Limit) && slots.Take(Limit).SequenceEqual(Items.Select(item => item.Slot))
                && Items.All(item => item.Value is null || item.Value == state[item.Slot].Value);
        }

        public override string ToString() => $"scan {Range}{(IsReverse ? " reverse" : "")}{(Limit < int.MaxValue ? $" limit {Limit}" : "")} -> "
            + $"[{string.Join(' ', Items.Select(item => $"{item.Slot}={item.Value}"))}]";
    }

    public sealed record Count(Selection Range, long Result) : RangeStep
    {
        public override bool TryApply(Slot[] state) => Range.In(state).Count == Result;

        public override string ToString() => $"count {Range} -> {Result}";
    }

    public sealed record Put(int Slot, Slot Content) : RangeStep
    {
        public override bool TryApply(Slot[] state)
        {
            state[Slot] = Content;
            return true;
        }

        public override string ToString() => $"put {Slot}={Content}";
    }

    public sealed record Delete(Selection Range) : RangeStep
    {
        public override bool TryApply(Slot[] state)
        {
            Range.In(state).ForEach(slot => state[slot] = default);
            return true;
        }

        public override string ToString() => $"delete {Range}";
    }
}
