using Xunit;

namespace RaftKv.Tests.Jepsenish.Newcomers;

/// <summary>Tests that share the <see cref="Packages"/>. Like other tests with real processes, they run one at a time.</summary>
[CollectionDefinition(Name, DisableParallelization = true)]
public sealed class PackageUsers : ICollectionFixture<Packages>
{
    public const string Name = "package users";
}
