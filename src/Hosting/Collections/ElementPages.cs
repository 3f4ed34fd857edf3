using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Elements;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;
using RaftKv.Hosting.Requests;
using static RaftKv.Hosting.Requests.TenantClient;

namespace RaftKv.Hosting.Collections;

/// <summary>Reads pages of any kind of collection as bytes, for HTTP.</summary>
internal static class ElementPages
{
    /// <summary>
    /// Reads up to <paramref name="limit"/> elements of any kind of collection, in one query. Fields and members must have the prefix.
    /// <paramref name="after"/> is the <see cref="ListedElements.Next"/> of the previous page, or null.
    /// <paramref name="hasRoomFor"/> is used as in <see cref="Keys.KeyReads.TryGetAsync"/>.
    /// </summary>
    /// <returns>False without room. The page is null if the key does not exist.</returns>
    /// <exception cref="WrongValueException">
    /// The key holds no collection, another kind than in the previous page, or a kind without names for the prefix. Or an operator has to raise
    /// the feature level first.
    /// </exception>
    public static ValueTask<(bool HadRoom, ListedElements? Page)> TryListElementsAsync(
        this TenantClient client,
        byte[] key,
        byte[] prefix,
        byte[]? after,
        int limit,
        Func<int, bool> hasRoomFor,
        CancellationToken cancellationToken)
    {
        client.CheckKey(key);
        if (client.Limits.CheckName(prefix.Length) is { } sentence)
            throw new TooLongException(sentence);
        if (after is not null && (after is [] || after.Length > 1 + CommandLimits.NameCeiling || !((ValueKind)after[0]).HasElements()))
            throw new ArgumentException(ListedElements.UnknownPlace);
        var level = FeatureLevel.Of(CommandKind.ElementBrowse);
        if (client.Executor.FeatureLevel < level && client.Level?.IsBlocked(level) != false)
            throw new WrongValueException($"Collections need feature level {level}, and the cluster has level {client.Executor.FeatureLevel}.");
        var operation = client.Rent<(bool, ListedElements?)>(key, OperationKind.Read, null);
        operation.HasRoomFor = hasRoomFor;
        ElementBrowseCommand.Encode(operation.Command, (ValueKind?)after?[0], key, prefix, after?[1..], (uint)limit, ListedElements.PageBytes);
        return client.RunAtLevelAsync(
            operation,
            done => LacksRoom(done) ? (false, null) : (true, client.ReadListedElements(done, hasPrefix: prefix is not [])),
            cancellationToken);
    }

    /// <summary>True if the key holds a collection. Called after a refused read, so the quota does not count another operation.</summary>
    public static ValueTask<bool> IsCollectionAsync(this TenantClient client, byte[] key, CancellationToken cancellationToken)
    {
        if (FeatureLevel.Of(CommandKind.ElementGet) is var level && client.Executor.FeatureLevel < level && client.Level?.IsReached(level) != true)
            return new(false);
        var operation = client.Rent<bool>(key, OperationKind.Read, null, continues: true);
        ElementGetCommand.Encode(operation.Command, null, key);
        return client.RunAsync(operation, static done => ReadResult(done) is { Status: ResultStatus.Ok, Revision: not 0 }, cancellationToken);
    }

    private static ListedElements? ReadListedElements<T>(this TenantClient client, PendingOperation<T> operation, bool hasPrefix)
    {
        var result = ReadOk(operation);
        if (result.Revision == 0)
            return null;
        var collection = new CollectionResult(result);
        if (hasPrefix && collection.Kind is ValueKind.List or ValueKind.Stream)
            throw new WrongValueException("A prefix selects fields or members, and the key holds a list or a stream.");
        var elements = new List<ListedElement>();
        byte[]? next = null;
        for (var items = new ByteReader(collection.Items); !items.AtEnd;)
        {
            var index = ElementBrowseCommand.ReadItem(ref items, out var name, out var value);
            elements.Add(ListedElement.Of(collection.Kind, index, name, value));
            if (items.AtEnd && collection.HasMore)
                next = [(byte)collection.Kind, .. name];
        }

        return new ListedElements(
            client.ToEntry(operation, [], result.Revision, collection.ExpireAt, collection.Kind), collection.Count, collection.Bytes, elements, next);
    }
}
