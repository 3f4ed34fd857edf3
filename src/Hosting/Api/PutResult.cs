namespace RaftKv.Hosting;

/// <summary>Result of a put.</summary>
/// <param name="Written">False if the condition of the put failed. Nothing was changed.</param>
/// <param name="Revision">Revision of the write, if the value was written.</param>
public readonly record struct PutResult(bool Written, ulong Revision);
