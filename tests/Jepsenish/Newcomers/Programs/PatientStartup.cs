using Microsoft.AspNetCore.Hosting;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using RaftKv.Hosting;

namespace RaftKv.Tests.Jepsenish.Newcomers.Programs;

/// <summary>
/// Adapts the README's example without a change of its text. Requests may take as long as an emulator needs. The end of the input stops the
/// application, because a test cannot send Ctrl-C on every system.
/// </summary>
public sealed class PatientStartup : IHostingStartup
{
    public void Configure(IWebHostBuilder builder) => builder.ConfigureServices(services => services
        .Configure<RaftKvOptions>(options => options.RequestTimeout = TimeSpan.FromMinutes(3))
        .AddHostedService(provider => new InputWatcher(provider.GetRequiredService<IHostApplicationLifetime>())));

    private sealed class InputWatcher(IHostApplicationLifetime lifetime) : BackgroundService
    {
        protected override async Task ExecuteAsync(CancellationToken stoppingToken)
        {
            await Task.Run(Console.In.ReadToEnd, stoppingToken).WaitAsync(stoppingToken);
            lifetime.StopApplication();
        }
    }
}
