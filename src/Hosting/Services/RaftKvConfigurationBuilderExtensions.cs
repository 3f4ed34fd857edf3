using Microsoft.Extensions.Configuration;
using RaftKv.Consensus.Tenants;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Hosting;

/// <summary>Adds keys of the cluster to the configuration of an application.</summary>
public static class RaftKvConfigurationBuilderExtensions
{
    /// <summary>
    /// Adds the keys with a prefix as settings, and reloads them when they change. With the prefix <c>settings:</c>, the key
    /// <c>settings:Shop:Limit</c> is the setting <c>Shop:Limit</c>. The application also needs <c>services.AddRaftKv()</c>: without a node,
    /// the source stays empty.
    /// </summary>
    /// <remarks>
    /// <para><b>Start.</b> The source is empty until the host starts, also between <c>Build()</c> and <c>Run()</c>. So it cannot set options
    /// of the node itself. The host then starts the node and reads the settings, before it creates its hosted services and validates options.
    /// It waits up to 5 s for the cluster. Then it takes the values that this node has seen last, or its replica's, and starts in any case
    /// within 15 s after the node. If a new node has not found its cluster in 20 s, the host starts without the settings, which follow later.
    /// The thread that starts the host is blocked meanwhile, and only a stop of the application ends that early, not <c>StartupTimeout</c>.
    /// The last values are in a file of the data directory, which is encrypted if the directory is.</para>
    /// <para><b>Changes.</b> A reload follows 200 ms after a change, and has all changes up to then. While the host runs, a setting never
    /// returns to an older value. Keys of one transaction appear together, unless the keys change so often that four reads in a row
    /// differ. The last values stay while the cluster does not answer, and while the tenant does not exist.
    /// <see cref="IConfigurationRoot.Reload"/> reads nothing. An exception of a change callback is logged without its message, which can
    /// contain a value.</para>
    /// <para><b>Keys.</b> Collections, locks, and keys or values that are not UTF-8 are left out. Of keys that differ only in case, the first
    /// in byte order counts: <c>Limit</c> before <c>limit</c>. With more than 5,000 keys, or 1 MiB of keys and values, the source logs an
    /// error and keeps its last values.</para>
    /// <para>Add the source before the host starts: to the host's configuration, or to one that is chained into it as a whole, not as a
    /// section.</para>
    /// </remarks>
    /// <param name="builder">Configuration of the application. Later sources override earlier ones.</param>
    /// <param name="prefix">Prefix of the keys, with a separator such as <c>:</c> or <c>/</c> at its end. Its case matters. It can be empty
    /// for a tenant other than the default one.</param>
    /// <param name="tenant">Name of the tenant; null for the default tenant. The source does not create it.</param>
    /// <exception cref="ArgumentException">The prefix or the name is not allowed.</exception>
    public static IConfigurationBuilder AddRaftKv(this IConfigurationBuilder builder, string prefix, string? tenant = null)
    {
        ArgumentNullException.ThrowIfNull(builder);
        var encoded = StrictText.Encode(prefix, nameof(prefix));
        tenant ??= TenantRecord.Default;
        if (!TenantDirectory.IsName(tenant))
            throw new ArgumentException($"A tenant's name has {RaftKvOptions.NameRule}.", nameof(tenant));
        // The default tenant also has sessions and the keys of Data Protection.
        if (prefix.Length == 0 ? tenant == TenantRecord.Default : char.IsLetterOrDigit(prefix[^1]))
            throw new ArgumentException(
                "The prefix must end with a separator, as \"settings:\" does. It can be empty only for a tenant other than the default one.",
                nameof(prefix));
        return builder.Add(new SettingsSource(tenant, encoded));
    }
}
