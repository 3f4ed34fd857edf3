using RaftKv.Engine.Buffers;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Elements;
using RaftKv.Engine.State.Commands.SortedSets;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Transactions;

namespace RaftKv.Hosting.Collections;

/// <summary>A sorted set in a transaction. It follows the scores of single members, because a preview would depend on all members.</summary>
/// <remarks>Invariant: a call about one member depends on the score of this member only (<c>CollectionTransactionTests</c>).</remarks>
internal sealed class BufferedSortedSet(TenantTransaction transaction, byte[] key) : PreviewedCollection(transaction, key, ValueKind.SortedSet)
{
    /// <summary>Pages of a transaction that its commit reads again, in bytes. They count for the limits of the commit.</summary>
    private const int MaxCheckedBytes = 256 << 10;

    // Scores after the writes; null for an absent member.
    private readonly Dictionary<byte[], double?> _known = new(BytesComparer.Instance);

    // Puts whose effect depends on a score that is not known.
    private readonly Dictionary<byte[], List<(double Score, SortedSetAddOptions Rule)>> _undecided = new(BytesComparer.Instance);

    // Stored scores that the commit requires; null for an absent member.
    private readonly Dictionary<byte[], double?> _required = new(BytesComparer.Instance);

    // True after a write to members that it does not name. Only a preview can then tell an unknown score.
    private bool _needsPreview;

    /// <summary>True if <see cref="ScanAsync"/> may be called. Otherwise a scan depends on the whole set.</summary>
    public bool CanCheckRange => !IsCleared && Transaction.CheckedPageBytes < MaxCheckedBytes && Transaction.CanCommit(CommandKind.SortedSetRequire);

    /// <summary>Reads a page. The transaction depends only on the part that the caller notes as scanned.</summary>
    public async ValueTask<(CollectionAnswer, ScannedMembers?)> ScanAsync(byte[] query, bool isLaterPage, CancellationToken cancellationToken)
    {
        using var call = Transaction.BeginCall(Key, default, cancellationToken);
        var scanned = new ScannedMembers();
        var answer = await ReadAsync(query, cancellationToken, isLaterPage, scanned.TryConfirm).ConfigureAwait(false);
        Transaction.CountCommand(query.Length);
        Transaction.CheckedPageBytes += answer.Items.Length;
        AddCheck(
            into => SortedSetRequireCommand.Encode(into, query, answer.Items, scanned.Use),
            result => scanned.MovePlaces(new MemberPage(answer.Items), new MemberPage(result.Body)));
        return (answer, scanned);
    }

    public ValueTask PutAsync(byte[] member, double score, SortedSetAddOptions rule, RequestOptions options, CancellationToken cancellationToken) =>
        WriteUnseen(() => Put(member, score, rule), options, cancellationToken);

    public async ValueTask<double> IncrementAsync(byte[] member, double delta, RequestOptions options, CancellationToken cancellationToken)
    {
        using var call = Transaction.BeginCall(Key, options.Lock, cancellationToken);
        var sum = await ReadScoreAsync(member, cancellationToken).ConfigureAwait(false) + delta ?? delta;
        if (double.IsNaN(sum))
            throw TenantChecks.WrongValue(ResultStatus.Overflow, Key);
        Put(member, sum, SortedSetAddOptions.None);
        return sum;
    }

    public async ValueTask<bool> RemoveAsync(byte[] member, RequestOptions options, CancellationToken cancellationToken)
    {
        using var call = Transaction.BeginCall(Key, options.Lock, cancellationToken);
        if (await ReadScoreAsync(member, cancellationToken).ConfigureAwait(false) is null)
            return false;
        AddEncoded(CollectionCommands.Encode(into => SortedSetRemoveCommand.Encode(into, Key, member)));
        _known[member] = null;
        return true;
    }

    public override async ValueTask<byte[]> CallAsync(byte[] command, RequestOptions options, CancellationToken cancellationToken)
    {
        var result = await base.CallAsync(command, options, cancellationToken).ConfigureAwait(false);
        ForgetScores();
        return result;
    }

    public override void Delete()
    {
        base.Delete();
        ForgetScores();
    }

    public override void AddConditions(TenantBatch batch)
    {
        using var name = new PooledBuffer();
        var value = new byte[SortedSetFormat.ScoreSize];
        foreach (var (member, score) in _required)
        {
            SortedSetFormat.WriteScore(value, score ?? 0);
            batch.AddForCollection(
                Key, into => ElementRequireCommand.Encode(into, Kind, Key, SortedSetFormat.NameOf(member, name), score is not null, value),
                isWrite: false);
        }
    }

    private static double AfterPut(double? old, double score, SortedSetAddOptions rule) => rule switch
    {
        SortedSetAddOptions.NeverRaise => Math.Min(old ?? score, score),
        SortedSetAddOptions.NeverLower => Math.Max(old ?? score, score),
        _ => score,
    };

    private void Put(byte[] member, double score, SortedSetAddOptions rule)
    {
        AddEncoded(CollectionCommands.Encode(into => SortedSetAddCommand.Encode(into, Key, member, score, rule)));
        if (_known.TryGetValue(member, out var old) || rule == SortedSetAddOptions.None)
            _known[member] = AfterPut(old, score, rule);
        else if (!_undecided.TryAdd(member, [(score, rule)]))
            _undecided[member].Add((score, rule));
    }

    private async ValueTask<double?> ReadScoreAsync(byte[] member, CancellationToken cancellationToken)
    {
        if (_known.TryGetValue(member, out var score))
            return score;
        var query = SortedSetQueries.Member(Key, member, PlaceOrder.None);
        if (_needsPreview)
            return _known[member] = SortedSetQueries.ReadPlace(await ReadAsync(query, cancellationToken).ConfigureAwait(false))?.Score;
        var stored = await Transaction.QueryAsync(Key, query, isOfElement: true, cancellationToken).ConfigureAwait(false);
        score = _required[member] = SortedSetQueries.ReadPlace(stored)?.Score;
        foreach (var put in _undecided.GetValueOrDefault(member) ?? [])
            score = AfterPut(score, put.Score, put.Rule);
        return _known[member] = score;
    }

    private void ForgetScores()
    {
        _known.Clear();
        _needsPreview = true;
    }
}
