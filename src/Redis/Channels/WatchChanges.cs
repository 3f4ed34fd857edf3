using RaftKv.Hosting.Watches;

namespace RaftKv.Redis.Channels;

/// <summary>Reads a tenant's changes after a position; from now on if it is null.</summary>
internal delegate IAsyncEnumerable<ChangeBatch> WatchChanges(string? from, CancellationToken stopped);
