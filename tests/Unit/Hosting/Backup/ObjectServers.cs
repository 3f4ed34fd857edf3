using RaftKv.Tests.Harness.Backup;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting.Backup;

/// <summary>The object stores that the tests of a class share. Each starts at its first use.</summary>
public sealed class ObjectServers : IAsyncLifetime
{
    private readonly Dictionary<string, ObjectServer> _started = [];

    /// <summary>Returns the server of a scheme, or skips the test.</summary>
    public async Task<ObjectServer> GetAsync(string scheme)
    {
        Skip.If(ObjectServer.IsMissing(scheme), ObjectServer.HowToInstall);
        return _started.GetValueOrDefault(scheme) ?? (_started[scheme] = await ObjectServer.StartAsync(scheme));
    }

    public Task InitializeAsync() => Task.CompletedTask;

    public Task DisposeAsync() => Task.WhenAll(_started.Values.Select(server => server.DisposeAsync().AsTask()));
}
