using System.Diagnostics.CodeAnalysis;
using Microsoft.AspNetCore.DataProtection;
using Microsoft.AspNetCore.DataProtection.KeyManagement;
using Microsoft.AspNetCore.DataProtection.KeyManagement.Internal;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Options;
using RaftKv.Hosting;
using RaftKv.Hosting.Node;

namespace RaftKv.Caching;

/// <summary>Stores the keys of Data Protection in RaftKv.</summary>
public static class RaftKvDataProtectionBuilderExtensions
{
    /// <summary>
    /// Stores the keys in the cluster, so that every instance of the application can read the cookies and tokens of the
    /// others, also after a restart. Backups of the default tenant have the keys. Neither FLUSHALL nor a restore removes one.
    /// </summary>
    /// <remarks>
    /// The instances need the same <c>SetApplicationName</c>. RaftKv does not encrypt the keys: add
    /// <c>ProtectKeysWithCertificate</c> if other programs can read the data directory or the tenant.
    /// </remarks>
    /// <param name="builder">Result of <c>services.AddDataProtection()</c>, in an application with <c>AddRaftKv</c>.</param>
    public static IDataProtectionBuilder PersistKeysToRaftKv(this IDataProtectionBuilder builder)
    {
        ArgumentNullException.ThrowIfNull(builder);
        var services = builder.Services;
        services.AddOptions<KeyManagementOptions>().Configure<Tenant>(
            (options, tenant) => options.XmlRepository = new DataProtectionKeys(new KeyRingStore(tenant, KeyRingStore.OpenCatalogue(tenant))));
        // Data Protection has no call that loads its ring again, so its provider is wrapped.
        if (services.LastOrDefault(s => s.ServiceType == typeof(IKeyRingProvider) && !s.IsKeyedService)?.ImplementationType is { } type)
            services.Replace(ServiceDescriptor.Singleton(provider => Watch(provider, type)));
        return builder;
    }

    private static IKeyRingProvider Watch(
        IServiceProvider services, [DynamicallyAccessedMembers(DynamicallyAccessedMemberTypes.PublicConstructors)] Type original)
    {
        // The application can have chosen another repository afterwards.
        return services.GetRequiredService<IOptions<KeyManagementOptions>>().Value.XmlRepository is not DataProtectionKeys keys ? Create()
            : new WatchedKeyRing(
                Create,
                services.GetRequiredService<IKeyManager>(),
                keys.Store,
                services.GetRequiredService<Tenant>(),
                ForgivingLoggerFactory.CreateLogger<WatchedKeyRing>(services),
                services.GetService<Hosting.Tenants.TenantDirectory>()?.Parts.Clients.Stopping ?? default);

        IKeyRingProvider Create() => (IKeyRingProvider)ActivatorUtilities.CreateInstance(services, original);
    }
}
