using System.Globalization;
using System.Text;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Elements;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Transactions;

namespace RaftKv.Hosting.Collections;

/// <summary>
/// A hash or a set in a transaction. The written fields are laid over the answers of later reads.
/// </summary>
/// <remarks>
/// Invariant: a call about one field depends on the value of this field only (<c>HashTransactionTests</c>).
/// </remarks>
internal sealed class BufferedHash(TenantTransaction transaction, byte[] key, ValueKind kind)
    : BufferedCollection(transaction, key, kind), IHashAccess
{
    // Fields that were written since the hash was last cleared; null for a removed one.
    private readonly Dictionary<byte[], byte[]?> _written = new(BytesComparer.Instance);

    // Stored values that the commit requires; null for an absent field.
    private readonly Dictionary<byte[], byte[]?> _required = new(BytesComparer.Instance);

    // Whether written fields exist in the stored hash, as far as a count has asked for them.
    private readonly Dictionary<byte[], bool> _isStored = new(BytesComparer.Instance);

    // Fields of the last command if that is a put. Further puts join it.
    private Dictionary<byte[], byte[]>? _lastPut;
    private long? _storedCount;

    public override async ValueTask<long> CountAsync(ReadOptions options, CancellationToken cancellationToken)
    {
        using var call = Transaction.BeginCall(Key, default, cancellationToken);
        return await CountFieldsAsync(cancellationToken).ConfigureAwait(false);
    }

    public async ValueTask<Entry?> GetAsync(byte[] field, ReadOptions options, CancellationToken cancellationToken)
    {
        using var call = Transaction.BeginCall(Key, default, cancellationToken);
        // The commit does not check revision and expiry, so the delegate must not see them. A serializer may change the copy.
        return await ReadFieldAsync(field, cancellationToken).ConfigureAwait(false) is { } value ? new Entry(value.ToArray(), 0, null) : null;
    }

    public async ValueTask<PutResult> PutAsync(
        byte[] field, byte[] value, WriteCondition condition, RequestOptions options, CancellationToken cancellationToken)
    {
        using var call = Transaction.BeginCall(Key, options.Lock, cancellationToken);
        var isAllowed = condition == WriteCondition.None
            || (await ReadFieldAsync(field, cancellationToken).ConfigureAwait(false) is null) == (condition == WriteCondition.IfAbsent);
        if (isAllowed)
            Put(field, value);
        return new PutResult(isAllowed, 0);
    }

    public async ValueTask<long> IncrementAsync(byte[] field, long delta, RequestOptions options, CancellationToken cancellationToken)
    {
        using var call = Transaction.BeginCall(Key, options.Lock, cancellationToken);
        var number = 0L;
        if (await ReadFieldAsync(field, cancellationToken).ConfigureAwait(false) is { } value && !Numbers.TryParse(value, out number))
            throw TenantChecks.WrongValue(ResultStatus.NotAnInteger, Key);
        if (!Numbers.TryAdd(number, delta, out var sum))
            throw TenantChecks.WrongValue(ResultStatus.Overflow, Key);
        Put(field, Encoding.ASCII.GetBytes(sum.ToString(CultureInfo.InvariantCulture)));
        return sum;
    }

    public async ValueTask<bool> RemoveAsync(byte[] field, RequestOptions options, CancellationToken cancellationToken)
    {
        using var call = Transaction.BeginCall(Key, options.Lock, cancellationToken);
        if (await ReadFieldAsync(field, cancellationToken).ConfigureAwait(false) is null)
            return false;
        Transaction.CountCommand(Key.Length + field.Length);
        Add(into => ElementRemoveCommand.Encode(into, Kind, Key, field));
        _written[field] = null;
        return true;
    }

    public async ValueTask<FieldPage> ReadPageAsync(byte[] prefix, byte[]? cursor, CancellationToken cancellationToken)
    {
        using var call = Transaction.BeginCall(Key, default, cancellationToken);
        var page = IsCleared
            ? new FieldPage([], null)
            : HashQueries.ReadPage(await Transaction.QueryAsync(
                Key, HashQueries.Page(Kind, Key, prefix, cursor), isOfElement: false, cancellationToken, isLaterPage: cursor is not null)
                .ConfigureAwait(false));
        page.Fields.RemoveAll(stored => _written.ContainsKey(stored.Field));
        foreach (var (field, value) in _written)
        {
            if (value is not null && field.AsSpan().StartsWith(prefix) && (cursor is null || Compare(field, cursor) > 0)
                && (page.Cursor is null || Compare(field, page.Cursor) <= 0))
                page.Fields.Add((field, value.ToArray()));
        }

        page.Fields.Sort(static (a, b) => Compare(a.Field, b.Field));
        return page;
    }

    public override async ValueTask<bool> ExistsAsync() =>
        _written.Values.Any(value => value is not null) || await CountFieldsAsync(CancellationToken.None).ConfigureAwait(false) > 0;

    public override void Delete()
    {
        base.Delete();
        _written.Clear();
    }

    public override void AddConditions(TenantBatch batch)
    {
        foreach (var (field, value) in _required)
        {
            batch.AddForCollection(
                Key, into => ElementRequireCommand.Encode(into, Kind, Key, field, value is not null, value), isWrite: false);
        }
    }

    protected override void Add(Action<PooledBuffer> command)
    {
        base.Add(command);
        _lastPut = null;
    }

    private static int Compare(byte[] left, byte[] right) => left.AsSpan().SequenceCompareTo(right);

    private async ValueTask<byte[]?> ReadFieldAsync(byte[] field, CancellationToken cancellationToken)
    {
        if (_written.TryGetValue(field, out var value) || IsCleared || _required.TryGetValue(field, out value))
            return value;
        var answer = await Transaction.QueryAsync(Key, HashQueries.Value(Kind, Key, field), isOfElement: true, cancellationToken)
            .ConfigureAwait(false);
        return _required[field] = HashQueries.ReadValue(answer);
    }

    private async ValueTask<long> CountFieldsAsync(CancellationToken cancellationToken)
    {
        var count = (long)_written.Values.Count(value => value is not null);
        if (IsCleared)
            return count;
        var unknown = _written.Keys.Where(field => !_isStored.ContainsKey(field)).ToList();
        if (_storedCount is null || unknown.Count > 0)
        {
            var answer = await Transaction.QueryAsync(Key, HashQueries.Count(Kind, Key, unknown), isOfElement: false, cancellationToken)
                .ConfigureAwait(false);
            _storedCount = answer.Count;
            foreach (var (field, exists) in unknown.Zip(HashQueries.ReadExistence(answer)))
                _isStored[field] = exists;
        }

        // Answers of different moments can contradict each other. The delegate runs again then.
        return count + Math.Max(0, _storedCount.Value - _isStored.Values.Count(exists => exists));
    }

    private void Put(byte[] field, byte[] value)
    {
        if (_lastPut is not null && _lastPut.TryGetValue(field, out var before))
            Transaction.CountCommandBytes(value.Length - before.Length);
        else
            Transaction.CountCommand((_lastPut is null ? Key.Length : 0) + field.Length + value.Length);
        if (_lastPut is null)
        {
            var fields = new Dictionary<byte[], byte[]>(BytesComparer.Instance);
            Add(into => EncodePut(into, fields));
            _lastPut = fields;
        }

        _written[field] = _lastPut[field] = value;
    }

    private void EncodePut(PooledBuffer into, Dictionary<byte[], byte[]> fields)
    {
        var first = fields.First();
        ElementPutCommand.Encode(into, Kind, Key, first.Key, first.Value);
        foreach (var (field, value) in fields.Skip(1))
            ElementPutCommand.AddElement(into, field, value);
    }
}
