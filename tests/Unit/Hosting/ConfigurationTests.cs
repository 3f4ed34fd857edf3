using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Options;
using RaftKv.Hosting;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>Options of a node in the configuration of an application.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class ConfigurationTests
{
    [Fact]
    public void Options_come_from_their_section()
    {
        var options = Read(
            ("NodeName", "n1"), ("dataDirectory", "data/n1"), ("Members:n1", "10.0.0.1:7001"), ("Members:n2", "10.0.0.2:7001"),
            ("RequestTimeout", "30s"), ("DrainTime", "00:00:15"), ("StoreMemoryBytes", "1GiB"), ("MaxValueBytes", "1048576"),
            ("Groups", "4"), ("ManualUpgrade", "True"), ("ClusterName", ""), ("Join", null));
        options.Validate();
        Assert.Equal(("n1", "data/n1", 4, true), (options.NodeName, options.DataDirectory, options.Groups, options.ManualUpgrade));
        Assert.Equal<RaftKvMember>([new RaftKvMember("n1", "10.0.0.1:7001"), new RaftKvMember("n2", "10.0.0.2:7001")], options.Members);
        Assert.Equal((TimeSpan.FromSeconds(30), TimeSpan.FromSeconds(15)), (options.RequestTimeout, options.DrainTime));
        Assert.Equal((1L << 30, 1 << 20), (options.StoreMemoryBytes, options.MaxValueBytes));
        Assert.Equal((null, null), (options.ClusterName, options.Join));
    }

    [Theory]
    [InlineData("Groups", "2000", "RaftKv:Groups is '2000'; allowed: 1 to 1024.")]
    [InlineData("Groups", "many", "RaftKv:Groups is 'many'; allowed: a whole number.")]
    [InlineData("RequestTimeout", "2h", "RaftKv:RequestTimeout is '7200000 ms'; allowed: 1 ms to 1 h.")]
    [InlineData("RequestTimeout", "5", "RaftKv:RequestTimeout is '5'; allowed: a number with its unit, such as 500ms, 30s or 5m.")]
    [InlineData("StoreMemoryBytes", "1G",
        "RaftKv:StoreMemoryBytes is '1G'; allowed: a number of bytes, or one with a unit, such as 64KiB, 64MiB or 1GB.")]
    [InlineData("ManualUpgrade", "maybe", "RaftKv:ManualUpgrade is 'maybe'; allowed: true or false.")]
    [InlineData("Join", "10.0.0.1", "RaftKv:Join: '10.0.0.1' is no address of the form HOST:PORT.")]
    [InlineData("NodeNmae", "n1", "RaftKv:NodeNmae is not known; the nearest one is 'NodeName'.")]
    [InlineData("Commands", "a", "RaftKv:Commands is not known.")]
    [InlineData("Members", "n1",
        "RaftKv:Members is 'n1'; allowed: an object with the address of each node, such as { \"n1\": \"10.0.0.1:7001\" }.")]
    [InlineData("Members:0:Name", "n1",
        "RaftKv:Members:0 is ''; allowed: an object with the address of each node, such as { \"n1\": \"10.0.0.1:7001\" }.")]
    [InlineData("Members:0", "n1=10.0.0.1:7001",
        "RaftKv:Members:0 is 'n1=10.0.0.1:7001'; allowed: an object with the address of each node, such as { \"n1\": \"10.0.0.1:7001\" }.")]
    [InlineData("NodeName:First", "n1", "RaftKv:NodeName:First is 'n1'; allowed: one value for RaftKv:NodeName.")]
    public void A_wrong_value_is_refused_with_its_key_and_the_limit(string key, string value, string message) =>
        Assert.Equal(message, Assert.ThrowsAny<ArgumentException>(() => Read((key, value))).Message);

    [Theory]
    [InlineData("24:00:00", 24 * 24 * 60, "is '24:00:00': .NET reads that as 24 days")]
    [InlineData("05:00", 5 * 60, "is '05:00': .NET reads that as 5 h")]
    [InlineData("3M", 3, "is '3M': M means minutes, not months")]
    [InlineData("", 10, "has no value, and is ignored")]
    [InlineData("23:00:00", 23 * 60, null)]
    [InlineData("2.00:00:00", 48 * 60, null)]
    public void An_ambiguous_time_keeps_its_meaning_and_gets_a_warning(string text, int minutes, string? warning)
    {
        var options = Read(("ReplaceLostNodesAfter", text));
        Assert.Equal(TimeSpan.FromMinutes(minutes), options.ReplaceLostNodesAfter);
        Assert.Equal(warning is null ? null : $"RaftKv:ReplaceLostNodesAfter {warning}", options.Notes.Warnings.SingleOrDefault()?.Split(';')[0]);
    }

    [Fact]
    public void Join_can_be_a_list() => Assert.Equal("a:1,b:2", Read(("Join:0", "a:1"), ("Join:1", "b:2")).Join);

    /// <summary>A node with default options would begin an empty store, for example where appsettings.json was not found.</summary>
    [Fact]
    public void A_missing_section_is_refused() =>
        Assert.Equal(
            "RaftKv is missing in the configuration: check where the application looks for appsettings.json, or call AddRaftKv() without it.",
            Assert.Throws<ArgumentException>(() => Read()).Message);

    [Fact]
    public void The_whole_configuration_of_an_application_is_refused()
    {
        var configuration = new ConfigurationBuilder().AddInMemoryCollection([new("AllowedHosts", "*"), new("RaftKv:Groups", "1")]).Build();
        Assert.Equal(
            "AllowedHosts is not known; pass the section with the options, such as configuration.GetSection(\"RaftKv\").",
            Assert.Throws<ArgumentException>(() => ReadFrom(configuration)).Message);
    }

    [Fact]
    public async Task A_wrong_value_fails_the_start_of_the_application()
    {
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Configuration.AddInMemoryCollection([new("RaftKv:Groups", "2000")]);
        builder.Services.AddRaftKv(builder.Configuration.GetSection("RaftKv"));
        using var host = builder.Build();
        Assert.Equal(
            "RaftKv:Groups is '2000'; allowed: 1 to 1024.", (await Assert.ThrowsAnyAsync<ArgumentException>(() => host.StartAsync())).Message);
        await host.StopAsync();
    }

    private static RaftKvOptions Read(params (string Key, string? Value)[] values)
    {
        var configuration = new ConfigurationBuilder()
            .AddInMemoryCollection(values.Select(v => KeyValuePair.Create($"RaftKv:{v.Key}", v.Value))).Build();
        return ReadFrom(configuration.GetSection("RaftKv"));
    }

    private static RaftKvOptions ReadFrom(IConfiguration configuration) =>
        new ServiceCollection().AddRaftKv(configuration).BuildServiceProvider().GetRequiredService<IOptions<RaftKvOptions>>().Value;
}
