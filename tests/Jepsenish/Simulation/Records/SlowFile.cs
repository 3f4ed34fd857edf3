using RaftKv.Tests.Jepsenish.Simulation.Disasters;

namespace RaftKv.Tests.Jepsenish.Simulation.Records;

/// <summary>A file that arrives in about eight parts, with pauses between them.</summary>
internal sealed class SlowFile(byte[] content) : MemoryStream(content)
{
    public override async ValueTask<int> ReadAsync(Memory<byte> buffer, CancellationToken cancellationToken = default)
    {
        await Pacing.SleepAsync(0, 150);
        return Read(buffer.Span[..Math.Min(buffer.Length, (int)(Length / 8) + 1)]);
    }
}
