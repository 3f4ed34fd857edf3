namespace RaftKv.Server.Cli;

/// <summary>Errors of commands whose endpoint does not behave like a node.</summary>
internal static class EndpointError
{
    public const string BodyLimit = "limit for the size of a request (client_max_body_size in nginx)";

    /// <summary>Describes a failed request: no answer, or another protocol or server at this address.</summary>
    public static CommandLineException Describe(string endpoint, Exception e, TimeSpan timeout) => e switch
    {
        HttpRequestException { StatusCode: System.Net.HttpStatusCode.Unauthorized } when NodeClient.HasToken =>
            new(ExitCode.Failed, $"{endpoint} refuses the token in {NodeClient.TokenVariable}; use {DescribeToken(endpoint)}", e),
        HttpRequestException { StatusCode: System.Net.HttpStatusCode.Unauthorized } =>
            new(ExitCode.Failed, $"{endpoint} requires an administrator's token; set {NodeClient.TokenVariable} to {DescribeToken(endpoint)}", e),
        HttpRequestException { StatusCode: System.Net.HttpStatusCode.Forbidden } when NodeClient.HasToken =>
            new(ExitCode.Failed, $"{endpoint} refuses this command to the role of the token in {NodeClient.TokenVariable}; use the token of an "
            + "administrator", e),
        HttpRequestException { StatusCode: System.Net.HttpStatusCode.BadGateway or System.Net.HttpStatusCode.GatewayTimeout } failed =>
            new(ExitCode.Unreachable, ByProxy(endpoint, (int)failed.StatusCode.Value), e),
        HttpRequestException { StatusCode: not null } or HttpRequestException { HttpRequestError: HttpRequestError.InvalidResponse } =>
            NotANode(endpoint, e),
        HttpRequestException { HttpRequestError: HttpRequestError.SecureConnectionError } tls
            when tls.GetBaseException() is InvalidCertificateException invalid =>
            new(ExitCode.Unreachable, $"{endpoint} has no valid certificate: {invalid.Message}", e),
        HttpRequestException { HttpRequestError: HttpRequestError.SecureConnectionError } =>
            new(ExitCode.Unreachable, $"{endpoint} did not answer with TLS; check that it is the address of --http-tls", e),
        HttpRequestException { InnerException: IOException } =>
            new(ExitCode.Unreachable, $"{endpoint} closed the connection without an answer; check that it is the HTTP address of a node, "
                + "and begins with https:// if that port has TLS", e)
            {
                IsTransient = true,
            },
        HttpRequestException => new(ExitCode.Unreachable, $"{endpoint} does not answer: {e.Message}", e) { IsTransient = true },
        _ => new(ExitCode.Unreachable, $"{endpoint} did not answer within {timeout.TotalSeconds:F0} s", e) { IsTransient = true },
    };

    /// <summary>Describes the refusal of a path that only later versions know.</summary>
    public static CommandLineException UnknownPath(string endpoint) =>
        new(ExitCode.Failed, $"{endpoint} does not know this command; its version is too old, or it is not a node; "
            + "upgrade the nodes to the version of this program");

    /// <summary>Throws if the response is a redirect, which nodes never send, or comes from a proxy or the application around the node.</summary>
    /// <exception cref="CommandLineException">The response is not that of a node.</exception>
    public static void RefuseForeignAnswer(string endpoint, HttpResponseMessage answer)
    {
        var (status, type) = ((int)answer.StatusCode, answer.Content.Headers.ContentType?.MediaType);
        var byProxy = (status, type) switch
        {
            (413, not "text/plain") => $"raise its {BodyLimit}",
            (414, "text/html") => "raise its limit for the length of a URL (large_client_header_buffers in nginx)",
            (401, _) when answer.Headers.WwwAuthenticate.Any(login => login.Scheme == "Basic") => "raftkv cannot use its login with a password",
            _ => null,
        };
        if (byProxy is not null)
        {
            throw new CommandLineException(ExitCode.Failed,
                $"a proxy at {endpoint} has refused the request with status {status}; {byProxy}, or use a node's own address");
        }

        if (ListenAddress.HasPath(endpoint))
        {
            var isForeign = type is not ("text/plain" or "application/json");
            if (status is >= 300 and < 400 || (status is 401 or 403 && isForeign))
            {
                throw new CommandLineException(ExitCode.Failed, $"the application at {endpoint} asks for a login or redirects (status {status}); "
                    + $"check the address, add AllowTokens to its MapRaftKv, and set {NodeClient.TokenVariable}");
            }

            // Many applications answer every unknown path with their start page, which must not count as success.
            if ((status < 500 && type == "text/html") || (status is 404 or 405 && isForeign))
                throw new CommandLineException(ExitCode.Unreachable, $"{endpoint} did not answer like a RaftKv node; check the prefix of MapRaftKv");
        }

        if (status is >= 300 and < 400 || (status < 300 && type == "text/html"))
            throw NotANode(endpoint);
    }

    /// <summary>Throws if the response is the error page of a proxy. Nodes send no errors in HTML.</summary>
    /// <exception cref="CommandLineException">The response is such a page.</exception>
    public static void RefuseProxyPage(string endpoint, HttpResponseMessage answer)
    {
        if ((int)answer.StatusCode is not (502 or 503 or 504) || answer.Content.Headers.ContentType?.MediaType != "text/html")
            return;
        var outcome = answer.RequestMessage?.Method == HttpMethod.Get ? "" : "; the outcome of the request is unknown";
        throw new CommandLineException(ExitCode.Failed, ByProxy(endpoint, (int)answer.StatusCode) + outcome) { IsTransient = true };
    }

    public static CommandLineException NotANode(string endpoint, Exception? e = null) =>
        new(ExitCode.Unreachable, $"{endpoint} did not answer like a RaftKv node; check that it is the HTTP address of a node", e);

    private static string DescribeToken(string endpoint) => ListenAddress.HasPath(endpoint)
        ? "the token that the application passes to AllowTokens"
        : "the text of the file admin-token in the data directory of that node, which 'raftkv key admin-token' prints and decrypts";

    private static string ByProxy(string endpoint, int status) =>
        $"{endpoint} answered with status {status}, as a proxy does that gets no answer from a node; check the proxy and its nodes";
}
