namespace RaftKv.Engine.State.Streams;

/// <summary>Computes how far a consumer group has read, by the rules of Redis 7.0. A deleted entry can make that unknown.</summary>
/// <param name="Length">Number of entries.</param>
/// <param name="FirstId">Id of the first entry; 0-0 if there is none.</param>
public readonly record struct StreamProgress(StreamHead Head, long Length, StreamId FirstId)
{
    /// <summary>Returns the number of entries that the group has not read; null if it is unknown.</summary>
    public long? LagOf(StreamGroup group) => Head.EntriesAdded == 0 ? 0
        : Head.EntriesAdded - (CanCountOn(group, group.LastId) ? group.EntriesRead : CountUpTo(group.LastId));

    /// <summary>Returns the group after the delivery of its next entry.</summary>
    internal StreamGroup Advance(StreamGroup group, StreamId id) =>
        new(id, CanCountOn(group, id) ? group.EntriesRead + 1 : Head.EntriesAdded == 0 ? group.EntriesRead : CountUpTo(id) ?? StreamGroup.Unknown);

    private bool HasGaps => Length > 0 && Head.MaxDeletedId != default && Head.MaxDeletedId >= FirstId;

    private bool CanCountOn(StreamGroup group, StreamId from) => group.EntriesRead != StreamGroup.Unknown && !(HasGaps && Head.MaxDeletedId >= from);

    /// <summary>Returns the number of entries that were ever added up to an id. It is known at the ends of the stream only.</summary>
    private long? CountUpTo(StreamId id) =>
        id > Head.LastId ? null
        : id == Head.LastId || Length == 0 ? Head.EntriesAdded
        : HasGaps || id > FirstId ? null
        : Head.EntriesAdded - Length + (id == FirstId ? 1 : 0);
}
