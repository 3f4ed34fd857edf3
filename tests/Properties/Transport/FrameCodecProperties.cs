using RaftKv.Consensus.Transport;
using RaftKv.Consensus.Transport.Introductions;
using RaftKv.Engine.Buffers;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Properties.Transport;

/// <summary>Encodes frames and reads them from random pieces of a stream.</summary>
public sealed class FrameCodecProperties
{
    private const int SmallBuffer = 2048;
    private const int LargeBuffer = 64 * 1024;
    private const int MaxPayload = 200_000;

    [SeededProperty(500)]
    [Trait(Tier.Name, Tier.Gate)]
    public void Frames_are_read_unchanged_from_any_pieces_of_the_stream(Seed seed)
    {
        var random = new Random(seed);
        var frames = DrawFrames(random);
        var read = ReadAll([.. frames.SelectMany(Encode)], random, out var failure);
        Assert.Null(failure);
        Assert.Equal(frames.Count, read.Count);
        for (var i = 0; i < frames.Count; i++)
            AssertSame(frames[i], read[i]);
    }

    [SeededProperty(500)]
    [Trait(Tier.Name, Tier.Gate)]
    public void A_frame_with_a_flipped_bit_is_never_returned(Seed seed)
    {
        var random = new Random(seed);
        var frames = DrawFrames(random);
        byte[] stream = [.. frames.SelectMany(Encode)];
        var at = random.Next(stream.Length);
        stream[at] ^= (byte)(1 << random.Next(8));
        var read = ReadAll(stream, random, out var failure);
        var whole = 0;
        for (var end = 0; whole < frames.Count && (end += FrameHeader.Size + frames[whole].Payload.Length) <= at; whole++)
        {
        }

        // The reader returns only the frames before the damage. With a larger length it may wait for more bytes until
        // the peer times out.
        Assert.Equal(whole, read.Count);
        for (var i = 0; i < whole; i++)
            AssertSame(frames[i], read[i]);
        if (failure is null)
            Assert.True(BitConverter.ToUInt32(stream, frames.Take(whole).Sum(frame => FrameHeader.Size + frame.Payload.Length)) > 1);
    }

    [SeededProperty(2_000)]
    public void Random_bytes_only_end_the_stream(Seed seed)
    {
        var random = new Random(seed);
        var bytes = new byte[random.Next(5_000)];
        random.NextBytes(bytes);
        Assert.Empty(ReadAll(bytes, random, out _));
    }

    [SeededProperty(500)]
    public void An_announced_length_alone_allocates_no_large_buffer(Seed seed)
    {
        var random = new Random(seed);
        using var reader = new FrameReader(SmallBuffer, Introduction.MaxBytes);
        var head = new byte[FrameHeader.Size];
        random.NextBytes(head);
        head.CopyTo(reader.FreeSpace);
        reader.Advance(head.Length);
        try
        {
            Assert.False(reader.TryRead(out _, out _));
            Assert.InRange(reader.FreeSpace.Length, 1, 2 * SmallBuffer);
        }
        catch (FrameException e)
        {
            Assert.Contains("announced a length", e.Message, StringComparison.Ordinal);
        }
        catch (Exception e) when (e is not Xunit.Sdk.XunitException)
        {
            Assert.Fail(e.ToString());
        }
    }

    [SeededProperty]
    public bool An_introduction_comes_out_as_it_went_in(ulong cluster, ulong sender, ulong incarnation)
    {
        var name = $"node-{sender % 1000}-ü";
        var identity = new NodeIdentity(Math.Max(cluster, 1), (sender % NodeIdentity.MaxNumber) + 1, name, Math.Max(incarnation, 1))
        {
            ClusterName = cluster % 2 == 0 ? "" : "produktion-ü",
            Founders = string.Join(',', Enumerable.Range(0, (int)(cluster % 31)).Select(i => $"node-{i}")),
            Groups = (int)(sender % 1025),
            IsFinal = incarnation % 2 == 0,
        };
        using var buffer = new PooledBuffer();
        var introduction = new Introduction(1, 1, identity, ~sender)
        {
            Incarnations = identity.IsFinal ? [.. Enumerable.Range(0, identity.FounderCount).Select(i => incarnation + (ulong)i)] : [],
            Extensions = new IntroductionExtensions
            {
                Level = (int)(cluster % 3), ClusterLevel = (int)(sender % 2),
                Program = sender % 2 == 0 ? "" : name, Start = new NodeStart(cluster % 5, incarnation),
                Address = cluster % 2 == 0 ? "" : "127.0.0.1:7000"
            },
        };
        introduction.Write(buffer);
        var read = Introduction.Read(buffer.Span);
        return read.Incarnations.SequenceEqual(introduction.Incarnations) && read with { Incarnations = introduction.Incarnations } == introduction;
    }

