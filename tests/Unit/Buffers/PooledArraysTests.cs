using System.Buffers;
using RaftKv.Engine.Buffers;
using Xunit;

namespace RaftKv.Tests.Unit.Buffers;

public sealed class PooledArraysTests
{
    [Fact]
    public void Large_buffers_waste_at_most_a_quarter_and_the_pool_keeps_a_limited_number_of_bytes()
    {
        List<PooledBuffer> buffers = [];
        for (var length = PooledArrays.Threshold + 1; length < 40 << 20; length += (length / 7) + 1)
        {
            var buffer = new PooledBuffer(length);
            Assert.InRange(buffer.Capacity, length, length + (length / 4) + 1);
            buffers.Add(buffer);
        }

        for (var i = 0; i < 100; i++)
            buffers.Add(new PooledBuffer(3 << 20));
        foreach (var buffer in buffers)
        {
            buffer.Dispose();
            Assert.InRange(PooledArrays.KeptBytes, 0, PooledArrays.MaxKeptBytes);
        }
    }

    [Theory]
    [InlineData(65 << 10)]
    [InlineData(PooledArrays.Threshold)]
    public void An_array_of_medium_size_does_not_stay_with_the_thread_that_returns_it(int length)
    {
        var array = PooledArrays.Rent(length);
        PooledArrays.Return(array);

        Assert.NotSame(array, ArrayPool<byte>.Shared.Rent(length));
    }

    [Fact]
    public void A_buffer_keeps_its_content_when_it_grows_beyond_the_shared_pool()
    {
        using var buffer = new PooledBuffer();
        for (var i = 0; i < 3 << 20; i += 4)
            buffer.Write(BitConverter.GetBytes(i));
        for (var i = 0; i < 3 << 20; i += 4)
            Assert.Equal(i, BitConverter.ToInt32(buffer.Span[i..]));
    }
}
