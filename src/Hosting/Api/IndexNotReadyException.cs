using RaftKv.Engine;

namespace RaftKv.Hosting;

/// <summary>The index does not exist, its build has not ended, or it would miss records. The message names the remedy.</summary>
public sealed class IndexNotReadyException : RaftKvException
{
    internal IndexNotReadyException(string prefix, string index, string state)
        : base(PrintableText.Of($"The index {index} of the records '{prefix}' {state}.")) => (Index, State) = (index, state);

    /// <summary>Name of the index.</summary>
    public string Index { get; }

    /// <summary>The part of the message behind the names.</summary>
    internal string State { get; }

    /// <summary>True if the index becomes ready without a change of the application or its records.</summary>
    internal bool IsTemporary { get; init; }
}
