using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;

#pragma warning disable SYSLIB0066 // a host that starts asks for this service first, which creates all validators of options

namespace RaftKv.Hosting;

/// <summary>Runs an action before a host creates its validators of options. The host has no event for that moment.</summary>
/// <remarks>
/// The hook stands in for the host's <see cref="IStartupValidator"/>, and returns it. A later registration takes that place. The action then
/// runs at the last earlier moment, when the new host reads its own options.
/// Invariant: the action runs before any validator is created, in each order of the registrations (<c>AppSettingsTests</c>).
/// </remarks>
internal static class ValidatorHook
{
    public static void AddTo(IServiceCollection services, Action<IServiceProvider> action)
    {
        var earlier = FindValidator(services);
        var hook = ServiceDescriptor.Singleton(provider =>
        {
            action(provider);
            // Without a validator, the host expects null.
            return earlier is null ? provider.GetServices<IAsyncStartupValidator>().OfType<IStartupValidator>().FirstOrDefault()!
                : (IStartupValidator)(earlier.ImplementationInstance ?? earlier.ImplementationFactory?.Invoke(provider)
                    ?? ActivatorUtilities.CreateInstance(provider, earlier.ImplementationType!));
        });
        services.Add(hook);

        // The library references only the abstractions of hosting, which lack HostOptions. The trimmer follows this constant name.
        const string OfHost = "Microsoft.Extensions.Options.IConfigureOptions`1[[Microsoft.Extensions.Hosting.HostOptions, "
            + "Microsoft.Extensions.Hosting]], Microsoft.Extensions.Options";
        if (Type.GetType(OfHost) is not { } configuresHost)
            return;
        services.AddSingleton(configuresHost, provider => new ConfigureOptions<object>(_ =>
        {
            if (FindValidator(services) != hook)
                action(provider);
        }));
    }

    private static ServiceDescriptor? FindValidator(IServiceCollection services) =>
        services.LastOrDefault(static service => !service.IsKeyedService && service.ServiceType == typeof(IStartupValidator));
}
