using System.Diagnostics.CodeAnalysis;
using Microsoft.Extensions.Configuration;
using RaftKv.Engine;

namespace RaftKv.Hosting;

/// <summary>
/// The settings under one prefix, as the application's configuration sees them. A <see cref="SettingsWatcher"/> fills them.
/// </summary>
/// <remarks>
/// The source is its own provider, so its values stay when a <see cref="ConfigurationManager"/> builds its providers again.
/// </remarks>
[SuppressMessage("Design", "CA1001", Justification = "A configuration would dispose a provider that is built again. The semaphore has no handle.")]
internal sealed class SettingsSource(string tenant, byte[] prefix) : ConfigurationProvider, IConfigurationSource
{
    public string Tenant => tenant;

    public ReadOnlyMemory<byte> Prefix => prefix;

    /// <summary>Held by the source's watcher. Hosts can share a configuration, and two watchers could overtake each other.</summary>
    public SemaphoreSlim Watching { get; } = new(1);

    /// <summary>True after the first <see cref="Replace"/>.</summary>
    public bool IsLoaded { get; private set; }

    /// <summary>True once the cluster has answered that the tenant does not exist. The application may need a request to create it.</summary>
    public bool WasAbsent { get; set; }

    /// <summary>Returns the sources in a configuration, and in those that are chained into it.</summary>
    public static IEnumerable<SettingsSource> FindIn(IConfiguration configuration) =>
        ((configuration as IConfigurationRoot)?.Providers ?? []).SelectMany(provider => provider switch
        {
            SettingsSource source => [source],
            ChainedConfigurationProvider chained => FindIn(chained.Configuration),
            _ => [],
        });

    public IConfigurationProvider Build(IConfigurationBuilder builder) => this;

    /// <summary>Returns the names of the settings that are new, changed or missing in others.</summary>
    public IEnumerable<string> Differences(Dictionary<string, string?> settings) =>
        settings.Where(s => !Data.TryGetValue(s.Key, out var value) || value != s.Value).Select(s => s.Key)
            .Concat(Data.Keys.Where(name => !settings.ContainsKey(name)));

    /// <summary>Replaces all settings at once. If they differ, runs the application's callbacks and passes on their exceptions.</summary>
    public void Replace(Dictionary<string, string?> settings)
    {
        IsLoaded = true;
        if (!Differences(settings).Any())
            return;
        Data = settings;
        OnReload();
    }

    /// <summary>Returns the name of the source in logs and in the debug view of a configuration.</summary>
    public override string ToString() => $"'{PrintableText.OfKey(prefix)}' of tenant {tenant}";
}
