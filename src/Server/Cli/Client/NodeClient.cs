using System.CommandLine;
using System.Net.Http.Headers;
using System.Text;
using System.Text.Json;
using RaftKv.AspNetCore.Http;
using RaftKv.Engine;
using RaftKv.Engine.Sockets;

namespace RaftKv.Server.Cli;

/// <summary>Sends HTTP requests to a node, for commands that use a running cluster.</summary>
internal static class NodeClient
{
    /// <summary>Address of the HTTP port of a node without settings.</summary>
    public const string DefaultEndpoint = "127.0.0.1:8080";

    /// <summary>
    /// Environment variable with the administrator's token. Other users of the machine could read the token on a
    /// command line.
    /// </summary>
    public const string TokenVariable = "RAFTKV_TOKEN";

    public const string EndpointFlag = "--endpoint";

    /// <summary>Answer of the first released version to a path that it does not know.</summary>
    private const string FirstUnknownPath = "there is nothing at this path";

    private static readonly TimeSpan RequestTimeout = TimeSpan.FromSeconds(30);

    public static bool HasToken => Environment.GetEnvironmentVariable(TokenVariable) is { Length: > 0 };

    /// <summary>
    /// Returns a client that sends the administrator's token, if one is set. Only the addressed node gets the token:
    /// the client uses no proxy and follows no redirect.
    /// </summary>
    public static HttpClient Connect(TimeSpan timeout)
    {
        var handler = new SocketsHttpHandler
        {
            UseProxy = false, AllowAutoRedirect = false, UseCookies = false, SslOptions = ServerTrust.CreateOptions(),
            ConnectCallback = static (context, cancellation) =>
                HostDialler.OpenStreamAsync(HostResolver.Shared, context.DnsEndPoint.Host, context.DnsEndPoint.Port, cancellation),
        };
        // The variable can have the whole text of a token's file. A single line is sent as it is: a node of an earlier version may accept it.
        var token = SecretLine.Split(Environment.GetEnvironmentVariable(TokenVariable) ?? "").MinBy(line => line.IsComment)?.Text;
        if (token is not null && token.Any(c => !char.IsBetween(c, ' ', '~')))
            throw CommandLineException.Usage($"{TokenVariable} does not contain a valid token");
        var sender = new NameSender(string.IsNullOrEmpty(token) ? handler : new TokenSender(handler, token, Console.Error));
        return new HttpClient(sender) { Timeout = timeout };
    }

    /// <summary>Returns the address of a path at an endpoint from <see cref="ListenAddress.ParseEndpoint"/>.</summary>
    public static Uri UriOf(string endpoint, string path) =>
        new(endpoint.StartsWith(ListenAddress.Https, StringComparison.Ordinal) ? $"{endpoint}{path}" : $"http://{endpoint}{path}");

    /// <summary>Returns the parameter with which a list continues behind a key or a name.</summary>
    public static string After(byte[] last) => $"&after={string.Concat(last.Select(b => $"%{b:X2}"))}";

    /// <summary>
    /// Sends a request and returns the body of the response. The statuses in <paramref name="alsoAccepted"/> also count as
    /// success.
    /// </summary>
    /// <exception cref="CommandLineException">No node answers, or the node refuses the request.</exception>
    public static async Task<string> SendAsync(string endpoint, HttpMethod method, string path, string? json, CancellationToken cancellation,
        params int[] alsoAccepted)
    {
        using var content = json is null ? null : new StringContent(json, Encoding.UTF8, "application/json");
        return Encoding.UTF8.GetString(await SendBytesAsync(endpoint, method, path, content, cancellation, alsoAccepted)).Trim();
    }

    /// <summary>Reads a page of a listing. If it is not the command's first request, it is repeated while the tenant's quota refuses it.</summary>
    /// <exception cref="CommandLineException">No node answers, or the node refuses the request.</exception>
    public static async Task<string> GetPageAsync(string endpoint, string path, bool isLater, CancellationToken cancellation)
    {
        while (true)
        {
            try
            {
                return await SendAsync(endpoint, HttpMethod.Get, path, null, cancellation);
            }
            catch (CommandLineException e) when (isLater && e.Status == 429)
            {
                await Task.Delay(TimeSpan.FromSeconds(1), cancellation);
            }
        }
    }

