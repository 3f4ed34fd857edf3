using System.Buffers;

namespace RaftKv.Redis.Protocol;

/// <summary>
/// Discards replies: after CLIENT REPLY OFF, and when the client is gone. Each thread has its own scratch memory.
/// </summary>
internal sealed class DiscardingWriter : IBufferWriter<byte>
{
    [ThreadStatic]
    private static byte[]? _scratch;

    public static DiscardingWriter Instance { get; } = new();

    public void Advance(int count)
    {
    }

    public Memory<byte> GetMemory(int sizeHint = 0) => Scratch(sizeHint);

    public Span<byte> GetSpan(int sizeHint = 0) => Scratch(sizeHint);

    private static byte[] Scratch(int sizeHint)
    {
        if (sizeHint > 1 << 16)
            return new byte[sizeHint];
        return _scratch ??= new byte[1 << 16];
    }
}
