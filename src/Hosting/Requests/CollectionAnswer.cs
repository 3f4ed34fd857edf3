namespace RaftKv.Hosting.Requests;

/// <summary>A copy of the result of a query of a collection: <see cref="Engine.State.Encoding.CollectionResult"/>.</summary>
/// <param name="Revision">Revision of the key; 0 if it is absent.</param>
/// <param name="ExpiresAt">Time at which the key expires; null for never.</param>
/// <param name="Count">Number of elements in the whole collection.</param>
/// <param name="HasMore">True if a page ends before the last element.</param>
/// <param name="Items">The answers, in the format of the query.</param>
internal sealed record CollectionAnswer(ulong Revision, DateTimeOffset? ExpiresAt, long Count, bool HasMore, byte[] Items);
