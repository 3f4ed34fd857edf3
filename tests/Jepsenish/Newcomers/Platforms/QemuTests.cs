using RaftKv.Tests.Harness;
using Xunit;
using Xunit.Abstractions;

namespace RaftKv.Tests.Jepsenish.Newcomers.Platforms;

/// <summary>Runs the packages as linux-arm64.</summary>
[Collection(PackageUsers.Name)]
[Trait(Tier.Name, Tier.Wide.Emulators)]
public sealed class QemuTests(QemuPlatform platform, ITestOutputHelper output) : PlatformTests(platform, output), IClassFixture<QemuPlatform>;
