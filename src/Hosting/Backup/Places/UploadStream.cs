using RaftKv.Engine;
using RaftKv.Engine.Budgets;
using RaftKv.Engine.Io;
using RaftKv.Hosting.Settings;

namespace RaftKv.Hosting.Backup;

/// <summary>
/// Writes an object, which appears with <see cref="CompleteAsync"/>. One part is filled while the one before is sent. A short object takes a
/// single request.
/// Invariant: memory has at most two short parts; longer ones wait in files (<c>BucketPlaceTests</c>).
/// </summary>
internal sealed class UploadStream(
    StoreRequests requests, BackupUrl url, UploadParts parts, string? spoolDirectory, MemoryBudget? memory, CancellationToken cancellation)
    : ObjectStream
{
    /// <summary>Length up to which the first buffer grows in steps. Most increments are shorter.</summary>
    private const int SmallBytes = 256 << 10;

    /// <summary>Length of the end that identifies a backup. Its last checksum or seal depends on the backup's random id.</summary>
    private const int TailBytes = 64;

    /// <summary>Rate and longest pause of a writer that is slowed down.</summary>
    private const double SlowBytesPerSecond = 64 << 10, MaxPauseSeconds = 20;

    /// <summary>Time for discarding the parts of a failed upload. A node that stops waits for it.</summary>
    private static readonly TimeSpan AbortTime = TimeSpan.FromSeconds(2);

    private readonly CancellationTokenSource _ended = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
    private readonly byte[] _tail = new byte[TailBytes];
    private Stream _filled = new MemoryStream(), _sent = new MemoryStream();
    private Task _sending = Task.CompletedTask;
    private ObjectUpload? _upload;
    private int _part;
    private long _partBytes = parts.ShortBytes;
    private long _borrowed;

    public override bool CanWrite => true;

    public override long Length => Offset;

    /// <summary>The last bytes that were written.</summary>
    public ReadOnlySpan<byte> Tail => _tail.AsSpan(TailBytes - (int)Math.Min(TailBytes, Length));

    private bool HasLongParts => _partBytes > parts.ShortBytes;

    /// <summary>Tells a stream about how many bytes it will get at most, before the first one. Only an upload needs that, for its parts.</summary>
    public static void Announce(Stream stream, long expectedBytes) => (stream as UploadStream)?.ChooseParts(expectedBytes);

    public override async ValueTask WriteAsync(ReadOnlyMemory<byte> buffer, CancellationToken cancellationToken = default)
    {
        var last = Math.Min(TailBytes, buffer.Length);
        _tail.AsSpan(last).CopyTo(_tail);
        buffer.Span[^last..].CopyTo(_tail.AsSpan(TailBytes - last));
        while (!buffer.IsEmpty)
        {
            if (_filled.Length == _partBytes)
                await BeginNextPartAsync(cancellationToken).ConfigureAwait(false);
            var count = (int)Math.Min(buffer.Length, _partBytes - _filled.Length);
            if (Offset + count > Math.Min(SmallBytes, parts.ShortBytes) && _filled is MemoryStream small)
                MakeRoomForPart(small);
            await _filled.WriteAsync(buffer[..count], cancellationToken).ConfigureAwait(false);
            buffer = buffer[count..];
            Offset += count;
            if (HasLongParts && _filled.Length > _partBytes / 4 * 3)
                await SlowDownAsync(count, cancellationToken).ConfigureAwait(false);
        }
    }

    /// <summary>Sends the rest, and creates the object if its name is free.</summary>
    public async Task CompleteAsync()
    {
        if (_part == 0)
        {
            await SendAsync(Length, (client, token) =>
            {
                _filled.Position = 0;
                return client.PutAsync(url.Bucket, url.Key, _filled, token);
            }).ConfigureAwait(false);
            return;
        }

        await _sending.ConfigureAwait(false);
        await SendPartAsync(_filled).ConfigureAwait(false);
        // S3 can take minutes to join the parts of a long object.
        await SendAsync(Length / 1000, (client, token) => client.CompleteAsync(_upload!, token)).ConfigureAwait(false);
        _upload = null;
    }

    /// <summary>Discards an upload that is not complete.</summary>
    public override async ValueTask DisposeAsync()
    {
        await _ended.CancelAsync().ConfigureAwait(false);
        await _sending.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        memory?.Add(MemoryPart.Backups, -_borrowed);
        if (_upload is { } upload)
        {
            using var patience = new TimeLimit(AbortTime);
            await requests.SendAsync(url.ToString(), 0, (client, token) => client.AbortAsync(upload, token), patience.Token)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        _ended.Dispose();
        await _sent.DisposeAsync().ConfigureAwait(false);
        await _filled.DisposeAsync().ConfigureAwait(false);
        await base.DisposeAsync().ConfigureAwait(false);
    }

    private void ChooseParts(long expectedBytes)
    {
        Invariant.That(Offset == 0, "the length of an upload's parts is chosen before its first byte");
        _partBytes = parts.BytesFor(expectedBytes);
    }

    private void MakeRoomForPart(MemoryStream small)
    {
        if (HasLongParts)
        {
            _filled = PhysicalFileSystem.CreateUnnamed(spoolDirectory);
            small.WriteTo(_filled);
        }
        else if (small.Capacity < parts.ShortBytes)
        {
            small.Capacity = parts.ShortBytes;
            memory?.Add(MemoryPart.Backups, parts.ShortBytes);
            _borrowed += parts.ShortBytes;
        }
    }

    /// <summary>Spreads the wait for a long part over many writes. The cluster ends a backup whose data is not read for a minute or two.</summary>
    private async Task SlowDownAsync(int written, CancellationToken cancellationToken)
    {
        var pause = TimeSpan.FromSeconds(Math.Min(MaxPauseSeconds, written / SlowBytesPerSecond));
        await _sending.WaitAsync(pause, requests.Clock, cancellationToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    private async Task BeginNextPartAsync(CancellationToken cancellationToken)
    {
        await _sending.WaitAsync(cancellationToken).ConfigureAwait(false);
        var full = _filled;
        (_filled, _sent) = (_sent, full);
        _filled.SetLength(0);
        _part++;
        // The SDK computes checksums before its first wait.
        _sending = Task.Run(() => SendPartAsync(full), CancellationToken.None);
    }

    private Task SendPartAsync(Stream content) => SendAsync(content.Length, async (client, token) =>
    {
        _upload ??= new(url.Bucket, url.Key, await client.BeginUploadAsync(url.Bucket, url.Key, token).ConfigureAwait(false), []);
        content.Position = 0;
        _upload.Parts.Add(await client.PutPartAsync(_upload, content, token).ConfigureAwait(false));
    });

    private Task SendAsync(long bytes, Func<IObjectClient, CancellationToken, Task> send) =>
        requests.SendAsync(url.ToString(), bytes, send, _ended.Token);
}
