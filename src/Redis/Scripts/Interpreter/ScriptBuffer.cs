using System.Buffers;
using System.Text;

namespace RaftKv.Redis.Scripts.Interpreter;

/// <summary>A growing array of bytes that reserves its memory before it allocates.</summary>
internal sealed class ScriptBuffer(ScriptBudget budget) : IBufferWriter<byte>
{
    private byte[] _bytes = [];

    public int Length { get; private set; }

    public Span<byte> Written => _bytes.AsSpan(0, Length);

    public void Append(char value)
    {
        GetSpan(1)[0] = (byte)value;
        Advance(1);
    }

    public void Append(ReadOnlySpan<char> text) => Advance(Encoding.Latin1.GetBytes(text, GetSpan(text.Length)));

    public void Advance(int count)
    {
        Length += count;
        budget.Spend(count + 1);
    }

    public Span<byte> GetSpan(int sizeHint = 0) => GetMemory(sizeHint).Span;

    public Memory<byte> GetMemory(int sizeHint = 0)
    {
        var needed = (long)Length + Math.Max(1, sizeHint);
        if (needed > _bytes.Length)
        {
            var size = Math.Max(needed + 32, 2L * _bytes.Length);
            budget.Reserve(size);
            Array.Resize(ref _bytes, checked((int)size));
        }
        return _bytes.AsMemory(Length);
    }

    public string ToText() => budget.NewText(Written);

    public byte[] ToArray()
    {
        budget.Reserve(Length);
        return Written.ToArray();
    }
}
