using RaftKv.Consensus.Transport;
using RaftKv.Hosting.Remote;
using RaftKv.Hosting.Requests;
using Xunit;
using static RaftKv.Tests.Harness.Wait;

namespace RaftKv.Tests.Unit.Remote;

public sealed class StreamChannelTests
{
    [Fact]
    public async Task No_frame_follows_one_whose_write_has_failed()
    {
        await using var stream = new FailingStream();
        var receiver = new Receiver();
        var channel = new StreamChannel(stream);
        stream.OnWrite = () => channel.Send(ClientFrame.Ping, []);
        channel.Start(receiver);
        channel.Send(ClientFrame.Request, [1, 2, 3]);
        await receiver.Drained.Task.WaitAsync(Patience);
        Assert.Equal(1, stream.Writes);
    }

    [Fact]
    public async Task Only_a_thread_of_the_pool_continues_a_caller_itself()
    {
        Assert.NotNull(await Task.Run(Keep));
        Assert.Null(await Task.Factory.StartNew(Keep, CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default));

        static IThreadPoolWorkItem? Keep()
        {
            NextCaller.Begin();
            NextCaller.Continue(new StreamChannel(Stream.Null));
            return NextCaller.End();
        }
    }

    private sealed class FailingStream : MemoryStream
    {
        public Action? OnWrite { get; set; }

        public int Writes { get; private set; }

        public override ValueTask<int> ReadAsync(Memory<byte> buffer, CancellationToken cancellationToken = default) =>
            new(new TaskCompletionSource<int>().Task);

        public override ValueTask WriteAsync(ReadOnlyMemory<byte> buffer, CancellationToken cancellationToken = default)
        {
            Writes++;
            OnWrite?.Invoke();
            throw new IOException("planted by the test");
        }
    }

    private sealed class Receiver : IFrameReceiver
    {
        private int _unsent;

        public TaskCompletionSource Drained { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

        public bool TryAdmit(int length) => throw new NotSupportedException();

        public void OnFrame(ClientFrame type, ReadOnlySpan<byte> payload) => throw new NotSupportedException();

        public void OnHeard() => throw new NotSupportedException();

        public void OnClosed(Exception? failure) => throw new NotSupportedException();

        public void OnUnsentChanged(int bytes)
        {
            if (Interlocked.Add(ref _unsent, bytes) == 0)
                Drained.TrySetResult();
        }
    }
}
