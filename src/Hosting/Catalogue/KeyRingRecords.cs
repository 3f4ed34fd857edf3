using System.Text;

namespace RaftKv.Hosting;

/// <summary>The keys of Data Protection in the catalogue. They outlive the drop of their tenant, because a restore can bring it back.</summary>
internal static class KeyRingRecords
{
    /// <summary>Begins the id of a key, and of no other element.</summary>
    public const string KeyIdPrefix = "key-";

    public static string PrefixOf(string? tenant) => $"key-ring/{tenant}/";

    /// <summary>Makes the update that gives a name to a new tenant delete the keys of the former one, whose cookies would stay valid.</summary>
    /// <remarks>Revocations stay, because a restore can bring their keys back.</remarks>
    public static async Task ClearKeyRingAsync(this Catalogue catalogue, CatalogueUpdate update, string tenant, CancellationToken cancellationToken)
    {
        var keys = Encoding.UTF8.GetBytes(PrefixOf(tenant) + KeyIdPrefix);
        await foreach (var key in catalogue.ScanKeysAsync(keys, cancellationToken).ConfigureAwait(false))
            update.Delete(key);
    }
}
