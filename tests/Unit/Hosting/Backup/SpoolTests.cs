using RaftKv.Hosting.Export;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

public sealed class SpoolTests
{
    [Fact]
    public void The_temporary_file_has_no_plain_name_or_value()
    {
        using var file = new MemoryStream();
        using var spool = new ElementSpool(() => file);
        byte[] value = [.. new byte[1 << 20], .. "confidential"u8];
        for (var i = 0; i < 6; i++)
            spool.Add("confidential"u8, value);
        Assert.InRange(file.Length, 2 << 20, 4 << 20);
        Assert.Equal(-1, file.ToArray().AsSpan().IndexOf("confidential"u8));
        Assert.Equal(6, spool.Read(0, spool.Length).Count(e => "confidential"u8.SequenceEqual(e.Name) && value.AsSpan().SequenceEqual(e.Value)));
    }

    [Fact]
    public void Several_runs_are_merged_and_equal_names_keep_their_order()
    {
        using var spool = new SortedSpool();
        var numbers = Enumerable.Range(0, 7000).ToList();
        numbers.ForEach(i => spool.Add([(byte)(i % 97)], [.. BitConverter.GetBytes(i), .. new byte[1000]]));
        Assert.Equal(numbers.OrderBy(i => i % 97), spool.Read().Select(element => BitConverter.ToInt32(element.Value)));
    }
}
