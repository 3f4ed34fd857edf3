using System.Collections.Concurrent;
using Microsoft.AspNetCore.SignalR;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using RaftKv.AspNetCore;
using RaftKv.AspNetCore.Hubs;
using RaftKv.Testing;
using Xunit;

namespace RaftKv.Tests.Unit.Web;

/// <summary>The backplane of one instance, without a web server. It runs in a simulation.</summary>
internal sealed class HubInstance : ILoggerProvider, ILogger
{
    private readonly ServiceProvider _services;

    public HubInstance(TestNode node, long maxUnreadBytes = long.MaxValue)
    {
        var services = new ServiceCollection().AddLogging(logging => logging.AddProvider(this)).AddSingleton(node.Node);
        services.AddSingleton(new UnreadMessages(maxUnreadBytes));
        _services = services.AddSignalR().AddRaftKv().Services.BuildServiceProvider();
        Assert.True(Backplane.StartAsync(default).IsCompletedSuccessfully);
    }

    public Backplane Backplane => _services.GetRequiredService<Backplane>();

    public HubLifetimeManager<Hub> Hub => ManagerOf<Hub>();

    /// <summary>Numbers of the warnings and errors.</summary>
    public ConcurrentQueue<int> Events { get; } = [];

    public HubLifetimeManager<THub> ManagerOf<THub>()
        where THub : Hub => _services.GetRequiredService<HubLifetimeManager<THub>>();

    /// <summary>Connects a client whose connection has this id.</summary>
    public async Task<HubPeer> ConnectAsync(string id, string? user = null)
    {
        var peer = new HubPeer(id, Hub) { UserIdentifier = user };
        await Hub.OnConnectedAsync(peer);
        return peer;
    }

    public ILogger CreateLogger(string categoryName) => this;

    public IDisposable? BeginScope<TState>(TState state)
        where TState : notnull => null;

    public bool IsEnabled(LogLevel logLevel) => logLevel >= LogLevel.Warning;

    public void Log<TState>(LogLevel logLevel, EventId eventId, TState state, Exception? exception, Func<TState, Exception?, string> formatter) =>
        Events.Enqueue(eventId.Id);

    public void Dispose() => _services.Dispose();
}
