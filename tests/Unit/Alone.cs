using Xunit;

namespace RaftKv.Tests.Unit;

/// <summary>Tests that run while no other one does, because they change or measure their whole process, or a deadline is their subject.</summary>
[CollectionDefinition(nameof(Alone), DisableParallelization = true)]
public sealed class Alone;
