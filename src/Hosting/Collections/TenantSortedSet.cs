using System.Runtime.CompilerServices;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.SortedSets;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Transactions;

namespace RaftKv.Hosting.Collections;

/// <summary>
/// Different texts with a score each, in the order that the handle was created with. <see cref="Tenant.SortedSet(string, bool)"/> returns this
/// handle, which can be kept. Redis clients see the same data.
/// </summary>
/// <remarks>A score can be infinite. NaN causes an <see cref="ArgumentException"/>. Ranks and places cost O(log n).</remarks>
public sealed class TenantSortedSet : TenantCollection
{
    private readonly bool _isDescending;
    private readonly ICommandAccess _access;

    internal TenantSortedSet(TenantClient client, string key, bool isDescending, ICommandAccess access)
        : base(client, key, access) => (_isDescending, _access) = (isDescending, access);

    /// <summary>Sets the score of a member, which is added if it is missing. The set keeps its expiry.</summary>
    /// <param name="member">The member.</param>
    /// <param name="score">Its score.</param>
    /// <param name="keepBest">True to keep the present score if it comes first in the order of this handle.</param>
    /// <param name="options">Timeout and lock.</param>
    /// <param name="cancellationToken">Ends the wait.</param>
    public ValueTask PutAsync(
        string member, double score, bool keepBest = false, RequestOptions options = default, CancellationToken cancellationToken = default)
    {
        var name = EncodeMember(member);
        CheckScore(score);
        var rule = !keepBest ? SortedSetAddOptions.None : _isDescending ? SortedSetAddOptions.NeverLower : SortedSetAddOptions.NeverRaise;
        return _access is BufferedSortedSet buffered
            ? buffered.PutAsync(name, score, rule, options, cancellationToken)
            : _access.WriteAsync(EncodeAdd(name, score, rule), options, cancellationToken);
    }

    /// <summary>Adds to the score of a member, atomically. A missing member counts as 0.</summary>
    /// <returns>The new score.</returns>
    /// <exception cref="WrongValueException">Score and delta are infinite, with opposite signs. Nothing was changed.</exception>
    public ValueTask<double> IncrementAsync(
        string member, double delta = 1, RequestOptions options = default, CancellationToken cancellationToken = default)
    {
        var name = EncodeMember(member);
        CheckScore(delta);
        return _access is BufferedSortedSet buffered
            ? buffered.IncrementAsync(name, delta, options, cancellationToken)
            : CallAsync(
                EncodeAdd(name, delta, SortedSetAddOptions.Increment), static result => SortedSetAddCommand.ReadResult(result).Score,
                options, cancellationToken);
    }

    /// <summary>Removes a member, and with the last one the key and its expiry.</summary>
    /// <returns>True if the set had the member.</returns>
    public ValueTask<bool> RemoveAsync(string member, RequestOptions options = default, CancellationToken cancellationToken = default)
    {
        var name = EncodeMember(member);
        return _access is BufferedSortedSet buffered
            ? buffered.RemoveAsync(name, options, cancellationToken)
            : CallAsync(
                CollectionCommands.Encode(into => SortedSetRemoveCommand.Encode(into, _access.Key, name)), static result => result.Number > 0,
                options, cancellationToken);
    }

    /// <summary>Removes the members with scores from <paramref name="min"/> to <paramref name="max"/>, both included, atomically.</summary>
    /// <returns>Their number.</returns>
    /// <exception cref="LimitExceededException">More than about 87,000 members would go, and as many would stay. Remove them in parts.</exception>
    public ValueTask<long> RemoveByScoreAsync(double min, double max, RequestOptions options = default, CancellationToken cancellationToken = default)
    {
        CheckScore(min);
        CheckScore(max);
        return CallAsync(
            CollectionCommands.Encode(into => SortedSetRemoveRangeCommand.Encode(into, _access.Key, MemberRange.ByScore(min, max))),
            static result => result.Status == ResultStatus.Ok ? result.Number : 0, options, cancellationToken);
    }

    /// <summary>Returns score, rank and place of a member; null if it is missing.</summary>
    public ValueTask<ScoredMember?> GetAsync(string member, ReadOptions options = default, CancellationToken cancellationToken = default)
    {
        var query = SortedSetQueries.Member(_access.Key, EncodeMember(member), _isDescending ? PlaceOrder.Descending : PlaceOrder.Ascending);
        return ReadAsync(_access.QueryAsync(query, options, cancellationToken));

        async ValueTask<ScoredMember?> ReadAsync(ValueTask<CollectionAnswer> reading) =>
            SortedSetQueries.ReadPlace(await reading.ConfigureAwait(false)) is { } place ? ToMember(member, place) : null;
    }

