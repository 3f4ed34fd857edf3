using System.Diagnostics.CodeAnalysis;
using System.Runtime.CompilerServices;
using RaftKv.Engine;
using RaftKv.Engine.State.Commands.Streams;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.State.Streams;
using RaftKv.Engine.Store;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Transactions;

namespace RaftKv.Hosting.Collections;

/// <summary>
/// A log of entries. Readers do not change it, and each keeps its own place. <see cref="Tenant.Stream(string)"/> returns this handle, which can
/// be kept. Redis clients see entries with the one field <c>value</c>.
/// </summary>
/// <typeparam name="T">Type of the entries' values.</typeparam>
[SuppressMessage("Naming", "CA1711", Justification = "Stream is the name that Redis has for this kind of key.")]
public sealed class TenantStream<T> : TenantCollection
{
    private const int MaxNamedFields = 8;

    private readonly IValueSerializer<T> _serializer;
    private readonly ICommandAccess _access;

    internal TenantStream(TenantClient client, string key, IValueSerializer<T> serializer, ICommandAccess access)
        : base(client, key, access) => (_serializer, _access) = (serializer, access);

    private static ReadOnlySpan<byte> Field => "value"u8;

    /// <summary>Appends an entry. Removes the oldest ones beyond <paramref name="maxCount"/>, which is 1 or more.</summary>
    /// <remarks>If tens of thousands of entries are too many, a call removes a part of them, and later calls the rest.</remarks>
    public ValueTask AppendAsync(
        T value, long maxCount = long.MaxValue, RequestOptions options = default, CancellationToken cancellationToken = default)
    {
        ArgumentOutOfRangeException.ThrowIfNegativeOrZero(maxCount);
        var bytes = EncodeValue(value, _serializer);
        var trim = maxCount == long.MaxValue ? default : new StreamTrim { MaxLength = maxCount, Limit = long.MaxValue };
        // A transaction runs the command again for each later read, and must see the same id each time.
        var (source, date) = _access is BufferedCollection ? (IdSource.GivenDate, (ulong)Client.WallNow) : (IdSource.Clock, 0UL);
        var command = CollectionCommands.Encode(into =>
        {
            StreamAddCommand.Encode(into, _access.Key, source, new StreamId(date, 0), trim);
            StreamAddCommand.AddField(into, Field, bytes.Span);
        });
        return _access.WriteAsync(command, options, cancellationToken);
    }

    /// <summary>Lists the present entries after an id, by default all. It ends with the entry that was the last when it began.</summary>
    /// <remarks>Each page of at most 1,000 is one linearizable read. An entry that exists during the whole scan is listed exactly once.</remarks>
    /// <exception cref="ArgumentException"><paramref name="after"/> is no <see cref="StreamEntry{T}.Id"/>.</exception>
    /// <exception cref="WrongValueException">During the enumeration: a Redis client has added an entry with other fields. The message has its
    /// id, after which a reader can continue.</exception>
    public IAsyncEnumerable<StreamEntry<T>> ScanAsync(string? after = null, CancellationToken cancellationToken = default) =>
        new GuardedEnumerable<StreamEntry<T>>(ReadAllAsync(Parse(after) ?? default, cancellationToken));

    /// <summary>Lists the entries after an id, by default all present ones, then waits for new ones without end.</summary>
    /// <remarks>
    /// <para>Each entry is returned once and in order, also across changes of leaders. If the cluster does not answer within the node's request
    /// timeout, the enumeration ends with an <see cref="UnavailableException"/>. Start a new one after the last id.</para>
    /// <para>If the stream is cleared or expires, its unread entries are lost without an exception, and the watch goes on with new ones.</para>
    /// <para>An id does not name its stream. If the stream was replaced before the enumeration, its present entries up to that id are left
    /// out. If the key is missing then, the next stream is listed whole.</para>
    /// </remarks>
    /// <param name="after">A <see cref="StreamEntry{T}.Id"/>; or <c>"$"</c> for the entries that are appended after the enumeration begins.</param>
    /// <param name="cancellationToken">Ends the enumeration.</param>
    /// <exception cref="Watches.HistoryCompactedException">During the enumeration: the next entry was trimmed. Its <c>FirstAvailable</c> is the id
    /// after which the stream has all entries.</exception>
    /// <exception cref="WrongValueException">As for <see cref="ScanAsync"/>.</exception>
    /// <exception cref="InvalidOperationException">The handle is part of a transaction.</exception>
    public IAsyncEnumerable<StreamEntry<T>> WatchAsync(string? after = null, CancellationToken cancellationToken = default)
    {
        if (_access is BufferedCollection)
            throw new InvalidOperationException("A transaction cannot wait for entries: use ScanAsync, or watch outside of the transaction.");
        var entries = StreamFollower.FollowAsync(Client, _access.Key, after == "$" ? null : Parse(after), onlyNew: after == "$", cancellationToken);
        return new GuardedEnumerable<StreamEntry<T>>(entries.Select(entry => ToEntry(entry.Id, entry.Fields)));
    }

    /// <summary>Returns the same stream as part of a transaction: writes are kept until the delegate ends, and later reads see them.</summary>
    /// <remarks>
    /// Appending sends no request and causes no repetition. After a count or a scan, each change of the stream repeats the delegate. Options and
    /// exceptions are as for <see cref="TenantHash{T}.In"/>.
    /// </remarks>
    public TenantStream<T> In(TenantTransaction transaction) =>
        new(Client, Key, _serializer, Open(transaction, ValueKind.Stream, key => new PreviewedCollection(transaction, key, ValueKind.Stream)));

    private static StreamId? Parse(string? after) => after is null ? null
        : StreamId.TryParse(StrictText.Encode(after, nameof(after)), 0, out var id) ? id
        : throw new ArgumentException("The text is no id of an entry, such as 1735689600000-0.", nameof(after));

    private async IAsyncEnumerable<StreamEntry<T>> ReadAllAsync(StreamId after, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        var access = _access.Pin();
        for (StreamId? last = null; ;)
        {
            var query = StreamQueries.Page(_access.Key, after, last ?? StreamId.Max);
            var answer = await access.QueryAsync(query, default, cancellationToken, isLaterPage: last is not null).ConfigureAwait(false);
            last ??= StreamQueries.ReadHead(answer).LastId;
            foreach (var (id, fields) in StreamQueries.ReadEntries(answer))
                yield return ToEntry(after = id, fields);
            if (!answer.HasMore)
                yield break;
        }
    }

    private StreamEntry<T> ToEntry(StreamId id, byte[] fields)
    {
        var list = new ElementList(fields);
        var isValue = list.MoveNext() && list.Name.SequenceEqual(Field);
        var value = list.Value.ToArray();
        if (!isValue || list.MoveNext())
            throw WrongValue($"Entry {id} has the fields {NameFields(fields)}, but .NET reads entries with the one field 'value'.");
        return new()
        {
            Id = id.ToString(),
            // A Redis client can choose any id.
            Time = DateTimeOffset.FromUnixTimeMilliseconds((long)Math.Min(id.Time, (ulong)DateTimeOffset.MaxValue.ToUnixTimeMilliseconds())),
            Value = Entry<T>.Of(Key, new Entry(value, 0, null), _serializer, entryId: id.ToString()).Value,
        };
    }

    private static string NameFields(byte[] fields)
    {
        var names = new List<string>();
        for (var list = new ElementList(fields); names.Count <= MaxNamedFields && list.MoveNext();)
            names.Add(names.Count < MaxNamedFields ? $"'{PrintableText.OfKey(list.Name)}'" : "...");
        return string.Join(", ", names);
    }
}
