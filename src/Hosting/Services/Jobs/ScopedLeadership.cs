using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using RaftKv.Hosting.Locks;

namespace RaftKv.Hosting.Jobs;

/// <summary>Provides the <see cref="Leadership"/> in the scope of a singleton.</summary>
internal sealed class ScopedLeadership
{
    private Leadership? _leadership;

    public static void Register(IServiceCollection services)
    {
        services.TryAddScoped(static _ => new ScopedLeadership());
        services.TryAddScoped(static scope => scope.GetRequiredService<ScopedLeadership>()._leadership ?? throw new InvalidOperationException(
            "A Leadership exists only in the scope of a service that AddRaftKvSingleton runs. Inject it there, and pass it on."));
    }

    public static void Set(IServiceProvider scope, Leadership leadership)
    {
        scope.GetRequiredService<ScopedLeadership>()._leadership = leadership;
        // A scope disposes its first object last. So the lock is held until all other objects are disposed.
        scope.GetRequiredService<Leadership>();
    }
}
