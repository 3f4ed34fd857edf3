using System.Text;

namespace RaftKv.Hosting.Watches;

/// <summary>Change of a key.</summary>
/// <param name="Type">Kind of the change.</param>
/// <param name="Key">The key.</param>
/// <param name="Entry">New value, revision and expiry of a put; null for other changes. The value of a collection is empty.</param>
public readonly record struct Change(ChangeType Type, ReadOnlyMemory<byte> Key, Entry? Entry)
{
    /// <summary>The key as UTF-8 text.</summary>
    public string Name => Encoding.UTF8.GetString(Key.Span);

    /// <summary>See <see cref="Engine.State.Encoding.ChangedKeys.Events"/>; null without <see cref="WatchOptions.HasEvents"/>.</summary>
    internal byte[]? Events { get; init; }
}
