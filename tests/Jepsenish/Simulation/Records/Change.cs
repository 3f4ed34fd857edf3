namespace RaftKv.Tests.Jepsenish.Simulation.Records;

/// <summary>A write in the model. It takes effect on each of its keys at some time between its beginning and its end.</summary>
/// <param name="name">Names the change in a finding.</param>
/// <param name="apply">Returns the rows that a key can have afterwards; none if the change cannot follow this row.</param>
internal sealed class Change(string name, Func<string, Row, IEnumerable<Row>> apply)
{
    public IReadOnlyCollection<string> Keys { get; init; } = [];

    /// <summary>True if the change also concerns all other keys.</summary>
    public bool IsOfAllKeys { get; init; }

    /// <summary>True for a procedure that can take effect several times, because it is repeated after a failure.</summary>
    public bool Repeats { get; init; }

    public IEnumerable<Row> Apply(string key, Row row) => apply(key, row);

    public override string ToString() => name;
}
