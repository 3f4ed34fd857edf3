using RaftKv.Hosting;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>A single node whose address has port 0 takes a free port.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class FreePortTests : IDisposable
{
    private readonly string _directory = Directory.CreateTempSubdirectory("raftkv-port-").FullName;

    public void Dispose() => Directory.Delete(_directory, recursive: true);

    [Fact]
    public async Task Two_nodes_with_port_0_run_at_the_same_time_and_keep_their_data()
    {
        for (var start = 1; start <= 2; start++)
        {
            await using var one = await RaftKvNode.StartAsync(Options("one"));
            await using var other = await RaftKvNode.StartAsync(Options("other"));
            Assert.Equal(start, await one.DefaultTenant.IncrementAsync("n"));
            Assert.Equal(start, await other.DefaultTenant.IncrementAsync("n"));
            string[] addresses = [one.Describe().Nodes.Single().Address, other.Describe().Nodes.Single().Address];
            Assert.All(addresses, a => Assert.Matches("^127.0.0.1:[1-9][0-9]*$", a));
            Assert.NotEqual(addresses[0], addresses[1]);
        }
    }

    [Fact]
    public void Nodes_that_others_have_to_find_need_a_port()
    {
        var options = Options("one");
        options.Join = "127.0.0.1:7001";
        Assert.Contains("a port from 1 to", Assert.Throws<ArgumentException>(options.Validate).Message, StringComparison.Ordinal);
        options.Join = null;
        options.Members.Add(new RaftKvMember("n2", "127.0.0.1:7002"));
        Assert.Contains("a port from 1 to", Assert.Throws<ArgumentException>(options.Validate).Message, StringComparison.Ordinal);
    }

    private RaftKvOptions Options(string name)
    {
        var options = SmallNode.Options(Path.Combine(_directory, name));
        options.Members = [new RaftKvMember("n1", "127.0.0.1:0")];
        return options;
    }
}
