namespace RaftKv.Hosting;

/// <summary>Result of a compare-and-set.</summary>
/// <param name="Succeeded">False if the key was not as expected. Nothing was changed.</param>
/// <param name="Revision">The new revision if the write succeeded. Otherwise the current revision, 0 if the key does not exist.</param>
/// <param name="Current">Current value if the write did not succeed. Empty if the key does not exist.</param>
public readonly record struct CompareAndSetResult(bool Succeeded, ulong Revision, ReadOnlyMemory<byte> Current);
