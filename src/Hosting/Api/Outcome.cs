namespace RaftKv.Hosting;

/// <summary>Final outcome of a write that ended with <see cref="OutcomeUnknownException"/>.</summary>
/// <param name="Kind">Whether the write was applied.</param>
/// <param name="Revision">Revision of the write if it was applied.</param>
/// <param name="TookEffect">True if the write changed something. False for an applied write whose condition failed.</param>
public readonly record struct Outcome(OutcomeKind Kind, ulong Revision, bool TookEffect);
