using System.Text;

namespace RaftKv.Hosting;

/// <summary>The keys of Data Protection in the catalogue. They outlive the drop of their tenant, because a restore can bring it back.</summary>
internal static class KeyRingRecords
{
    public static string PrefixOf(string? tenant) => $"key-ring/{tenant}/";

    /// <summary>Makes the update that gives a name to a new tenant delete the keys of the former one, whose cookies would stay valid.</summary>
    public static async Task ClearKeyRingAsync(this Catalogue catalogue, CatalogueUpdate update, string tenant, CancellationToken cancellationToken)
    {
        await foreach (var key in catalogue.ScanKeysAsync(Encoding.UTF8.GetBytes(PrefixOf(tenant)), cancellationToken).ConfigureAwait(false))
            update.Delete(key);
    }
}
