namespace RaftKv.Tests.Jepsenish.Checkers.Ranges;

/// <summary>The existing slots from <paramref name="From"/> up to, but without, <paramref name="End"/>.</summary>
internal readonly record struct Selection(int From, int End)
{
    /// <summary>If set, the slots are members of a sorted set. They are selected and ordered by their values, with both bounds included.</summary>
    public (int Min, int Max)? Scores { get; init; }

    public static Selection Of(int slot) => new(slot, slot + 1);

    /// <summary>Returns the selected slots of a state, in ascending order.</summary>
    public List<int> In(Slot[] state)
    {
        var (min, max) = Scores ?? (1, int.MaxValue);
        var slots = new List<int>();
        for (var slot = From; slot < End; slot++)
        {
            if (state[slot].Value >= min && state[slot].Value <= max)
                slots.Add(slot);
        }

        return Scores is null ? slots : [.. slots.OrderBy(slot => state[slot].Value)];
    }

    public override string ToString() => Scores is var (min, max) ? $"scores {min} to {max}" : $"{From}..{End}";
}
