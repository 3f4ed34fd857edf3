using System.Security.Cryptography;
using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Engine;

namespace RaftKv.Hosting.Tenants;

/// <summary>
/// Signs the id of a write for the tenant that sent it. A receipt is the id, a dot and the signature, and is valid at every node. Thread-safe.
/// Invariant: a receipt is valid for one write and one tenant only (<c>OutcomeApiTests</c>).
/// </summary>
/// <remarks>
/// All tenants share a node's session, so its ids can be guessed. A question for an outcome cancels a write that is not applied yet.
/// </remarks>
internal sealed class WriteReceipts(Catalogue catalogue)
{
    private const int KeyBytes = 32, SignatureBytes = 16;

    private readonly Lock _gate = new();
    private volatile byte[]? _key;
    private Task? _firstAttempt;
    private Task _latestAttempt = Task.CompletedTask;

    /// <summary>Reads the id in a receipt, without a check of the signature. False if the text has none.</summary>
    public static bool TryReadId(string receipt, out RequestId id) => RequestId.TryParse(receipt.Split('.')[0], out id);

    /// <summary>Reads the cluster's key, unless this node has it. The first call in a cluster draws the key, which never changes.</summary>
    /// <returns>The first attempt. Later ones run in the background, so a meta group that hangs delays writes once.</returns>
    public Task LoadKeyAsync()
    {
        if (_key is not null)
            return Task.CompletedTask;
        lock (_gate)
        {
            if (_latestAttempt.IsCompleted)
                _latestAttempt = TryLoadKeyAsync();
            return _firstAttempt ??= _latestAttempt;
        }
    }

    /// <summary>Returns the receipt of a write; null if the key is not loaded.</summary>
    public string? Sign(uint tenant, RequestId id) => _key is { } key
        ? $"{id}.{Convert.ToHexStringLower(HMACSHA256.HashData(key, Encoding.UTF8.GetBytes($"{tenant}/{id}")).AsSpan(0, SignatureBytes))}"
        : null;

    /// <summary>True if a node has signed the receipt for this tenant.</summary>
    /// <exception cref="UnavailableException">The meta group did not answer.</exception>
    public async Task<bool> IsValidAsync(uint tenant, string receipt, CancellationToken cancellationToken)
    {
        if (_key is null && await ReadKeyAsync(cancellationToken).ConfigureAwait(false) is { } key)
            _key = key;
        return TryReadId(receipt, out var id) && Sign(tenant, id) is { } expected
            && CryptographicOperations.FixedTimeEquals(Encoding.UTF8.GetBytes(expected), Encoding.UTF8.GetBytes(receipt));
    }

    private async Task TryLoadKeyAsync()
    {
        try
        {
            _key = (await catalogue.UpdateAsync(update => PrepareKeyAsync(update, default), default).ConfigureAwait(false)).Value;
        }
        catch (RaftKvException)
        {
            // Writes run without receipts. A full cluster can refuse the key, and must still accept deletions.
        }
    }

    private async Task<byte[]?> ReadKeyAsync(CancellationToken cancellationToken) =>
        (await catalogue.ReadAsync(CatalogueKeys.ReceiptKey, static value => value.ToArray(), cancellationToken).ConfigureAwait(false))?.Record;

    private async Task<byte[]> PrepareKeyAsync(CatalogueUpdate update, CancellationToken cancellationToken)
    {
        if (await ReadKeyAsync(cancellationToken).ConfigureAwait(false) is { } known)
            return known;
        var key = Ambient.RandomBytes(KeyBytes);
        update.Require(CatalogueKeys.ReceiptKey, 0).Put(CatalogueKeys.ReceiptKey, key);
        return key;
    }
}
