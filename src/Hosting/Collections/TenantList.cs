using System.Runtime.CompilerServices;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Lists;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Transactions;

namespace RaftKv.Hosting.Collections;

/// <summary>
/// Elements in the order in which they were added, open at both ends. <see cref="Tenant.List(string)"/> returns this handle, which can be kept.
/// Redis clients see the same data.
/// </summary>
/// <typeparam name="T">Type of the elements.</typeparam>
public sealed class TenantList<T> : TenantCollection
{
    private readonly IValueSerializer<T> _serializer;
    private readonly ICommandAccess _access;

    internal TenantList(TenantClient client, string key, IValueSerializer<T> serializer, ICommandAccess access)
        : base(client, key, access) => (_serializer, _access) = (serializer, access);

    /// <summary>Adds an element at the start. Removes elements at the end beyond <paramref name="maxCount"/>, which is 1 or more.</summary>
    public ValueTask AddFirstAsync(
        T value, int maxCount = int.MaxValue, RequestOptions options = default, CancellationToken cancellationToken = default) =>
        AddAsync(ListEnd.First, value, maxCount, options, cancellationToken);

    /// <summary>Adds an element at the end. Removes elements at the start beyond <paramref name="maxCount"/>, which is 1 or more.</summary>
    public ValueTask AddLastAsync(
        T value, int maxCount = int.MaxValue, RequestOptions options = default, CancellationToken cancellationToken = default) =>
        AddAsync(ListEnd.Last, value, maxCount, options, cancellationToken);

    /// <summary>Removes the first element and returns it; null if the list is empty. Does not wait for an element.</summary>
    /// <remarks>Outside of a transaction, the element is removed even if the serializer cannot read it or the call is cancelled too late.</remarks>
    public ValueTask<Entry<T>?> RemoveFirstAsync(RequestOptions options = default, CancellationToken cancellationToken = default) =>
        RemoveAsync(ListEnd.First, options, cancellationToken);

    /// <summary>Removes the last element and returns it; null if the list is empty. Does not wait for an element.</summary>
    /// <inheritdoc cref="RemoveFirstAsync" path="/remarks"/>
    public ValueTask<Entry<T>?> RemoveLastAsync(RequestOptions options = default, CancellationToken cancellationToken = default) =>
        RemoveAsync(ListEnd.Last, options, cancellationToken);

    /// <summary>Reads an element by its place, such as <c>0</c> or <c>^1</c>.</summary>
    /// <returns>The element; null beyond the ends. Revision and expiry are those of the list, but 0 and null in a transaction.</returns>
    public async ValueTask<Entry<T>?> GetAsync(Index index, ReadOptions options = default, CancellationToken cancellationToken = default)
    {
        var answer = await _access.QueryAsync(FirstPage(Places.Of(index)), options, cancellationToken).ConfigureAwait(false);
        return HashQueries.ReadPage(answer).Fields is [var (_, value)]
            ? Entry<T>.Of(Key, new Entry(value, answer.Revision, answer.ExpiresAt), _serializer)
            : null;
    }

    /// <summary>Lists the elements of a range, such as <c>..10</c> or <c>^10..</c>, by default all. Places beyond the ends are left out.</summary>
    /// <remarks>
    /// Each page of at most 1,000 is one linearizable read, and continues behind the last element of the previous one. So changes at the ends
    /// make the scan skip or repeat nothing. Only LINSERT of a Redis client between two pages can.
    /// </remarks>
    public IAsyncEnumerable<T> ScanAsync(Range? range = null, CancellationToken cancellationToken = default) =>
        new GuardedEnumerable<T>(ReadAllAsync(Places.Of(range), cancellationToken));

    /// <summary>Returns the same list as part of a transaction: writes are kept until the delegate ends, and later reads see them.</summary>
    /// <remarks>
    /// Adding sends no request and causes no repetition. After a removal or a read, each change of the list repeats the delegate. Each such call
    /// sends the transaction's earlier writes to the list along. Options and exceptions are as for <see cref="TenantHash{T}.In"/>.
    /// </remarks>
    public TenantList<T> In(TenantTransaction transaction) =>
        new(Client, Key, _serializer, Open(transaction, ValueKind.List, key => new PreviewedCollection(transaction, key, ValueKind.List)));

    private ValueTask AddAsync(ListEnd end, T value, int maxCount, RequestOptions options, CancellationToken cancellationToken)
    {
        ArgumentOutOfRangeException.ThrowIfNegativeOrZero(maxCount);
        var (bytes, limit) = (EncodeValue(value, _serializer), maxCount == int.MaxValue ? long.MaxValue : maxCount);
        return _access.WriteAsync(
            CollectionCommands.Encode(into => ListPushCommand.Encode(into, _access.Key, end, bytes.Span, maxCount: limit)),
            options, cancellationToken);
    }

    private async ValueTask<Entry<T>?> RemoveAsync(ListEnd end, RequestOptions options, CancellationToken cancellationToken)
    {
        var command = CollectionCommands.Encode(into => ListPopCommand.Encode(into, _access.Key, end));
        var encoded = await _access.CallAsync(command, options, cancellationToken).ConfigureAwait(false);
        var result = new CommandResult(encoded);
        return result.Status == ResultStatus.Ok && ListPopCommand.ReadResult(result, out _, out _).TryReadBytes(out var value)
            ? Entry<T>.Of(Key, new Entry(value.ToArray(), result.Revision, null), _serializer)
            : null;
    }

    private async IAsyncEnumerable<T> ReadAllAsync(Places places, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        var access = _access.Pin();
        var answer = await access.QueryAsync(FirstPage(places), default, cancellationToken).ConfigureAwait(false);
        var last = answer.HasMore && places.Stop < -1 ? await ReadNameAsync(access, places.Stop, cancellationToken).ConfigureAwait(false) : null;
        for (var (left, isFirst) = (places.LimitFor(answer.Count), true); ; isFirst = false)
        {
            var page = HashQueries.ReadPage(answer);
            for (var i = 0; i < page.Fields.Count && left > 0; i++, left--)
            {
                if (!isFirst && last is not null && page.Fields[i].Field.AsSpan().SequenceCompareTo(last) > 0)
                    yield break;
                yield return Entry<T>.Of(Key, new Entry(page.Fields[i].Value, 0, null), _serializer).Value;
            }

            if (page.Cursor is null || left <= 0)
                yield break;
            answer = await access.QueryAsync(HashQueries.Page(ValueKind.List, _access.Key, [], page.Cursor), default, cancellationToken, true)
                .ConfigureAwait(false);
        }
    }

    /// <summary>Returns the name of the element at a place, which changes at the ends do not shift. Without an element, it is empty.</summary>
    private async ValueTask<byte[]> ReadNameAsync(ICommandAccess access, long place, CancellationToken cancellationToken)
    {
        var answer = await access.QueryAsync(FirstPage(new(place, place)), default, cancellationToken, isLaterPage: true).ConfigureAwait(false);
        return HashQueries.ReadPage(answer).Fields is [var (name, _)] ? name : [];
    }

    private byte[] FirstPage(Places places) => CollectionCommands.Encode(into =>
        ListRangeCommand.Encode(into, _access.Key, places.Start, places.Stop, CollectionCommands.PageCount, CollectionCommands.PageBytes));
}
