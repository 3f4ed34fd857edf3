using System.Net;
using System.Text;
using RaftKv.Consensus.Tenants;
using RaftKv.Engine;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Hosting.Ports;

/// <summary>The check of one access token that a client shows, at any port. Used by one thread at a time.</summary>
/// <remarks>
/// Invariant: an address above its limit learns nothing about a configured token that a person has chosen (SignInTests).
/// Invariant: the limit keeps out no generated token, because those cannot be guessed (SignInTests).
/// </remarks>
internal sealed class SignIn
{
    public const string TooMany = "too many wrong tokens came from this address";

    private readonly LoginLimiter _limiter;
    private readonly IPAddress? _address;

    /// <summary>Makes the checks that need neither the catalogue nor a disk.</summary>
    public SignIn(LoginLimiter limiter, AdministratorToken? configured, IPAddress? address, byte[] token)
    {
        (_limiter, _address, Token) = (limiter, address, token);
        IsLimited = limiter.IsRefused(address, token);
        Grant = IsLimited && !SecretText.IsRandomBytes(Encoding.UTF8.GetString(token)) ? null : configured?.Find(token);
        // A guess counts at once: its sender need not wait for the catalogue to learn that it was wrong.
        if (Grant is not null || !GeneratedToken.HasForm(token))
            Complete(null);
    }

    public byte[] Token { get; }

    /// <summary>The rights of the token; null unless it has been found valid.</summary>
    public TokenGrant? Grant { get; private set; }

    /// <summary>The former rights of a token that <see cref="CompleteAsync"/> has found expired; otherwise null.</summary>
    public TokenGrant? Expired { get; private set; }

    /// <summary>True if the client must be told to try again later, and not that its token is wrong.</summary>
    public bool IsLimited { get; private set; }

    /// <summary>True if the client is limited whatever the catalogue says.</summary>
    public bool IsRefused => IsLimited && !GeneratedToken.HasForm(Token);

    /// <summary>Ends the check with the rights that the catalogue gives the token, or null. Returns <see cref="Grant"/>.</summary>
    public TokenGrant? Complete(TokenGrant? stored)
    {
        Grant = stored ?? Grant;
        IsLimited &= Grant is null;
        if (Grant is not null)
            _limiter.OnValid(Token);
        else if (!IsLimited)
            _limiter.OnWrong(_address, Token);
        return Grant;
    }

    /// <summary>Ends the check, and reads the catalogue if necessary. Returns <see cref="Grant"/>.</summary>
    /// <param name="stored">The tokens of the catalogue; null if there are none.</param>
    /// <param name="tenant">Tenant that the client wants to use; null for none.</param>
    /// <param name="proof">What must show that the token has not been removed.</param>
    /// <param name="cancellationToken">Ends the wait.</param>
    /// <exception cref="UnavailableException">The meta group did not answer, so the token may be valid.</exception>
    public async Task<TokenGrant?> CompleteAsync(TenantTokens? stored, string? tenant, TokenProof proof, CancellationToken cancellationToken)
    {
        if (Grant is not null || IsRefused || stored is null)
            return Complete(null);
        var text = Encoding.UTF8.GetString(Token);
        var trustsReplica = proof == TokenProof.Replica || (proof == TokenProof.Confirmation && !stored.IsLeaderReachable);
        var found = trustsReplica || IsLimited ? await FindAsync(isLocal: true).ConfigureAwait(false) : null;
        if (found is null && IsLimited)
            return null;
        if (found is not null && trustsReplica && (proof == TokenProof.Replica || stored.Confirmations.IsConfirmed(found)))
            return Complete(found);
        found = await FindAsync(isLocal: false).ConfigureAwait(false);
        // The answer can be older than a confirmation may be.
        if (found is not null && !stored.Confirmations.IsConfirmed(found))
            throw new UnavailableException(UnavailableCause.NoLeader, $"The token cannot be checked now: {TokenConfirmations.Missing}.");
        if (Complete(found) is null)
            Expired = await stored.FindExpiredTokenAsync(text, cancellationToken).ConfigureAwait(false);
        return Grant;

        async Task<TokenGrant?> FindAsync(bool isLocal)
        {
            var grant = await stored.FindTokenAsync(text, tenant, isLocal, cancellationToken).ConfigureAwait(false);
            // Only the record of its own tenant shows that a token is not that of an earlier tenant with the same name.
            return grant?.Tenant is { } own && own != tenant
                ? await stored.FindTokenAsync(text, own, isLocal, cancellationToken).ConfigureAwait(false) : grant;
        }
    }
}
