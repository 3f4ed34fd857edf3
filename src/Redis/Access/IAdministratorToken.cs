using RaftKv.Consensus.Tenants;

namespace RaftKv.Redis.Access;

/// <summary>A token of one node that the catalogue does not know, and that admits to every tenant. Thread-safe.</summary>
internal interface IAdministratorToken
{
    /// <summary>Returns the rights of this token; null for any other token. Does not wait for a disk.</summary>
    TokenGrant? FindKnown(byte[] token);

    /// <summary>True if the grant is that of the present token.</summary>
    bool IsValid(TokenGrant grant);

    /// <summary>Reads the token again.</summary>
    void Refresh();
}