    [SeededProperty(5_000)]
    public void A_damaged_introduction_is_read_or_refused(Seed seed)
    {
        var random = new Random(seed);
        using var buffer = new PooledBuffer();
        new Introduction(1, 1, new NodeIdentity(1 + (ulong)random.NextInt64(), 1, "n1", 5), 2)
        {
            Incarnations = [5],
            Extensions = new IntroductionExtensions { Level = 1, Program = "1.0", Start = new NodeStart(1, 2) }
        }.Write(buffer);
        var bytes = buffer.Span.ToArray().AsSpan(0, random.Next(buffer.Length + 1));
        for (var damage = random.Next(4); damage > 0 && !bytes.IsEmpty; damage--)
            bytes[random.Next(bytes.Length)] = (byte)random.Next(256);
        try
        {
            var read = Introduction.Read(bytes);
            Assert.DoesNotContain(read.Sender.Name, char.IsControl);
        }
        catch (RefusalException e)
        {
            Assert.Contains(e.Code, new[] { RefusalCode.Malformed, RefusalCode.Version });
        }
    }

    private static List<(FrameType Type, byte[] Payload)> DrawFrames(Random random)
    {
        var frames = new List<(FrameType, byte[])>();
        for (var count = random.Next(1, 30); count > 0; count--)
        {
            var length = random.Next(10) switch { 0 => 0, < 7 => random.Next(200), < 9 => random.Next(40_000), _ => random.Next(MaxPayload + 1) };
            var payload = new byte[length];
            random.NextBytes(payload);
            frames.Add((random.Next(5) == 0 ? FrameType.KeepAlive : FrameType.Data, payload));
        }

        return frames;
    }

    private static byte[] Encode((FrameType Type, byte[] Payload) frame)
    {
        var bytes = new byte[FrameHeader.Size + frame.Payload.Length];
        FrameHeader.Write(bytes, frame.Type, frame.Payload);
        frame.Payload.CopyTo(bytes, FrameHeader.Size);
        return bytes;
    }

    private static List<(FrameType Type, byte[] Payload)> ReadAll(byte[] stream, Random random, out FrameException? failure)
    {
        var frames = new List<(FrameType, byte[])>();
        using var reader = new FrameReader(SmallBuffer, Introduction.MaxBytes);
        reader.AllowLargeFrames(random.Next(2) == 0 ? SmallBuffer : LargeBuffer, MaxPayload);
        var largestPiece = random.Next(3) switch { 0 => 1 + random.Next(20), 1 => 1 + random.Next(2_000), _ => 100_000 };
        failure = null;
        try
        {
            for (var at = 0; at < stream.Length;)
            {
                var free = reader.FreeSpace;
                var count = Math.Min(Math.Min(free.Length, 1 + random.Next(largestPiece)), stream.Length - at);
                stream.AsSpan(at, count).CopyTo(free.Span);
                reader.Advance(count);
                at += count;
                while (reader.TryRead(out var type, out var payload))
                {
                    frames.Add((type, payload is null ? [] : payload.Span.ToArray()));
                    payload?.Dispose();
                }
            }
        }
        catch (FrameException e)
        {
            failure = e;
        }

        return frames;
    }

    private static void AssertSame((FrameType Type, byte[] Payload) expected, (FrameType Type, byte[] Payload) actual)
    {
        Assert.Equal(expected.Type, actual.Type);
        Assert.True(expected.Payload.AsSpan().SequenceEqual(actual.Payload),
            $"{expected.Payload.Length} bytes became {actual.Payload.Length} others");
    }
}
