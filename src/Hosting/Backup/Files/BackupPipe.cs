using System.IO.Pipelines;
using RaftKv.Engine;

namespace RaftKv.Hosting.Backup;

/// <summary>Connects the writer of a backup with a reader in the same process.</summary>
internal static class BackupPipe
{
    /// <summary>Returns the reader's result. The reader's next read throws an exception of the writer.</summary>
    public static async Task<T> RunAsync<T>(Func<Stream, CancellationToken, Task> write, Func<Stream, Task<T>> read)
    {
        var scheduler = new AmbientScheduler();
        var pipe = new Pipe(new PipeOptions(
            pool: null, scheduler, scheduler, pauseWriterThreshold: 4 << 20, resumeWriterThreshold: 2 << 20, minimumSegmentSize: 64 << 10,
            useSynchronizationContext: false));
        using var ended = new CancellationTokenSource();
        var writing = Task.Run(async () =>
        {
            try
            {
                await write(pipe.Writer.AsStream(), ended.Token).ConfigureAwait(false);
                await pipe.Writer.CompleteAsync().ConfigureAwait(false);
            }
            catch (Exception e)
            {
                await pipe.Writer.CompleteAsync(e is InvalidDataException or UnauthorizedAccessException ? new IOException(e.Message, e) : e)
                    .ConfigureAwait(false);
            }
        });
        try
        {
            return await read(pipe.Reader.AsStream()).ConfigureAwait(false);
        }
        finally
        {
            await ended.CancelAsync().ConfigureAwait(false);
            await pipe.Reader.CompleteAsync().ConfigureAwait(false);
            await writing.ConfigureAwait(false);
        }
    }

    private sealed class AmbientScheduler : PipeScheduler
    {
        public override void Schedule(Action<object?> action, object? state) => Ambient.Post(action, state);
    }
}
