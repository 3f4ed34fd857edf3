using System.Net.WebSockets;
using System.Text;
using System.Text.Json.Nodes;
using Microsoft.AspNetCore.Http.Connections;
using RaftKv.Tests.Harness;

namespace RaftKv.Tests.Unit.Web;

/// <summary>A client of SignalR's JSON protocol over each transport. Its customer is a parameter of each request, and can change.</summary>
internal sealed class HubSocket(string url, HttpTransportType transport) : IDisposable
{
    private const char Separator = '\u001e';

    private readonly HttpClient _http = new() { Timeout = Wait.Patience };
    private readonly ClientWebSocket _socket = new();
    private StreamReader? _events;
    private string _token = "", _unread = "";

    public string Customer { get; set; } = "";

    private Uri Address => new($"{url}?id={_token}&customer={Customer}");

    /// <summary>Begins the transport and completes the handshake.</summary>
    public async Task ConnectAsync()
    {
        using var negotiated = await _http.PostAsync(new Uri($"{url}/negotiate?negotiateVersion=1&customer={Customer}"), null);
        _token = (string)JsonNode.Parse(await negotiated.Content.ReadAsStringAsync())!["connectionToken"]!;
        if (transport == HttpTransportType.WebSockets)
        {
            await _socket.ConnectAsync(new UriBuilder(Address) { Scheme = "ws" }.Uri, default).WithPatience();
        }
        else if (transport == HttpTransportType.ServerSentEvents)
        {
            _http.DefaultRequestHeaders.Accept.Add(new("text/event-stream"));
            _events = new(await _http.GetStreamAsync(Address));
        }
        else
        {
            await _http.GetStringAsync(Address);
        }

        await SendAsync("""{"protocol":"json","version":1}""");
        await ReadAsync();
    }

    /// <summary>Sends the login of <see cref="Customer"/> as a new one, and returns the status and the body.</summary>
    public async Task<string> RefreshAsync()
    {
        // Version 11.0.0 of SignalR reads the token from the header, and 11.0.1 from the query.
        using var request = new HttpRequestMessage(HttpMethod.Post, $"{url}/refresh{Address.Query}");
        request.Headers.Add("X-SignalR-Connection-Token", _token);
        using var answer = await _http.SendAsync(request);
        return $"{(int)answer.StatusCode} {await answer.Content.ReadAsStringAsync()}";
    }

    /// <summary>Calls a method of the hub. Returns its result, or the error of the call or of the connection.</summary>
    public async Task<string> InvokeAsync(string method)
    {
        await SendCallAsync(method);
        var answer = await ReadAsync();
        return (string)(answer["result"] ?? answer["error"])!;
    }

    public Task SendCallAsync(string method) => SendAsync($$"""{"type":1,"invocationId":"1","target":"{{method}}","arguments":[]}""");

    /// <summary>Returns the next message that is no ping.</summary>
    public async Task<JsonNode> ReadAsync()
    {
        while (!_unread.Contains(Separator, StringComparison.Ordinal))
            _unread += await ReceiveAsync().WithPatience();
        var parts = _unread.Split(Separator, 2);
        _unread = parts[1];
        var message = JsonNode.Parse(parts[0])!;
        return (int?)message["type"] == 6 ? await ReadAsync() : message;
    }

    public void Dispose()
    {
        _events?.Dispose();
        _socket.Dispose();
        _http.Dispose();
    }

    private async Task SendAsync(string json)
    {
        var bytes = Encoding.UTF8.GetBytes(json + Separator);
        using var content = new ByteArrayContent(bytes);
        if (transport == HttpTransportType.WebSockets)
            await _socket.SendAsync(bytes, WebSocketMessageType.Text, true, CancellationToken.None);
        else
            (await _http.PostAsync(Address, content)).EnsureSuccessStatusCode().Dispose();
    }

    private async Task<string> ReceiveAsync()
    {
        if (transport == HttpTransportType.LongPolling)
            return await _http.GetStringAsync(Address);
        if (_events is not null)
            return (await _events.ReadLineAsync())!.Split("data: ", 2).ElementAtOrDefault(1) ?? "";
        var buffer = new byte[64 << 10];
        return Encoding.UTF8.GetString(buffer, 0, (await _socket.ReceiveAsync(buffer.AsMemory(), default)).Count);
    }
}
