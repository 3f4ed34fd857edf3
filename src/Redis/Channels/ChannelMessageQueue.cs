using System.Collections.Concurrent;
using System.Diagnostics;
using RaftKv.Engine;

namespace RaftKv.Redis.Channels;

/// <summary>
/// Messages of other nodes for one tenant's channels, delivered one after the other on a background thread.
/// Thread-safe.
/// </summary>
/// <param name="deliver">Delivers one message.</param>
/// <param name="tryEnd">Called when the queue is empty. Returns false if another message has arrived.</param>
/// <param name="schedule">Schedules the next run. A run is short, so that one tenant cannot occupy a thread.</param>
internal sealed class ChannelMessageQueue(Action<ChannelMessage> deliver, Func<bool> tryEnd, Action<IThreadPoolWorkItem> schedule)
    : IPoolWork
{
    private static readonly TimeSpan MaxRunTime = TimeSpan.FromMilliseconds(5);

    private readonly ConcurrentQueue<ChannelMessage> _messages = new();

    public bool IsEmpty => _messages.IsEmpty;

    public void Add(ChannelMessage message) => _messages.Enqueue(message);

    void IPoolWork.Run()
    {
        var began = Stopwatch.GetTimestamp();
        do
        {
            while (_messages.TryDequeue(out var message))
            {
                deliver(message);
                if (Stopwatch.GetElapsedTime(began) < MaxRunTime)
                    continue;
                schedule(this);
                return;
            }
        }
        while (!tryEnd());
    }
}
