using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Elements;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;
using RaftKv.Hosting.Requests;

namespace RaftKv.Hosting;

/// <content>Pages of collections as bytes, for HTTP.</content>
public sealed partial class Tenant
{
    /// <summary>
    /// Reads up to <paramref name="limit"/> elements whose names have a prefix, behind the name <paramref name="after"/> unless that is null.
    /// <paramref name="hasRoomFor"/> is used as in <see cref="TryGetAsync"/>.
    /// </summary>
    /// <returns>False without room. The page is null if the key does not exist.</returns>
    /// <exception cref="WrongValueException">The key holds no collection, or an operator has to raise the feature level first.</exception>
    internal ValueTask<(bool HadRoom, ListedElements? Page)> TryListElementsAsync(
        byte[] key, byte[] prefix, byte[]? after, int limit, Func<int, bool> hasRoomFor, CancellationToken cancellationToken)
    {
        CheckKey(key);
        if (_limits.CheckName(Math.Max(prefix.Length, after?.Length ?? 0)) is { } sentence)
            throw new TooLongException(sentence);
        if (FeatureLevel.Of(CommandKind.ElementScan) is var level && _executor.FeatureLevel < level && Level?.IsBlocked(level) != false)
            throw new WrongValueException($"Hashes need feature level {level}, and the cluster has level {_executor.FeatureLevel}.");
        var operation = Rent<(bool, ListedElements?)>(key, OperationKind.Read, null);
        operation.HasRoomFor = hasRoomFor;
        ElementScanCommand.Encode(operation.Command, ValueKind.Hash, key, new ElementPage
        {
            Prefix = prefix, From = after, Exclusive = after is not null, MaxCount = (uint)limit, MaxBytes = ListedElements.PageBytes,
        });
        return RunAtLevelAsync(operation, done => LacksRoom(done) ? (false, null) : (true, ReadListedElements(done, limit)), cancellationToken);
    }

    /// <summary>True if the key holds a hash. Called after a refused read, so the quota does not count another operation.</summary>
    internal ValueTask<bool> IsHashAsync(byte[] key, CancellationToken cancellationToken)
    {
        if (FeatureLevel.Of(CommandKind.ElementGet) is var level && _executor.FeatureLevel < level && Level?.IsReached(level) != true)
            return new(false);
        var operation = Rent<bool>(OperationKind.Read, null, continues: true);
        operation.Address(_keys, _keys.HashOf(key));
        ElementGetCommand.Encode(operation.Command, ValueKind.Hash, key);
        return operation.RunAsync(_executor, static done => ReadResult(done) is { Status: ResultStatus.Ok, Revision: not 0 }, cancellationToken);
    }

    private ListedElements? ReadListedElements<T>(PendingOperation<T> operation, int limit)
    {
        var result = ReadOk(operation);
        if (result.Revision == 0)
            return null;
        var collection = new CollectionResult(result);
        var (elements, hasMore) = (new List<(byte[], byte[])>(), collection.HasMore);
        for (var items = new ElementList(collection.Items); items.MoveNext();)
        {
            // The group returns all elements of a small collection.
            if (elements.Count < limit)
                elements.Add((items.Name.ToArray(), items.Value.ToArray()));
            else
                hasMore = true;
        }

        return new ListedElements(
            ToEntry(operation, [], result.Revision, collection.ExpireAt, ValueKind.Hash), collection.Count, collection.Bytes, elements, hasMore);
    }
}
