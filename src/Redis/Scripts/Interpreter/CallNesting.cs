namespace RaftKv.Redis.Scripts.Interpreter;

/// <summary>Counts the unfinished calls from C# into Lua. Calls from Lua to Lua are not among them.</summary>
/// <param name="LibraryCalls">The calls by functions such as <c>pcall</c>, and that of the script itself.</param>
/// <param name="ChainLength">The calls of metamethods inside the innermost library call.</param>
internal readonly record struct CallNesting(int LibraryCalls, int MetamethodCalls, int ChainLength)
{
    public int Depth => LibraryCalls + MetamethodCalls;

    public CallNesting Enter(bool isMetamethod) =>
        isMetamethod ? new(LibraryCalls, MetamethodCalls + 1, ChainLength + 1) : new(LibraryCalls + 1, MetamethodCalls, 0);
}
