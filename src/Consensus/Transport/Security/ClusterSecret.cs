using System.Security.Cryptography;
using System.Text;
using RaftKv.Engine;
using RaftKv.Engine.Sockets;

namespace RaftKv.Consensus.Transport.Security;

/// <summary>
/// Secret that all nodes of a cluster share. A node proves that it knows the secret with an HMAC over the certificates of both ends of a TLS
/// connection. So a program between two nodes, which has a certificate of its own, cannot pass a proof on.
/// Invariant: a proof is valid for one connection, one direction and the two certificates that its ends see (PeerIdentityTests).
/// </summary>
internal sealed class ClusterSecret
{
    /// <summary>Length of the random number that each end adds.</summary>
    public const int NonceBytes = 32;

    /// <summary>Length of a proof.</summary>
    public const int ProofBytes = HMACSHA256.HashSizeInBytes;

    private const int MinCharacters = 32;
    private const string Remedy = "create one with: openssl rand -hex 32";

    private readonly byte[] _key;

    public ClusterSecret(SecretLine line) => _key = Encoding.UTF8.GetBytes(line.Text);

    /// <summary>Reads a file with one secret a line. This node authenticates with the first secret and accepts any of them from a peer.</summary>
    /// <exception cref="InvalidDataException">The file has no valid secret. The message does not contain its content.</exception>
    /// <exception cref="IOException">The file cannot be read.</exception>
    /// <exception cref="UnauthorizedAccessException">The file cannot be read.</exception>
    public static SecretText ReadFile(string path)
    {
        var text = new SecretText(CertificateFiles.ReadText(path), MinCharacters);
        return text.Problem is { } problem ? throw new InvalidDataException($"{path} {problem}; it needs the cluster's secret: {Remedy}") : text;
    }

    /// <summary>Computes the proof of one end.</summary>
    public byte[] Prove(in ProofContext context, bool isDialler)
    {
        byte[] covered =
        [
            .. "raftkv member 1 "u8, isDialler ? (byte)'d' : (byte)'a',
            .. context.AcceptorNonce, .. context.DiallerNonce, .. context.AcceptorCertificate, .. context.DiallerCertificate,
        ];
        return HMACSHA256.HashData(_key, covered);
    }

    /// <summary>True if the other end knows this secret.</summary>
    public bool IsProven(in ProofContext context, bool isDialler, ReadOnlySpan<byte> proof) =>
        CryptographicOperations.FixedTimeEquals(Prove(context, isDialler), proof);
}

/// <summary>What a proof covers: a random number of each end, and the SHA-256 of each certificate.</summary>
internal readonly ref struct ProofContext
{
    public required ReadOnlySpan<byte> AcceptorNonce { get; init; }

    public required ReadOnlySpan<byte> DiallerNonce { get; init; }

    public required ReadOnlySpan<byte> AcceptorCertificate { get; init; }

    public required ReadOnlySpan<byte> DiallerCertificate { get; init; }
}
