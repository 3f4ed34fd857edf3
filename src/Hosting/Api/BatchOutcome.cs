namespace RaftKv.Hosting;

/// <summary>Result of a batch.</summary>
/// <param name="Succeeded">False if a condition failed. Nothing was changed.</param>
/// <param name="Revision">Revision of all writes if the batch succeeded. Otherwise the revision of the key whose
/// condition failed, 0 if the key does not exist.</param>
/// <param name="FailedCondition">Number of the condition that failed, from 0; -1 if the batch succeeded.</param>
public readonly record struct BatchOutcome(bool Succeeded, ulong Revision, int FailedCondition);