    /// <summary>Sends a request and returns the bytes of the response, like <see cref="SendAsync"/>.</summary>
    /// <exception cref="CommandLineException">No node answers, or the node refuses the request.</exception>
    public static Task<byte[]> SendBytesAsync(string endpoint, HttpMethod method, string path, HttpContent? content,
        CancellationToken cancellation, params int[] alsoAccepted) =>
            SendBytesAsync(endpoint, method, path, content, RequestTimeout, cancellation, alsoAccepted);

    /// <summary>Sends a request that may take longer than others.</summary>
    /// <exception cref="CommandLineException">No node answers, or the node refuses the request.</exception>
    public static async Task<byte[]> SendBytesAsync(string endpoint, HttpMethod method, string path, HttpContent? content,
        TimeSpan timeout, CancellationToken cancellation, params int[] alsoAccepted) =>
            (await ExchangeAsync(endpoint, method, path, content, timeout, alsoAccepted, cancellation)).Body;

    /// <summary>Sends a request without a body, and returns a header of the response; null if it is absent.</summary>
    /// <exception cref="CommandLineException">No node answers, or the node refuses the request.</exception>
    public static async Task<string?> SendForHeaderAsync(string endpoint, HttpMethod method, string path, string name, CancellationToken cancellation)
    {
        var (_, headers) = await ExchangeAsync(endpoint, method, path, null, RequestTimeout, [], cancellation);
        return headers.TryGetValues(name, out var values) ? string.Join(", ", values) : null;
    }

    private static async Task<(byte[] Body, HttpResponseHeaders Headers)> ExchangeAsync(
        string endpoint, HttpMethod method, string path, HttpContent? content, TimeSpan timeout, int[] alsoAccepted, CancellationToken cancellation)
    {
        endpoint = ListenAddress.ParseEndpoint(endpoint);
        using var client = Connect(timeout);
        using var request = new HttpRequestMessage(method, UriOf(endpoint, path)) { Content = content };
        // A node that refuses a long body ends the connection. The client would report that and not the refusal.
        request.Headers.ExpectContinue = content is { Headers.ContentLength: null or > ApiResponse.MaxBody };
        // A caller that accepts a refusal expects its usual body.
        if (alsoAccepted.Length == 0)
            request.Headers.Accept.ParseAdd($"{Problem.ContentType}, */*");
        try
        {
            using var answer = await client.SendAsync(request, cancellation);
            var body = await answer.Content.ReadAsByteArrayAsync(cancellation);
            var (code, text) = answer.IsSuccessStatusCode ? (null, "") : ReadError(answer, body);
            // The application around a node sends problems too, but without a code.
            if (code is null)
                EndpointError.RefuseForeignAnswer(endpoint, answer);
            EndpointError.RefuseProxyPage(endpoint, answer);
            if (answer.IsSuccessStatusCode || (alsoAccepted.Contains((int)answer.StatusCode) && body is [(byte)'{', ..]))
                return (body, answer.Headers);
            if (code == "unknown-path" || text == FirstUnknownPath)
                throw EndpointError.UnknownPath(endpoint);
            var problem = text.Length > 0 ? text : $"{endpoint} answered with status {(int)answer.StatusCode} ({answer.ReasonPhrase})";
            var status = (int)answer.StatusCode;
            throw new CommandLineException(ExitCode.Failed, problem)
            {
                Status = status, Code = code, IsTransient = status is 429 or 502 or 503 or 504,
            };
        }
        catch (Exception e) when (e is HttpRequestException || (e is TaskCanceledException && !cancellation.IsCancellationRequested))
        {
            throw EndpointError.Describe(endpoint, e, client.Timeout);
        }
    }

