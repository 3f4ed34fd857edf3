using System.Net;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Orleans.Configuration;
using RaftKv.Tests.Harness;
using StackExchange.Redis;
using Xunit;

namespace RaftKv.Tests.Libraries;

[Collection(Servers.Name)]
[Trait(Tier.Name, Tier.Wide.Redis)]
public sealed class OrleansTests(Servers servers)
{
    private const int Grains = 30;

    public interface ICounter : IGrainWithIntegerKey
    {
        Task<int> IncrementAsync();

        Task StartReminderAsync();

        Task<bool> WasRemindedAsync();
    }

    [Fact]
    public async Task Orleans_keeps_members_grains_their_state_and_reminders_when_a_silo_stops()
    {
        using IHost first = CreateSilo(0), second = CreateSilo(1), third = CreateSilo(2);
        IHost[] silos = [first, second, third];
        foreach (var silo in silos)
            await silo.StartAsync();
        var management = first.Services.GetRequiredService<IGrainFactory>().GetGrain<IManagementGrain>(0);
        await Servers.UntilAsync("the silos know each other", async () => (await management.GetHosts(onlyActive: true)).Count == silos.Length);

        // A second activation of a grain would repeat a number, or fail to write its state.
        var counts = await Task.WhenAll(silos.SelectMany(CountersOf).Select(counter => counter.IncrementAsync()));
        Assert.Equal(Enumerable.Range(1, silos.Length).SelectMany(count => Enumerable.Repeat(count, Grains)), counts.Order());

        await Task.WhenAll(CountersOf(third).Select(counter => counter.StartReminderAsync()));
        await third.StopAsync();
        await Servers.UntilAsync("the silo has left", async () => (await management.GetHosts(onlyActive: true)).Count == 2);
        Assert.All(await Task.WhenAll(CountersOf(second).Select(counter => counter.IncrementAsync())), count => Assert.Equal(4, count));
        foreach (var counter in CountersOf(first))
            await Servers.UntilAsync("the reminder fires", counter.WasRemindedAsync);
        await second.StopAsync();
        await first.StopAsync();
    }

    private static IEnumerable<ICounter> CountersOf(IHost silo) =>
        Enumerable.Range(0, Grains).Select(key => silo.Services.GetRequiredService<IGrainFactory>().GetGrain<ICounter>(key));

    private IHost CreateSilo(int node)
    {
        var builder = Host.CreateEmptyApplicationBuilder(settings: null);
        builder.UseOrleans(silo => silo
            .ConfigureEndpoints(IPAddress.Loopback, FreePorts.Take(), gatewayPort: 0)
            .Configure<SiloMessagingOptions>(options => options.ResponseTimeout = Servers.Patience)
            .Configure<ReminderOptions>(options => options.MinimumReminderPeriod = TimeSpan.FromSeconds(1))
            .UseRedisClustering(options => options.ConfigurationOptions = Connect())
            .UseRedisGrainDirectoryAsDefault(options => options.ConfigurationOptions = Connect())
            .UseRedisReminderService(options => options.ConfigurationOptions = Connect())
            .AddRedisGrainStorageAsDefault(options => options.ConfigurationOptions = Connect()));
        return builder.Build();

        ConfigurationOptions Connect() => ConfigurationOptions.Parse(servers.AddressOf(node));
    }

    public sealed class Counter([PersistentState("count")] IPersistentState<int> count) : Grain, ICounter, IRemindable
    {
        private const string Reminder = "tick";

        private bool _wasReminded;

        public async Task<int> IncrementAsync()
        {
            count.State++;
            await count.WriteStateAsync();
            return count.State;
        }

        public Task StartReminderAsync() => this.RegisterOrUpdateReminder(Reminder, TimeSpan.FromSeconds(1), TimeSpan.FromSeconds(1));

        public Task<bool> WasRemindedAsync() => Task.FromResult(_wasReminded);

        public Task ReceiveReminder(string reminderName, TickStatus status)
        {
            _wasReminded = true;
            return Task.CompletedTask;
        }
    }
}