    /// <summary>Lists the members of a range of places, such as <c>..10</c>, by default all. Places beyond the ends are left out.</summary>
    /// <remarks>
    /// Each page of at most 1,000 is one linearizable read, and continues behind the last member of the previous one. So the scan neither skips
    /// nor repeats a member whose score stays the same. Ranks and places are those at the moment of the page. A range such as
    /// <c>..5000</c> ends after so many members, so members that enter it between two pages can displace its last ones.
    /// </remarks>
    /// <exception cref="WrongValueException">During the enumeration: a Redis client has added a member that is no UTF-8.</exception>
    public IAsyncEnumerable<ScoredMember> ScanAsync(Range? range = null, CancellationToken cancellationToken = default) =>
        new GuardedEnumerable<ScoredMember>(ReadAllAsync(double.NegativeInfinity, double.PositiveInfinity, Places.Of(range), cancellationToken));

    /// <summary>Lists the members with scores from <paramref name="min"/> to <paramref name="max"/>, both included.</summary>
    /// <remarks>A descending handle begins at <paramref name="max"/>. Pages and exceptions are as for <see cref="ScanAsync"/>.</remarks>
    public IAsyncEnumerable<ScoredMember> ScanByScoreAsync(double min, double max, CancellationToken cancellationToken = default)
    {
        CheckScore(min);
        CheckScore(max);
        return new GuardedEnumerable<ScoredMember>(ReadAllAsync(min, max, Places.Of(Range.All), cancellationToken));
    }

    /// <summary>Returns the same set as part of a transaction: writes are kept until the delegate ends, and later reads see them.</summary>
    /// <remarks>
    /// Putting sends no request and causes no repetition. After incrementing or removing a member, only a change of its score repeats the
    /// delegate. After a scan only a change in the part that was read does, or a change of a rank or an index that the delegate has read.
    /// After any other call each change of the set does, also after <see cref="GetAsync"/>, because a rank depends on all members.
    /// Options and exceptions are as for <see cref="TenantHash{T}.In"/>.
    /// </remarks>
    public TenantSortedSet In(TenantTransaction transaction) =>
        new(Client, Key, _isDescending, Open(transaction, ValueKind.SortedSet, key => new BufferedSortedSet(transaction, key)));

    private static void CheckScore(double score, [CallerArgumentExpression(nameof(score))] string? name = null)
    {
        if (double.IsNaN(score))
            throw new ArgumentException("NaN is no score: it has no place in the order.", name);
    }

    private static ScoredMember ToMember(string member, MemberPlace place, ScannedMembers? page = null) => new()
    {
        Member = member, Score = place.Score, Rank = int.CreateSaturating(place.Rank), Index = int.CreateSaturating(place.Index), Page = page,
    };

    private byte[] EncodeMember(string member) => EncodeName(member, nameof(member), SortedSetFormat.MemberCeiling);

    private byte[] EncodeAdd(byte[] member, double score, SortedSetAddOptions rule) =>
        CollectionCommands.Encode(into => SortedSetAddCommand.Encode(into, _access.Key, member, score, rule));

    private async ValueTask<T> CallAsync<T>(byte[] command, Func<CommandResult, T> read, RequestOptions options, CancellationToken cancellationToken)
    {
        var result = await _access.CallAsync(command, options, cancellationToken).ConfigureAwait(false);
        return read(new CommandResult(result));
    }

    private async IAsyncEnumerable<ScoredMember> ReadAllAsync(
        double min, double max, Places places, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        var access = _access.Pin();
        var first = EncodePage(range => range with { Start = places.Start, Stop = places.Stop });
        var (answer, scanned) = await ReadPageAsync(first, isLaterPage: false).ConfigureAwait(false);
        for (var left = places.LimitFor(answer.Count); ;)
        {
            var page = SortedSetQueries.ReadPage(answer);
            foreach (var (member, place) in page)
            {
                scanned?.Count += 1;
                yield return ToMember(DecodeName(member, nameof(member)), place, scanned);
            }

            scanned?.HasEnd = !answer.HasMore;
            left -= page.Count;
            if (!answer.HasMore)
                yield break;
            var stop = places.Stop < 0 ? places.Stop : left - 1;
            var next = EncodePage(range => range.After(page[^1].Place.Score, page[^1].Member) with { Stop = stop });
            (answer, scanned) = await ReadPageAsync(next, isLaterPage: true).ConfigureAwait(false);
        }

        // The length of a range such as ^5..9 depends on the number of all members.
        async ValueTask<(CollectionAnswer, ScannedMembers?)> ReadPageAsync(byte[] query, bool isLaterPage) =>
            access is BufferedSortedSet { CanCheckRange: true } buffered && places is not { Start: < 0, Stop: >= 0 }
                ? await buffered.ScanAsync(query, isLaterPage, cancellationToken).ConfigureAwait(false)
                : (await access.QueryAsync(query, default, cancellationToken, isLaterPage).ConfigureAwait(false), null);

        byte[] EncodePage(Func<MemberRange, MemberRange> narrow) => CollectionCommands.Encode(into => SortedSetRangeCommand.Encode(
            into, _access.Key, narrow(MemberRange.ByScore(min, max) with { Descending = _isDescending }),
            CollectionCommands.PageCount, CollectionCommands.PageBytes));
    }
}
