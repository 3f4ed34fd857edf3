namespace RaftKv.Redis.Scripts.Interpreter;

/// <summary>One element of a Lua pattern.</summary>
/// <param name="Set">The accepted bytes of <see cref="Kinds.Bytes"/> and <see cref="Kinds.Frontier"/>, indexed by byte.</param>
/// <param name="First">The quantifier, the number of a capture, or the opening byte of <c>%b</c>.</param>
/// <param name="Second">The closing byte of <c>%b</c>.</param>
internal readonly record struct PatternItem(PatternItem.Kinds Kind, bool[]? Set = null, int First = 0, int Second = 0)
{
    internal enum Kinds
    {
        Bytes,
        Mark,
        Repetition,
        Balance,
        Frontier,
        End,
        Malformed,
    }
}
