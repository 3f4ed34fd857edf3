using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Commands.Keys;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;
using RaftKv.Hosting.Transactions;

namespace RaftKv.Hosting.Collections;

/// <summary>A collection in one attempt of a transaction. It keeps the writes for the commit. All handles of the key share this object.</summary>
/// <remarks>
/// Invariant: the commit sends the writes in the order of the calls. So they have the same effect as outside of a transaction, also on the
/// expiry of a collection that is missing or empty in between (<c>HashModelTests</c>, <c>CollectionModelTests</c>).
/// </remarks>
internal abstract class BufferedCollection(TenantTransaction transaction, byte[] key, ValueKind kind) : ICollectionAccess, IBufferedCollection
{
    private readonly List<Action<PooledBuffer>> _commands = [];

    // The commands, and between them the checks of the reads that have seen them.
    private readonly List<(Action<PooledBuffer> Encode, Action<CommandResult>? OnChecked)> _commit = [];

    // Position of the last command that removes the key; -1 if there is none.
    private int _clearedAt = -1;

    public byte[] Key => key;

    public ValueKind Kind => kind;

    public bool IsChanged => _commands.Count > 0;

    public bool IsCleared => _clearedAt >= 0;

    protected TenantTransaction Transaction => transaction;

    /// <summary>The commands on which the present elements depend.</summary>
    protected IEnumerable<Action<PooledBuffer>> EffectiveCommands => _commands.Skip(_clearedAt);

    public abstract ValueTask<long> CountAsync(ReadOptions options, CancellationToken cancellationToken);

    public abstract ValueTask<bool> ExistsAsync();

    public ValueTask ClearAsync(RequestOptions options, CancellationToken cancellationToken) => WriteUnseen(
        () =>
        {
            PrepareKeyCommand();
            Delete();
        },
        options,
        cancellationToken);

    public ValueTask ExpireAsync(Expiry expiry, RequestOptions options, CancellationToken cancellationToken) => WriteUnseen(
        () =>
        {
            PrepareKeyCommand();
            Add(into => ExpireCommand.Encode(into, key, expiry));
        },
        options,
        cancellationToken);

    public virtual void Delete()
    {
        _clearedAt = _commands.Count;
        Add(into => DeleteCommand.Encode(into, key));
    }

    public virtual void AddConditions(TenantBatch batch)
    {
    }

    public void AddWrites(TenantBatch batch)
    {
        foreach (var (encode, onChecked) in _commit)
        {
            if (onChecked is not null)
                (Transaction.ResultReaders ??= [])[batch.Count] = onChecked;
            batch.AddForCollection(key, encode, isWrite: onChecked is null);
        }
    }

    protected virtual void Add(Action<PooledBuffer> command)
    {
        transaction.OnCollectionWritten(key, clears: _clearedAt == _commands.Count);
        _commands.Add(command);
        _commit.Add((command, null));
    }

    /// <summary>Adds a command that fails the commit if a read after the writes so far has another answer.</summary>
    protected void AddCheck(Action<PooledBuffer> check, Action<CommandResult> onChecked) => _commit.Add((check, onChecked));

    /// <summary>Runs a call that only adds commands, and so needs no request.</summary>
    protected ValueTask WriteUnseen(Action write, RequestOptions options, CancellationToken cancellationToken)
    {
        if (cancellationToken.IsCancellationRequested)
            return ValueTask.FromCanceled(cancellationToken);
        using var call = transaction.BeginCall(key, options.Lock, CancellationToken.None);
        write();
        return default;
    }

    /// <summary>Delete and Expire accept a key of any kind. Unless an earlier command checks the kind, a count comes first.</summary>
    private void PrepareKeyCommand()
    {
        transaction.CountCommand(2 * key.Length);
        if (!IsChanged)
            Add(into => into.Write(CollectionCommands.Count(kind, key)));
    }
}
