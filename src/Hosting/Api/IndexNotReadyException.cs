using RaftKv.Engine;

namespace RaftKv.Hosting;

/// <summary>The index does not exist, or its build has not ended. <c>AddIndexAsync</c> makes it ready.</summary>
public sealed class IndexNotReadyException : RaftKvException
{
    internal IndexNotReadyException(string prefix, string index, string state)
        : base(PrintableText.Of($"The index {index} of the records '{prefix}' {state}.")) => Index = index;

    /// <summary>Name of the index.</summary>
    public string Index { get; }
}
