using System.Diagnostics.CodeAnalysis;
using System.Threading.Channels;

namespace RaftKv.Tests.Harness.Scheduling;

/// <summary>A channel whose callers stay in a simulation. Those of the runtime continue in the global queue of the thread pool.</summary>
internal sealed class EventChannel<T> : Channel<T>
{
    public EventChannel(Channel<T> inner) => (Reader, Writer) = (new EventReader(inner.Reader), new EventWriter(inner.Writer));

    /// <summary>A channel posts the continuation to the context of the await, if there is one.</summary>
    private static ValueTask<bool> AwaitAsEventAsync(ValueTask<bool> wait) => new(EventContext.RunAsync(async () => await wait));

    private sealed class EventReader(ChannelReader<T> inner) : ChannelReader<T>
    {
        public override Task Completion => inner.Completion;

        public override bool CanCount => inner.CanCount;

        public override bool CanPeek => inner.CanPeek;

        public override int Count => inner.Count;

        public override bool TryRead([MaybeNullWhen(false)] out T item) => inner.TryRead(out item);

        public override bool TryPeek([MaybeNullWhen(false)] out T item) => inner.TryPeek(out item);

        public override ValueTask<bool> WaitToReadAsync(CancellationToken cancellationToken = default) =>
            AwaitAsEventAsync(inner.WaitToReadAsync(cancellationToken));
    }

    private sealed class EventWriter(ChannelWriter<T> inner) : ChannelWriter<T>
    {
        public override bool TryComplete(Exception? error = null) => inner.TryComplete(error);

        public override bool TryWrite(T item) => inner.TryWrite(item);

        public override ValueTask<bool> WaitToWriteAsync(CancellationToken cancellationToken = default) =>
            AwaitAsEventAsync(inner.WaitToWriteAsync(cancellationToken));
    }
}
