using System.Net.Http.Headers;

namespace RaftKv.Server.Cli;

/// <summary>
/// Adds the token to each request. Warns once if the token crosses a network in clear text.
/// </summary>
internal sealed class TokenSender(HttpMessageHandler next, string token, TextWriter error) : DelegatingHandler(next)
{
    private static bool _isWarned;

    protected override Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken cancellationToken)
    {
        var node = request.RequestUri!;
        if (node.Scheme == Uri.UriSchemeHttp && !node.IsLoopback && !Interlocked.Exchange(ref _isWarned, true))
        {
            error.WriteLine(
                $"raftkv: the token in {NodeClient.TokenVariable} goes to {node.Authority} in clear text; use https://, if the node has --http-tls");
        }

        request.Headers.Authorization = new AuthenticationHeaderValue("Bearer", token);
        return base.SendAsync(request, cancellationToken);
    }
}
