using RaftKv.Engine.State.Encoding;

namespace RaftKv.Hosting.Collections;

/// <summary>Executes the calls of a <see cref="TenantCollection"/>, alone or in a transaction. The handle has checked the arguments.</summary>
internal interface ICollectionAccess
{
    /// <summary>Key of the collection.</summary>
    byte[] Key { get; }

    ValueTask<long> CountAsync(ReadOptions options, CancellationToken cancellationToken);

    ValueTask ClearAsync(RequestOptions options, CancellationToken cancellationToken);

    ValueTask ExpireAsync(Expiry expiry, RequestOptions options, CancellationToken cancellationToken);
}
