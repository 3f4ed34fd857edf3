namespace RaftKv.Tests.Unit.Server.Interpreter.Generated;

/// <summary>The variables that a generated statement can see, and the work that it may still cause.</summary>
internal sealed class ProgramScope(Random random)
{
    private const int MaxCost = 1500;

    private readonly List<Variable> _variables = [];
    private int _names;

    /// <summary>The values that a variable can have. Operations fit the kinds of their operands, so a program seldom ends early.</summary>
    public enum Kinds
    {
        Any,
        Number,
        Text,

        /// <summary>A table without a metatable.</summary>
        Table,

        /// <summary>Never assigned again, and visible only behind its body. A program therefore cannot recurse by accident.</summary>
        Function,

        /// <summary>A table with all metamethods. Never assigned again.</summary>
        Object,
    }

    /// <summary>The function whose body is being written.</summary>
    public Body Current { get; set; } = new(HasVarargs: true, IsMain: true);

    public Variable Create(Kinds kind, int cost = 0) => new($"{char.ToLowerInvariant(kind.ToString()[0])}{++_names}", kind, cost);

    public void Declare(params IEnumerable<Variable> variables) => _variables.AddRange(variables);

    /// <summary>Returns a visible variable, most often a recent one. Returns null if there is none, or if its use would cost too much.</summary>
    public Variable? Find(params Kinds[] kinds)
    {
        var found = _variables.FindAll(v => kinds.Contains(v.Kind) && (v.Cost == 0 || Current.Cost + v.Cost * Current.Rounds <= MaxCost));
        if (found.Count == 0)
            return null;
        var variable = found[^(1 + random.Next(random.Next(2) == 0 ? found.Count : Math.Min(2, found.Count)))];
        Current.Cost += variable.Cost * Current.Rounds;
        return variable;
    }

    /// <summary>Returns the text of a block. The variables that it declares end with it.</summary>
    public string InBlock(Func<string> write)
    {
        var count = _variables.Count;
        var text = write();
        _variables.RemoveRange(count, _variables.Count - count);
        return text;
    }

    /// <param name="Cost">The statements that one call of the function, or of a metamethod of the object, can run.</param>
    public sealed record Variable(string Name, Kinds Kind, int Cost);

    public sealed record Body(bool HasVarargs, bool IsMain = false)
    {
        public int Cost { get; set; } = 1;

        /// <summary>How often the current statement can run in one call.</summary>
        public int Rounds { get; set; } = 1;
    }
}
