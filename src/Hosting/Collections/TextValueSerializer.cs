using System.Buffers;
using System.Text;

namespace RaftKv.Hosting.Collections;

/// <summary>Stores texts as UTF-8.</summary>
internal sealed class TextValueSerializer : IValueSerializer<string>
{
    public static TextValueSerializer Instance { get; } = new();

    public void Write(string value, IBufferWriter<byte> output) => output.Write(StrictText.Encode(value, nameof(value)));

    public string Read(ReadOnlyMemory<byte> bytes) => Encoding.UTF8.GetString(bytes.Span);
}
