using System.Text;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine;
using RaftKv.Engine.State.Sessions;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Hosting.Remote;

/// <summary>The access tokens of clients: those of the catalogue, and administrators' tokens from the node's configuration. Thread-safe.</summary>
internal sealed class PortTokens(TenantTokens stored)
{
    private const int ShortestToken = 16;

    private volatile string[] _hashes = [];

    /// <summary>Replaces the configured tokens by the lines of a text.</summary>
    /// <exception cref="InvalidDataException">The text has no token, or one that could be guessed.</exception>
    public void Configure(string text)
    {
        var tokens = new SecretText(text, ShortestToken);
        _hashes = tokens.Problem is { } problem ? throw new InvalidDataException($"the token file {problem}")
            : [.. tokens.Secrets.Select(static line => HashOf(line.Text))];
    }

    /// <summary>Returns the rights of a client; null if its token opens no keys.</summary>
    /// <exception cref="UnavailableException">This node does not know the token, and the meta group does not answer.</exception>
    public async Task<TokenGrant?> FindAsync(ClientHello hello)
    {
        if (HashOf(hello.Token) is var hash && _hashes.Contains(hash))
            return new TokenGrant("admin-token", TokenRole.Administrator) { Hash = hash };
        var grant = await stored.FindTokenAsync(hello.Token, hello.Tenant, isLocal: true, default).ConfigureAwait(false)
            ?? await stored.FindTokenAsync(hello.Token, hello.Tenant, isLocal: false, default).ConfigureAwait(false);
        // Only the record of its own tenant shows that a token is not that of an earlier tenant with the same name.
        if (grant?.Tenant is { } own && own != hello.Tenant)
            return await FindAsync(hello with { Tenant = own }).ConfigureAwait(false);
        return grant is { Role: not TokenRole.Metrics, TenantId: < OwnedSession.Administrator } ? grant : null;
    }

    public Task<bool> IsStillValidAsync(TokenGrant grant) =>
        grant is { Key: null, Tenant: null } ? Task.FromResult(_hashes.Contains(grant.Hash)) : stored.IsStillValidAsync(grant, default);

    private static string HashOf(string token) => TenantRecord.HashOf(Encoding.UTF8.GetBytes(token));
}
