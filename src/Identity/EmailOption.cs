using Microsoft.AspNetCore.Identity;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Options;

namespace RaftKv.Identity;

/// <summary>Gives <see cref="UserOptions.RequireUniqueEmail"/> to the declaration of the users, which is older than the options.</summary>
/// <remarks>It is a hosted service because the host creates all of those before it starts the first. An import then needs no store.</remarks>
internal sealed class EmailOption : IHostedService
{
    private volatile IdentityOptions? _options;

    /// <summary>Null until the host starts or a store is created.</summary>
    public bool? IsUnique => _options?.User.RequireUniqueEmail;

    public IdentityOptions OptionsOf(IServiceProvider services) => _options = services.GetRequiredService<IOptions<IdentityOptions>>().Value;

    public EmailOption Read(IServiceProvider services)
    {
        OptionsOf(services);
        return this;
    }

    public Task StartAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StopAsync(CancellationToken cancellationToken) => Task.CompletedTask;
}
