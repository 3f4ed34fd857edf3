using System.Net;
using System.Net.ServerSentEvents;
using RaftKv.AspNetCore.Http;

namespace RaftKv.Server.Cli;

/// <summary>Reads the events of GET /v1/live. After an error, the next read connects again.</summary>
/// <param name="maxSilence">Time after which a node counts as away. It sends an event each second. Defaults to 10 s.</param>
internal sealed class LiveReader(string endpoint, TimeSpan? maxSilence = null) : IAsyncDisposable
{
    private readonly TimeSpan _maxSilence = maxSilence ?? TimeSpan.FromSeconds(10);
    private readonly HttpClient _client = NodeClient.Connect(Timeout.InfiniteTimeSpan);
    private CancellationTokenSource? _silence;
    private HttpResponseMessage? _answer;
    private IAsyncEnumerator<SseItem<string>>? _events;
    private long _eventsOfStream;

    /// <summary>Returns the next event.</summary>
    /// <exception cref="CommandLineException">The node does not answer, or refuses the request.</exception>
    public async Task<LiveStatus> ReadAsync(CancellationToken cancellation)
    {
        try
        {
            while (!await MoveNextAsync(cancellation))
            {
                // An application ends each stream after a while, to check the login again. A stopping node sends one event at most.
                if (_eventsOfStream <= 1)
                    throw new IOException("it closed the connection");
                await DisconnectAsync();
            }

            _eventsOfStream++;
            return NodeClient.Read<LiveStatus>(endpoint, _events!.Current.Data);
        }
        catch (Exception e) when (e is HttpRequestException or IOException or OperationCanceledException)
        {
            await DisconnectAsync();
            cancellation.ThrowIfCancellationRequested();
            throw e is IOException ? new CommandLineException(ExitCode.Unreachable, $"{endpoint} does not answer: {e.Message}", e)
                : EndpointError.Describe(endpoint, e, _maxSilence);
        }
    }

    public async ValueTask DisposeAsync()
    {
        await DisconnectAsync();
        _client.Dispose();
    }

    private async Task<bool> MoveNextAsync(CancellationToken cancellation)
    {
        if (_events is null)
            await ConnectAsync(cancellation);
        _silence!.CancelAfter(_maxSilence);
        // The stream keeps the token with which it was opened, and each call may bring another one.
        await using var cancelling = cancellation.Register(_silence.Cancel);
        return await _events!.MoveNextAsync();
    }

    private async Task ConnectAsync(CancellationToken cancellation)
    {
        await DisconnectAsync();
        _silence = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        _silence.CancelAfter(_maxSilence);
        _answer = await _client.GetAsync(NodeClient.UriOf(endpoint, "/v1/live"), HttpCompletionOption.ResponseHeadersRead, _silence.Token);
        EndpointError.RefuseForeignAnswer(endpoint, _answer);
        if (_answer.StatusCode == HttpStatusCode.NotFound)
            throw EndpointError.UnknownPath(endpoint);
        _answer.EnsureSuccessStatusCode();
        _events = SseParser.Create(await _answer.Content.ReadAsStreamAsync(_silence.Token)).EnumerateAsync(_silence.Token)
            .GetAsyncEnumerator(CancellationToken.None);
    }

    private async Task DisconnectAsync()
    {
        if (_events is not null)
            await _events.DisposeAsync();
        _answer?.Dispose();
        _silence?.Dispose();
        (_events, _answer, _silence, _eventsOfStream) = (null, null, null, 0);
    }
}
