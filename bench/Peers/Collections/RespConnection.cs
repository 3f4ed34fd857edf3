using System.Buffers;
using System.Globalization;
using System.Text;
using System.Text.Unicode;
using RaftKv.Bench.Load;
using RaftKv.Engine.Sockets;

namespace RaftKv.Bench.Peers.Collections;

/// <summary>A connection that sends batches of any commands and accepts only replies with content.</summary>
internal sealed class RespConnection : IDisposable
{
    private const int LongestHeader = 16;
    private readonly ArrayBufferWriter<byte> _requests = new();
    private readonly byte[] _replies = new byte[16 * 1024];
    private readonly ReplyScanner _scanner = new();
    private readonly AsyncSocket _socket;
    private readonly int _replicas;
    private int _unanswered;

    private RespConnection(AsyncSocket socket, int replicas) => (_socket, _replicas) = (socket, replicas);

    /// <summary>Value of the latest reply that was an integer.</summary>
    public long LastInteger => _scanner.LastInteger;

    /// <summary>Connects to the address of a load.</summary>
    public static async Task<RespConnection> OpenAsync(LoadOptions load, CancellationToken cancellation)
    {
        var socket = await LoadConnection.OpenAsync(load, 0, ClientThread.Shared, cancellation);
        socket.ContinueOnReactor();
        return new RespConnection(socket, load.WaitReplicas);
    }

    /// <summary>Adds a command of ASCII words to the batch.</summary>
    public void Add(params ReadOnlySpan<string> words)
    {
        Utf8.TryWrite(_requests.GetSpan(LongestHeader), CultureInfo.InvariantCulture, $"*{words.Length}\r\n", out var written);
        _requests.Advance(written);
        foreach (var word in words)
        {
            Utf8.TryWrite(_requests.GetSpan(LongestHeader + word.Length), CultureInfo.InvariantCulture, $"${word.Length}\r\n{word}\r\n", out written);
            _requests.Advance(written);
        }

        _unanswered++;
    }

    /// <summary>Adds WAIT if the server has replicas. It has no time limit: with one, the reply could report fewer replicas.</summary>
    public void AddWait()
    {
        if (_replicas > 0)
            Add("WAIT", _replicas.ToString(CultureInfo.InvariantCulture), "0");
    }

    /// <summary>Sends the batch and waits for all replies.</summary>
    /// <exception cref="InvalidDataException">A reply was an error, a nil or an empty array.</exception>
    public async ValueTask ExchangeAsync(CancellationToken cancellation)
    {
        for (var sent = 0; sent < _requests.WrittenCount;)
            sent += await _socket.SendAsync(_requests.WrittenMemory[sent..]);
        _requests.ResetWrittenCount();
        while (_unanswered > 0)
        {
            var count = await _socket.ReceiveAsync(_replies, cancellation);
            if (count == 0)
                throw new EndOfStreamException("the server closed the connection");
            _unanswered -= _scanner.Feed(_replies.AsSpan(0, count));
        }

        if (_scanner.Errors > 0 || _scanner.HasEmptyReply)
            throw new InvalidDataException(_scanner.FirstError ?? "a reply was nil or empty");
    }

    /// <summary>Like <see cref="ExchangeAsync"/>, for a batch whose last reply is an ASCII text. Returns the text.</summary>
    public async ValueTask<string> ExchangeForTextAsync(CancellationToken cancellation)
    {
        var bulk = _scanner.LastBulk ??= new();
        await ExchangeAsync(cancellation);
        return Encoding.ASCII.GetString(bulk.WrittenSpan[..^2]);
    }

    /// <inheritdoc/>
    public void Dispose() => _socket.Dispose();
}
