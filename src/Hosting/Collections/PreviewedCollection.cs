using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Elements;
using RaftKv.Engine.State.Commands.Previews;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Transactions;

namespace RaftKv.Hosting.Collections;

/// <summary>
/// A list, a stream or a sorted set in a transaction. A call with an answer sends the earlier writes along (<see cref="PreviewCommand"/>), so
/// the client needs no model of places, ranks and ids.
/// </summary>
/// <remarks>
/// Invariant: the commit requires the revision of each stored collection that a preview began with, unless it checks the answer itself. So it
/// repeats what the previews have shown (<c>CollectionTransactionTests</c>).
/// </remarks>
internal class PreviewedCollection(TenantTransaction transaction, byte[] key, ValueKind kind)
    : BufferedCollection(transaction, key, kind), ICommandAccess
{
    public override async ValueTask<long> CountAsync(ReadOptions options, CancellationToken cancellationToken) =>
        (await QueryAsync(CollectionCommands.Count(Kind, Key), options, cancellationToken).ConfigureAwait(false)).Count;

    // A stream without entries still has an element.
    public override async ValueTask<bool> ExistsAsync() =>
        (await ReadAsync(CollectionCommands.Encode(into => ElementGetCommand.Encode(into, Kind, Key)), CancellationToken.None)
            .ConfigureAwait(false)).Count > 0;

    public async ValueTask<CollectionAnswer> QueryAsync(
        byte[] query, ReadOptions options, CancellationToken cancellationToken, bool isLaterPage = false)
    {
        using var call = Transaction.BeginCall(Key, default, cancellationToken);
        // As for a hash, the delegate sees no revision and no expiry.
        return await ReadAsync(query, cancellationToken, isLaterPage).ConfigureAwait(false) with { Revision = 0, ExpiresAt = null };
    }

    public ValueTask WriteAsync(byte[] command, RequestOptions options, CancellationToken cancellationToken) =>
        WriteUnseen(() => AddEncoded(command), options, cancellationToken);

    public virtual async ValueTask<byte[]> CallAsync(byte[] command, RequestOptions options, CancellationToken cancellationToken)
    {
        using var call = Transaction.BeginCall(Key, options.Lock, cancellationToken);
        var result = await PreviewAsync(command, cancellationToken).ConfigureAwait(false);
        if (new CommandResult(result).Status == ResultStatus.Ok)
            AddEncoded(command);
        result.AsSpan(1, sizeof(ulong)).Clear();
        return result;
    }

    protected void AddEncoded(byte[] command)
    {
        Transaction.CountCommand(command.Length - CommandEnvelope.Size);
        Add(into => into.Write(command));
    }

    /// <summary>Answers a query after the writes. The caller has marked the transaction as in use.</summary>
    /// <remarks>With <paramref name="areSame"/>, which compares the items of two answers, the caller adds its own check to the commit.</remarks>
    protected async ValueTask<CollectionAnswer> ReadAsync(
        byte[] query, CancellationToken cancellationToken, bool isLaterPage = false, Func<byte[], byte[], bool>? areSame = null) => IsChanged
        ? ToAnswer(await PreviewAsync(query, cancellationToken, isLaterPage, isOfElement: areSame is not null).ConfigureAwait(false))
        : await Transaction.QueryAsync(Key, query, isOfElement: areSame is not null, cancellationToken, isLaterPage, areSame).ConfigureAwait(false);

    private static CollectionAnswer ToAnswer(byte[] result)
    {
        var collection = new CollectionResult(new CommandResult(result));
        return new(0, null, collection.Count, collection.HasMore, collection.Items.ToArray());
    }

    private ValueTask<byte[]> PreviewAsync(byte[] last, CancellationToken cancellationToken, bool isLaterPage = false, bool isOfElement = false)
    {
        using PooledBuffer preview = new(), command = new();
        PreviewCommand.Encode(preview, Key);
        foreach (var encode in EffectiveCommands)
        {
            command.Clear();
            encode(command);
            PreviewCommand.Add(preview, command.Span);
        }

        PreviewCommand.Add(preview, last);
        TenantChecks.Command(preview.Length);
        return Transaction.PreviewAsync(Key, preview.Span.ToArray(), dependsOnStored: !IsCleared, isOfElement, isLaterPage, cancellationToken);
    }
}
