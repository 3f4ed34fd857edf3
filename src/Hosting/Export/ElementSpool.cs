using System.Runtime.InteropServices;
using RaftKv.Engine.Io;
using RaftKv.Engine.State.Commands.Queues;

namespace RaftKv.Hosting.Export;

/// <summary>Keeps elements in memory, and many in a temporary file that does not outlive the process. All additions precede the reads.</summary>
internal sealed class ElementSpool : IElementSpool, IDisposable
{
    private const int MaxMemory = 4 << 20;

    private Stream _stream = new MemoryStream();

    public long Length { get; private set; }

    public void Add(ReadOnlySpan<byte> name, ReadOnlySpan<byte> value)
    {
        if (_stream is MemoryStream memory && Length + value.Length > MaxMemory)
        {
            _stream = PhysicalFileSystem.CreateUnnamed(null);
            memory.WriteTo(_stream);
        }

        _stream.Write(MemoryMarshal.AsBytes<int>([name.Length, value.Length]));
        _stream.Write(name);
        _stream.Write(value);
        Length = _stream.Position;
    }

    public IEnumerable<(byte[] Name, byte[] Value)> Read(long first, long behind)
    {
        for (var lengths = new int[2]; first < behind;)
        {
            _stream.Position = first;
            _stream.ReadExactly(MemoryMarshal.AsBytes(lengths.AsSpan()));
            var (name, value) = (new byte[lengths[0]], new byte[lengths[1]]);
            _stream.ReadExactly(name);
            _stream.ReadExactly(value);
            first = _stream.Position;
            yield return (name, value);
        }
    }

    public void Dispose() => _stream.Dispose();
}
