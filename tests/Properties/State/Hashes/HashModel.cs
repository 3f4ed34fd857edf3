using System.Collections.Immutable;
using System.Text;
using RaftKv.Engine.Buffers;
using RaftKv.Engine.State.Encoding;

namespace RaftKv.Tests.Properties.State.Hashes;

/// <summary>The strings and hashes of a partition in dictionaries. A copy made with <c>with</c> is independent.</summary>
internal sealed record HashModel
{
    private ImmutableDictionary<string, ModelValue> _keys = ImmutableDictionary<string, ModelValue>.Empty;

    /// <summary>Log time.</summary>
    public long Time { get; set; }

    /// <summary>Number of keys that have not expired.</summary>
    public int Count => _keys.Keys.Count(key => this[key] is not null);

    /// <summary>Bytes that these keys count against a quota.</summary>
    public long Bytes => _keys.Keys.Sum(key => this[key] is { } value ? key.Length + value.Bytes : 0);

    /// <summary>The value of a key; null if it is absent or has expired. A hash without fields removes the key.</summary>
    public ModelValue? this[string key]
    {
        get => _keys.GetValueOrDefault(key) is { } value && (value.ExpireAt == 0 || Time <= value.ExpireAt) ? value : null;
        set => _keys = value is null or { Text: null, Fields.IsEmpty: true } ? _keys.Remove(key) : _keys.SetItem(key, value);
    }

    public void Clear() => _keys = _keys.Clear();
}

/// <summary>A string or a hash. All texts are ASCII.</summary>
internal sealed record ModelValue
{
    /// <summary>Null for a hash.</summary>
    public string? Text { get; init; }

    public ImmutableSortedDictionary<string, string> Fields { get; private init; } =
        ImmutableSortedDictionary.Create<string, string>(StringComparer.Ordinal);

    public bool IsLarge { get; private init; }

    public long ExpireAt { get; init; }

    public long Bytes =>
        Text?.Length ?? (IsLarge ? CollectionHead.Size + Fields.Sum(f => f.Key.Length + f.Value.Length) : Fields.IsEmpty ? 0 : Whole().Length);

    /// <summary>Returns the hash with other fields. It never becomes small again.</summary>
    public ModelValue With(ImmutableSortedDictionary<string, string> fields)
    {
        var changed = this with { Fields = fields };
        return changed with { IsLarge = IsLarge || fields.Count > 64 || changed.Whole().Length > 1024 };
    }

    /// <summary>Returns the value of a copy, which is small if it fits.</summary>
    public ModelValue Copy() => (this with { IsLarge = false }).With(Fields);

    /// <summary>Returns the value as GetAny does.</summary>
    public byte[] Whole()
    {
        if (Text is not null)
            return Encoding.ASCII.GetBytes(Text);
        using var whole = new PooledBuffer();
        whole.WriteByte(CollectionHead.SmallForm);
        foreach (var (name, value) in Fields)
            ElementList.Write(whole, Encoding.ASCII.GetBytes(name), Encoding.ASCII.GetBytes(value));
        return whole.Span.ToArray();
    }
}
