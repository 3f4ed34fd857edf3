using System.Net.Sockets;
using System.Text.Json;
using Microsoft.Extensions.Logging;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Consensus.Transport;
using RaftKv.Consensus.Transport.Security;
using RaftKv.Engine.State;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Settings;

namespace RaftKv.Hosting.Node;

/// <summary>Runs the rounds of a <see cref="ClusterSearch"/>: asks the addresses, waits, and asks members for a place. Not thread-safe.</summary>
/// <remarks>
/// Invariant: a node whose directory has changed asks for no place: <c>LateMountTests</c>.
/// Invariant: without <see cref="RaftKvOptions.Join"/>, a node replaces a voter only after it has waited beside a cluster with a leader.
/// The members count that time too, through its restarts, unless they run version 0.6 or earlier.
/// The voter's earlier absence does not count, because a disk can be late after a long outage too: <c>ReadmissionTests</c>.
/// </remarks>
/// <param name="search">The decisions.</param>
/// <param name="options">Options of the node.</param>
/// <param name="security">Proves the membership; null without TLS.</param>
/// <param name="clock">Measures the pauses between rounds.</param>
/// <param name="logger">Logs what the node waits for.</param>
/// <param name="onState">Gets a clause that says what the node waits for, at each change.</param>
internal sealed class SearchRounds(
    ClusterSearch search, RaftKvOptions options, PeerSecurity? security, ClientClock clock, ILogger logger, Action<string> onState)
{
    private static readonly TimeSpan FirstPause = TimeSpan.FromMilliseconds(50), LongestPause = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan WarningInterval = TimeSpan.FromMinutes(1);

    /// <summary>Maximum time that one round adds to a wait. A longer round means that this process or its machine was suspended.</summary>
    private static readonly TimeSpan LongestRound = TimeSpan.FromSeconds(10);

    private readonly JoinAddresses? _join = options.Join is { } join ? JoinAddresses.Parse(join) : null;
    private string? _state;
    private long _warnedAt = clock.GetTimestamp();
    private TimeSpan _pause = FirstPause;

    public ClusterSearch Search => search;

    private Candidate Self => search.Self;

    /// <summary>Returns when a cluster has admitted the node, or when it has founders to try. Returns null if the directory has changed.</summary>
    /// <param name="directory">The node's data directory.</param>
    /// <param name="incarnation">Incarnation of its provisional identity; 0 without one.</param>
    /// <param name="port">Checked before each request for a place, which stays taken if the node cannot start; null if the node listens.</param>
    /// <param name="cancellationToken">Ends the search.</param>
    /// <exception cref="RaftKvStartException">The cluster refuses the node for a reason that does not end by itself.</exception>
    public async Task<StartChoice?> FindPlaceAsync(EmptyDirectory directory, ulong incarnation, PeerPort? port, CancellationToken cancellationToken)
    {
        if (search.Kind == SearchKind.Shared)
            Report("it asks all addresses");
        for (var waited = TimeSpan.Zero; ;)
        {
            var began = clock.GetTimestamp();
            var result = await AskAllAsync(incarnation, cancellationToken).ConfigureAwait(false);
            if (result.Members.Count > 0 && port is not null)
                await CheckOwnAddressAsync(port, result, cancellationToken).ConfigureAwait(false);
            if (directory.HasChanged)
                return null;
            if (result.Refusal is { } refusal)
                throw CannotJoin(refusal.Address, refusal.Answer!.Refusal!);
            var hasWaited = waited >= options.ReplaceEmptyNodesAfter || result.Waited >= options.ReplaceEmptyNodesAfter;
            var mayJoin = result.Members.Count > 0 && (hasWaited || !result.WaitsForAbsence);
            if (mayJoin && await TryJoinAsync(result, directory, cancellationToken).ConfigureAwait(false) is { } place)
                return new(place);
            if (!mayJoin && result.Founding != StartChoice.FoundAsListed)
                Report(result.State);
            if (result.Founding is { } founding)
                return founding;
            await PauseAsync(cancellationToken).ConfigureAwait(false);
            if (result.WaitsForAbsence)
                waited += TimeSpan.FromTicks(Math.Min(clock.GetElapsedTime(began).Ticks, LongestRound.Ticks));
        }
    }

    /// <summary>
    /// Goes on asking for a founder that waits for the others: members that were replaced since an earlier founding never dial it. Returns true
    /// if the founder must give up its attempt, and false if it has become final or has failed.
    /// </summary>
    public async Task<bool> WatchFounderAsync(OpenNode node, StartChoice attempt, CancellationToken cancellationToken)
    {
        using var ended = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        var rounds = AskUntilReplacedAsync(ended.Token);
        await Task.WhenAny(node.Own.BecameFinal, node.Runtime.Failure, rounds).ConfigureAwait(false);
        await ended.CancelAsync().ConfigureAwait(false);
        try
        {
            await rounds.ConfigureAwait(false);
            return !node.Own.Current.IsFinal;
        }
        catch (OperationCanceledException) when (!cancellationToken.IsCancellationRequested)
        {
            return false;
        }

        async Task AskUntilReplacedAsync(CancellationToken token)
        {
            while (true)
            {
                // The other founders need time to open their directories.
                await clock.DelayAsync(LongestPause, token).ConfigureAwait(false);
                var result = await AskAllAsync(node.Own.Current.Incarnation, token).ConfigureAwait(false);
                FailIfDataHasAppeared(node);
                if (result.Replaces(attempt))
                    return;
                // A listed founder runs already, and names the founders that it waits for.
                if (search.Kind == SearchKind.Shared)
                    Report(result.State);
            }
        }
    }

    public Task PauseAsync(CancellationToken cancellationToken)
    {
        var pause = _pause;
        _pause = pause * 2 < LongestPause ? pause * 2 : LongestPause;
        return clock.DelayAsync(pause, cancellationToken);
    }

    /// <summary>Logs a new state, and repeats an unchanged one as a warning once a minute.</summary>
    public void Report(string state)
    {
        var addresses = options.Join ?? string.Join(',', search.AddressesToAsk([]));
        if (state != _state)
        {
            NodeLog.Searching(logger, Self.Name, addresses, state);
            onState(_state = state);
        }

        if (clock.GetElapsedTime(_warnedAt) < WarningInterval)
            return;
        _warnedAt = clock.GetTimestamp();
        NodeLog.StillSearching(logger, Self.Name, addresses, state);
    }

    private static void FailIfDataHasAppeared(OpenNode founder)
    {
        try
        {
            founder.FailIfDisplaced();
            if (founder.Directory.HasForeignIdentity())
                founder.Runtime.Fail($"files were copied into data directory {founder.Directory.FullPath} while the node waited for the other "
                    + "founders: empty the directory, and copy them again before you start the node");
        }
        catch (Exception e) when (e is IOException or DataDirectoryException)
        {
            // The file is being copied. The next round reads it again.
        }
    }

    private async Task<SearchResult> AskAllAsync(ulong incarnation, CancellationToken cancellationToken)
    {
        var resolved = _join is null ? [] : await _join.ResolveAsync(cancellationToken).ConfigureAwait(false);
        var request = JoinRequest.ForSearch(Self, incarnation);
        var asked = search.AddressesToAsk(resolved).Select(address => AskAsync(address, request, cancellationToken));
        return search.Decide(resolved, await Task.WhenAll(asked).ConfigureAwait(false));
    }

    /// <summary>A copy of a member's settings would otherwise take the place of that member at its next restart.</summary>
    private async Task CheckOwnAddressAsync(PeerPort port, SearchResult result, CancellationToken cancellationToken)
    {
        port.CheckFree();
        if (!result.IsOnlyAttempt
            && (await AskAsync(Self.Address, JoinRequest.ForSearch(Self, 0), cancellationToken).ConfigureAwait(false)).Answer is not null)
            throw new RaftKvStartException($"another node runs at {Self.Address}, the address of {Self.Name}: stop it, or choose another name");
    }

    private async Task<SearchReply> AskAsync(string address, JoinRequest request, CancellationToken cancellationToken)
    {
        try
        {
            var answer = await JoinRequests.SendAsync(address, request, options.ElectionTimeout, security, cancellationToken).ConfigureAwait(false);
            if (answer?.Candidate is { } other
                && !(RaftKvOptions.IsName(other.Name) && HostPort.TryParse(other.Address, AddressUse.Advertise, out _, out _)))
                throw new JsonException();
            return answer is null ? new(address, null, "the node there is starting or stopping: try again", IsBusy: true) : new(address, answer);
        }
        catch (Exception e) when (e is IOException or SocketException or JsonException)
        {
            return new(address, null, e is JsonException ? "the program there is no RaftKv node of this version" : e.Message);
        }
    }

    /// <summary>
    /// Asks members for a place; null if none gives one. Some refusals end by themselves: DNS does not have the node's name yet, the member
    /// still has a connection to the node's previous process, or a group has no majority without that process.
    /// </summary>
    private async Task<Admission?> TryJoinAsync(SearchResult result, EmptyDirectory directory, CancellationToken cancellationToken)
    {
        var request = new JoinRequest(
            Self.Name,
            Self.Address,
            options.ClusterName,
            options.Groups == 0 ? null : options.Groups,
            Zone: options.Zone,
            Level: FeatureLevel.Current,
            Program: PeerVersions.Program,
            CommandsHash: CommandsRecord.HashOf(options.Commands.Names),
            Encryption: options.Encryption);
        RaftKvStartException? first = null;
        foreach (var address in result.Members.TakeWhile(_ => !directory.HasChanged))
        {
            var (_, answer, problem, _) = await AskAsync(address, request, cancellationToken).ConfigureAwait(false);
            if (answer is { Refusal: null, Members: { } record })
            {
                var members = record.ToMembership();
                NodeLog.Joined(logger, address, members.Find(Self.Name)!.Number, string.Join(", ", members.Members.Select(m => m.Name)));
                return new(answer.Cluster, answer.ClusterName, answer.Founders, answer.Groups, members, answer.Level);
            }

            var failure = CannotJoin(address, answer is null ? problem : answer.Refusal ?? "the answer has no list of members");
            if (result.IsOnlyAttempt || answer is { IsFinal: true })
                throw failure;
            first ??= failure;
        }

        if (first is not null)
            Report(first.Message);
        return null;
    }

    private RaftKvStartException CannotJoin(string member, string reason) => new($"node {Self.Name} cannot join the cluster of {member}: {reason}");
}
