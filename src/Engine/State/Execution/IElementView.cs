namespace RaftKv.Engine.State.Execution;

/// <summary>Elements that are computed from a value of another kind, in the byte order of their names.</summary>
internal interface IElementView : IDisposable
{
    long Count { get; }

    /// <summary>Bytes that the stored value counts against a quota.</summary>
    long Bytes { get; }

    /// <summary>Returns the value of an element; null if it is absent.</summary>
    byte[]? Find(ReadOnlySpan<byte> name);

    long CountBelow(ReadOnlySpan<byte> name);

    /// <summary>Returns null if there is no such element, or a ceiling is exceeded.</summary>
    byte[]? GetNameAt(long position);
}
