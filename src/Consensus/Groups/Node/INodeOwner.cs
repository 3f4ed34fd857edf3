namespace RaftKv.Consensus.Groups.Node;

/// <summary>Receives the events of a <see cref="NodeRuntime"/>. The node's own threads call it, so no method may block.</summary>
internal interface INodeOwner
{
    /// <summary>Called when the meta group has applied an entry, so the catalogue may have changed.</summary>
    void OnCatalogueChanged()
    {
    }

    /// <summary>Called when the result of <see cref="NodeReadiness.Sample"/> may have changed.</summary>
    void OnHealthChanged()
    {
    }

    /// <summary>Called when a read has failed because a part of a group's store is damaged. If it returns false, the node stops.</summary>
    bool TryHandleDamage(uint group, string damage) => false;

    /// <inheritdoc cref="Transport.ITransportHandler.OnJoinAsync"/>
    Task<byte[]> AnswerJoinAsync(ReadOnlyMemory<byte> request, IReadOnlyList<string>? names, CancellationToken cancellationToken) =>
        Task.FromResult<byte[]>([]);
}
