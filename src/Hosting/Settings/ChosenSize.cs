namespace RaftKv.Hosting.Settings;

/// <summary>The value of an option that the node adapts unless the user has assigned it, even with its default.</summary>
/// <remarks>
/// The configuration binder reads each property that its configuration lacks, and assigns it that value. So an assignment that only writes back
/// what was read is no choice (MemoryDefaultsTests).
/// </remarks>
internal struct ChosenSize(long fallback)
{
    private bool _wasRead;

    /// <summary>The user's value; null if the node chooses.</summary>
    public long? Chosen { get; private set; }

    public long Read()
    {
        _wasRead = true;
        return Chosen ?? fallback;
    }

    public void Assign(long value)
    {
        if (!_wasRead || value != (Chosen ?? fallback))
            Chosen = value;
        _wasRead = false;
    }
}
