using RaftKv.Engine.State.Encoding;

namespace RaftKv.Engine.State.Streams;

/// <summary>
/// The Ok result of a read of entries: a <see cref="CollectionResult"/> that counts entries. Items: <see cref="StreamHead"/>, the entries.
/// </summary>
public readonly ref struct StreamPage(CommandResult result)
{
    public CollectionResult Collection { get; } = new(result);

    public StreamHead Head => StreamHead.Read(Collection.Items);

    public StreamEntries Entries => new(Collection.Items[StreamHead.Size..]);
}
