using RaftKv.Engine;
using RaftKv.Engine.Io;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.Io;
using Xunit;

namespace RaftKv.Tests.Unit.Io;

public sealed class OverlayFileSystemTests
{
    private const string Path = "/data/file";

    /// <summary>Random changes, compared with an array. The file below stays as it was.</summary>
    [Fact]
    [Trait(Tier.Name, Tier.Gate)]
    public void Changes_are_visible_above_and_not_below()
    {
        for (ulong seed = 1; seed <= 200; seed++)
        {
            var random = new SeededRandom(seed);
            var below = new SimulatedFileSystem();
            below.CreateDirectory("/data");
            var original = Bytes(random, random.Between(0, 20_000));
            using (var file = below.Open(Path, OpenMode.CreateNew))
                file.Write(0, original);
            var overlay = new OverlayFileSystem(below);
            var expected = original.ToList();
            for (var step = 0; step < 20; step++)
            {
                using var file = overlay.Open(Path, OpenMode.Existing);
                var offset = random.Between(0, 25_000);
                if (random.Chance(300))
                {
                    file.SetLength(offset);
                    expected = [.. expected.Take(offset), .. new byte[Math.Max(0, offset - expected.Count)]];
                }
                else
                {
                    var data = Bytes(random, random.Between(1, 9000));
                    file.Write(offset, data);
                    expected.AddRange(new byte[Math.Max(0, offset + data.Length - expected.Count)]);
                    for (var i = 0; i < data.Length; i++)
                        expected[offset + i] = data[i];
                }

                var content = new byte[expected.Count + 100];
                Assert.Equal(expected.Count, file.Length);
                Assert.Equal(expected.Count, file.Read(0, content));
                Assert.True(expected.SequenceEqual(content.Take(expected.Count)), $"seed {seed}, step {step}");
            }

            Assert.Equal(original, below.ReadAll(Path));
        }
    }

    [Fact]
    public void Names_change_above_only()
    {
        var below = new SimulatedFileSystem();
        below.CreateDirectory("/data");
        foreach (var name in new[] { "a", "b" })
            below.Open($"/data/{name}", OpenMode.CreateNew).Dispose();
        var overlay = new OverlayFileSystem(below);
        overlay.Rename("/data/a", "/data/c");
        overlay.DeleteFile("/data/b");
        overlay.Open("/data/d", OpenMode.CreateNew).Dispose();
        Assert.Equal(["c", "d"], overlay.List("/data"));
        Assert.False(overlay.FileExists("/data/a"));
        Assert.Equal(["a", "b"], below.List("/data"));
    }

    private static byte[] Bytes(SeededRandom random, int count) => [.. Enumerable.Range(0, count).Select(_ => (byte)random.Next())];
}