    /// <summary>
    /// Sends a request for a long stream of bytes and passes it on, without a limit for the whole. The wait for the first byte, and for each
    /// further one, has the limit of other requests.
    /// </summary>
    /// <exception cref="CommandLineException">No node answers, the node refuses the request, or the connection ends early.</exception>
    public static async Task<T> ReadStreamAsync<T>(
        string endpoint, HttpMethod method, string path, Func<Stream, CancellationToken, Task<T>> read, CancellationToken cancellation)
    {
        endpoint = ListenAddress.ParseEndpoint(endpoint);
        using var client = Connect(Timeout.InfiniteTimeSpan);
        using var request = new HttpRequestMessage(method, UriOf(endpoint, path));
        using var silence = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        silence.CancelAfter(RequestTimeout);
        try
        {
            using var answer = await client.SendAsync(request, HttpCompletionOption.ResponseHeadersRead, silence.Token);
            EndpointError.RefuseForeignAnswer(endpoint, answer);
            EndpointError.RefuseProxyPage(endpoint, answer);
            if (!answer.IsSuccessStatusCode)
            {
                var text = (await answer.Content.ReadAsStringAsync(silence.Token)).Trim();
                throw text == FirstUnknownPath ? EndpointError.UnknownPath(endpoint)
                    : new CommandLineException(ExitCode.Failed, text.Length > 0 ? text : $"{endpoint} answered with status {(int)answer.StatusCode}");
            }

            await using var body = await answer.Content.ReadAsStreamAsync(silence.Token);
            silence.CancelAfter(Timeout.InfiniteTimeSpan);
            await using var heard = new ResponseStream(endpoint, body, silence, RequestTimeout);
            return await read(heard, silence.Token);
        }
        catch (Exception e) when (e is HttpRequestException || (e is OperationCanceledException && !cancellation.IsCancellationRequested))
        {
            throw EndpointError.Describe(endpoint, e, RequestTimeout);
        }
    }

    /// <summary>
    /// Parses a response. This also happens with --json, so that a script never gets the output of another server.
    /// </summary>
    /// <exception cref="CommandLineException">The response is not that of a node.</exception>
    public static T Read<T>(string endpoint, string answer)
    {
        try
        {
            return ClusterJson.Deserialize<T>(Encoding.UTF8.GetBytes(answer));
        }
        catch (JsonException e)
        {
            throw EndpointError.NotANode(endpoint, e);
        }
    }

    public static async Task<int> PrintAsync<T>(ParseResult parsed, Option<string> endpoint, Option<bool> json, HttpMethod method, string path,
        string? body, Action<T> show, CancellationToken cancellation)
    {
        var at = parsed.GetValue(endpoint)!;
        Print(at, await SendAsync(at, method, path, body, cancellation), parsed.GetValue(json), show);
        return ExitCode.Ok;
    }

    /// <summary>
    /// Prints a response: unchanged with --json, else with <paramref name="show"/>. It is parsed in both cases, so that a
    /// script never gets the output of another server.
    /// </summary>
    public static T Print<T>(string endpoint, string answer, bool isJson, Action<T> show)
    {
        var value = Read<T>(endpoint, answer);
        if (isJson)
            Console.Out.WriteLine(answer);
        else
            show(value);
        return value;
    }

    public static Option<string> EndpointOption() => new(EndpointFlag)
    {
        Description = $"HTTP address of any node, https://HOST:PORT, or the URL of MapRaftKv in an application. Set {TokenVariable} if the "
            + "node requires an administrator's token",
        HelpName = "HOST:PORT",
        DefaultValueFactory = _ => DefaultEndpoint,
    };

    public static Option<bool> JsonOption() => new("--json") { Description = "Prints the response of the node as JSON" };

    /// <summary>Early versions and proxies send no code.</summary>
    private static (string? Code, string Text) ReadError(HttpResponseMessage answer, byte[] body)
    {
        try
        {
            if (answer.Content.Headers.ContentType?.MediaType == Problem.ContentType)
            {
                var problem = JsonElement.Parse(body);
                return (problem.GetProperty("code").GetString(), problem.GetProperty("detail").GetString() ?? "");
            }
        }
        catch (Exception e) when (e is JsonException or KeyNotFoundException or InvalidOperationException)
        {
            // The problem is not that of a node.
        }

        return (null, Encoding.UTF8.GetString(body).Trim());
    }
}
