using System.Text.Json.Serialization.Metadata;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Hosting;
using RaftKv.Hosting.Indexes;
using RaftKv.Hosting.Jobs;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Hosting;

/// <summary>Declares the record sets of an application. The calls can come before or after <c>AddRaftKv</c> or <c>AddRaftKvClient</c>.</summary>
public static class RaftKvRecordServiceCollectionExtensions
{
    /// <summary>Declares a record set for all present and future tenants. <see cref="Tenant.Records{T}()"/> opens it.</summary>
    /// <remarks>See <see cref="TenantDirectory.DeclareRecords"/>. Neither the start nor the readiness waits for a build.</remarks>
    /// <param name="services">Services of the application.</param>
    /// <param name="prefix">Text that precedes the key of each record, such as <c>member/</c>.</param>
    /// <param name="type">Type of the records, from a <c>JsonSerializerContext</c>.</param>
    /// <param name="configure">Declares the indexes and rewrites. It runs within this call.</param>
    /// <exception cref="ArgumentException">The prefix or an index is not allowed, or the prefix overlaps that of another set.</exception>
    public static IServiceCollection AddRaftKvRecords<T>(
        this IServiceCollection services, string prefix, JsonTypeInfo<T> type, Action<RecordSetBuilder<T>>? configure = null)
    {
        ArgumentNullException.ThrowIfNull(services);
        var set = RecordSetBuilder<T>.Build(prefix, type, configure);
        var overlap = services.Where(service => service.ServiceType == typeof(DeclaredSet))
            .Select(service => ((DeclaredSet)service.ImplementationInstance!).Keys.Prefix)
            .FirstOrDefault(other => other.StartsWith(prefix, StringComparison.Ordinal) || prefix.StartsWith(other, StringComparison.Ordinal));
        if (overlap is not null)
            throw new ArgumentException($"The records '{prefix}' overlap the declared records '{overlap}'.", nameof(prefix));
        services.TryAddSingleton(static provider => new Declarations(provider));
        return services.AddSingleton(set).AddHostedService(static provider => provider.GetRequiredService<Declarations>());
    }

    /// <summary>Puts the declarations into force before the application gets a tenant, which it can do before the host starts.</summary>
    internal static IServiceProvider WithRecords(this IServiceProvider provider)
    {
        provider.GetService<Declarations>();
        return provider;
    }

    private sealed class Declarations : IHostedService, IDisposable
    {
        private readonly List<TenantDirectory.Declaration> _all;

        public Declarations(IServiceProvider provider)
        {
            var tenants = provider.GetService<RaftKvNode>()?.Tenants ?? provider.GetService<RaftKvClient>()?.Tenants
                ?? throw new InvalidOperationException("AddRaftKvRecords needs AddRaftKv or AddRaftKvClient.");
            _all = [.. provider.GetServices<DeclaredSet>().Select(set => new TenantDirectory.Declaration(tenants, set))];
        }

        public Task StartAsync(CancellationToken cancellationToken)
        {
            if (!BuildHost.IsRunning)
                _all.ForEach(declaration => declaration.Start());
            return Task.CompletedTask;
        }

        // Services that stop later still write records.
        public Task StopAsync(CancellationToken cancellationToken) => Task.CompletedTask;

        public void Dispose() => _all.ForEach(declaration => declaration.Dispose());
    }
}
