using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;

namespace RaftKv.Engine.Buffers;

/// <summary>A list in a <see cref="PooledBuffer"/>, for work of any size that each of many owners does now and then.</summary>
internal sealed class PooledList<T> : IDisposable
    where T : unmanaged
{
    private readonly PooledBuffer _bytes = new();

    public int Count
    {
        get => _bytes.Length / Unsafe.SizeOf<T>();
        set => _bytes.SetLength(value * Unsafe.SizeOf<T>());
    }

    /// <summary>The items. Valid until the list grows or is cleared.</summary>
    public Span<T> Span => MemoryMarshal.Cast<byte, T>(_bytes.WritableSpan);

    public T this[int index] => Span[index];

    public void Add(in T item)
    {
        MemoryMarshal.Write(_bytes.GetSpan(Unsafe.SizeOf<T>()), in item);
        _bytes.Advance(Unsafe.SizeOf<T>());
    }

    /// <inheritdoc cref="PooledBuffer.ClearAndTrim"/>
    public void Clear() => _bytes.ClearAndTrim();

    public void Dispose() => _bytes.Dispose();
}
