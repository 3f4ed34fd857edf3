namespace RaftKv.Tests.Jepsenish.Checkers.Ranges;

/// <summary>The content of a key or of a member of a sorted set. Slots are numbered in the order of their names.</summary>
/// <param name="Value">The value or score, above 0. It is 0 if the slot does not exist.</param>
/// <param name="CanExpire">True if the value may vanish between any two transactions.</param>
internal readonly record struct Slot(int Value, bool CanExpire = false)
{
    public override string ToString() => CanExpire ? $"{Value} (expires)" : $"{Value}";
}
