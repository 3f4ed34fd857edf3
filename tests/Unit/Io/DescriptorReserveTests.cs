using RaftKv.Engine.Io;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Io;

[Trait(Tier.Name, Tier.Gate)]
public sealed class DescriptorReserveTests
{
    [Theory]
    [InlineData(15, false, true)]
    [InlineData(16, false, false)]
    [InlineData(16, true, true)]
    [InlineData(23, true, true)]
    [InlineData(24, true, false)]
    public void A_process_is_short_until_clearly_more_descriptors_are_free(int free, bool wasShort, bool isShort) =>
    Assert.Equal(isShort, DescriptorReserve.IsShortWith(free, wasShort));

    /// <summary>Standard input, output and error are always open, and the highest descriptor numbers are free.</summary>
    [SkippableFact]
    public void Free_descriptors_are_counted_below_the_limit()
    {
        Skip.IfNot(OperatingSystem.IsLinux(), "the system is not Linux");
        Assert.Equal(0, ProcessLimits.CountFree(3, 24));
        Assert.InRange(ProcessLimits.CountFree(int.MaxValue, 24), 24, 64);
    }

    [Fact]
    public void A_process_with_room_is_not_short()
    {
        DescriptorReserve.Update();
        DescriptorReserve.Update();
        Assert.False(DescriptorReserve.IsShort);
    }
}
