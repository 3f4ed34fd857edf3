using RaftKv.Tests.Harness;
using Xunit;
using Xunit.Abstractions;

namespace RaftKv.Tests.Jepsenish.Newcomers.Platforms;

/// <summary>Runs the packages as win-x64. TLS is left out, because Wine 8 cannot create the keys.</summary>
[Collection(PackageUsers.Name)]
[Trait(Tier.Name, Tier.Wide.Emulators)]
public sealed class WineTests(WinePlatform platform, ITestOutputHelper output) : PlatformTests(platform, output), IClassFixture<WinePlatform>
{
    [SkippableFact]
    public Task A_reader_of_the_data_directory_does_not_end_the_node() => CheckForeignReaderAsync();

    [SkippableFact]
    public Task A_killed_lock_run_ends_its_command_and_doctor_refuses_a_running_node() => CheckToolAsync();
}
