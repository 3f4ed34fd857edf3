using RaftKv.Consensus.Groups;
using RaftKv.Engine;
using RaftKv.Hosting.Node;
using RaftKv.Hosting.Requests;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Hosting.Cluster;

/// <summary>
/// Asks all members to read removed tokens again at once, and collects their answers. The removal does not depend on it: a member that
/// misses the question ends the token with its <see cref="TokenConfirmations"/>. Thread-safe.
/// </summary>
/// <remarks>Invariant: a member that confirms a removal has ended the token's connections and requests (<c>RuleTableTests</c>).</remarks>
internal sealed class TokenRemovals(TenantTokens tokens, NodeLink link, RaftKvOptions options, ClientClock clock)
{
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(3), RetryPause = TimeSpan.FromMilliseconds(100);

    /// <inheritdoc cref="TenantTokens.AnnounceRemovalAsync"/>
    public async Task<IReadOnlyList<string>> AnnounceAsync(string name, CancellationToken cancellationToken)
    {
        using var limit = new TimeLimit(Patience, clock, cancellationToken);
        var members = link.Node.Runtime.Members.Members;
        var answers = await Task.WhenAll(members.Select(member => AskAsync(member, name, limit.Token))).ConfigureAwait(false);
        return [.. members.Where((_, index) => !answers[index]).Select(static member => member.Name)];
    }

    /// <summary>Reads the tokens with a name, or of a tenant with that name, again. False if the meta group does not answer in time.</summary>
    public async Task<bool> ConfirmAsync(string name, CancellationToken cancellationToken)
    {
        using var limit = new TimeLimit(Patience, clock, cancellationToken);
        var known = tokens.Confirmations.Tokens.Where(grant => grant.Name == name || grant.Tenant == name)
            .OrderBy(static grant => grant.Name, StringComparer.Ordinal);
        try
        {
            return !(await Task.WhenAll(known.Select(grant => tokens.TryCheckAsync(grant, limit.Token))).ConfigureAwait(false)).Contains(false);
        }
        catch (OperationCanceledException)
        {
            return false;
        }
    }

    private async Task<bool> AskAsync(Member member, string name, CancellationToken cancellationToken)
    {
        var node = link.Node;
        if (member.Number == node.Own.Current.Number)
            return !cancellationToken.IsCancellationRequested && await ConfirmAsync(name, cancellationToken).ConfigureAwait(false);
        var request = new JoinRequest("", "", MemberOf: node.Own.Current.Cluster, RemovedTokens: name);
        try
        {
            // A node answers only two such questions at a time, and gives the others an empty answer.
            while (node.CanAskAddresses && node.Runtime.IsConnected(member.Number) && !cancellationToken.IsCancellationRequested)
            {
                var asking = JoinRequests.TrySendAsync(member.Address, request, options.ElectionTimeout, node.Security, cancellationToken);
                if (await asking.ConfigureAwait(false) is { } answer)
                    return answer.ConfirmedBy == member.Number;
                await clock.DelayAsync(ClientClock.Jitter(RetryPause), cancellationToken).ConfigureAwait(false);
            }
        }
        catch (OperationCanceledException)
        {
            // The member is silent.
        }

        return false;
    }
}
