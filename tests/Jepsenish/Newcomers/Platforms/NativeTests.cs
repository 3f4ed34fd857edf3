using RaftKv.Tests.Harness;
using Xunit;
using Xunit.Abstractions;

namespace RaftKv.Tests.Jepsenish.Newcomers.Platforms;

/// <summary>Runs the packages on the system of this machine, which needs only the SDK.</summary>
[Collection(PackageUsers.Name)]
[Trait(Tier.Name, Tier.Wide.Packages)]
public sealed class NativeTests(Platform platform, ITestOutputHelper output) : PlatformTests(platform, output), IClassFixture<Platform>
{
    [Fact]
    public Task A_reader_of_the_data_directory_does_not_end_the_node() => CheckForeignReaderAsync();

    [Fact]
    public Task A_killed_lock_run_ends_its_command_and_doctor_refuses_a_running_node() => CheckToolAsync();

    [Theory]
    [InlineData("secret")]
    [InlineData("certificates")]
    public async Task Three_nodes_replicate_over_TLS(string security)
    {
        using var authority = new TestCertificates();
        Write("cluster.secret", $"{Guid.NewGuid():N}{Guid.NewGuid():N}");
        Write("ca.crt", authority.RootPem);
        foreach (var node in new[] { "n1", "n2", "n3" })
        {
            var (chain, key) = authority.Issue(node);
            Write($"{node}.crt", chain);
            Write($"{node}.key", key);
        }

        await using var driver = Start("driver", CreateClusterArguments(security));
        await driver.RunAsync("start n1", "start n2", "start n3", "ready n1", "write n1 key", "check n2 key", "check n3 key");
        Assert.Equal(0, await driver.FinishAsync());
    }

    private void Write(string file, string text) => File.WriteAllText(Path.Combine(WorkingDirectory, file), text);
}
