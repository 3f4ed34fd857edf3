using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting.Collections;

/// <summary>Executes the encoded commands of a list, a sorted set or a stream, alone or in a transaction. It may keep them.</summary>
internal interface ICommandAccess : ICollectionAccess
{
    /// <summary>Returns an access for the pages of a scan, which stays with one tenant. A transaction does so by itself.</summary>
    ICommandAccess Pin() => this;

    /// <summary>Reads places or all elements. <paramref name="isLaterPage"/> is true for each page of a scan but the first.</summary>
    ValueTask<CollectionAnswer> QueryAsync(byte[] query, ReadOptions options, CancellationToken cancellationToken, bool isLaterPage = false);

    /// <summary>Executes a write whose result the caller does not need.</summary>
    ValueTask WriteAsync(byte[] command, RequestOptions options, CancellationToken cancellationToken);

    /// <summary>Executes a write. Returns its encoded result, which is Ok or NotFound.</summary>
    ValueTask<byte[]> CallAsync(byte[] command, RequestOptions options, CancellationToken cancellationToken);
}
