namespace RaftKv.Server.Cli;

/// <summary>Errors of commands whose endpoint does not behave like a node.</summary>
internal static class EndpointError
{
    /// <summary>Describes a failed request: no answer, or another protocol or server at this address.</summary>
    public static CommandLineException Describe(string endpoint, Exception e, TimeSpan timeout) => e switch
    {
        HttpRequestException { StatusCode: System.Net.HttpStatusCode.Unauthorized } when NodeClient.HasToken =>
            new(ExitCode.Failed, $"{endpoint} refuses the token in {NodeClient.TokenVariable}; use the text of the file admin-token in "
            + "the data directory of that node", e),
        HttpRequestException { StatusCode: System.Net.HttpStatusCode.Unauthorized } =>
            new(ExitCode.Failed, $"{endpoint} requires an administrator's token; set {NodeClient.TokenVariable} to the text of the file "
            + "admin-token in the data directory of that node", e),
        HttpRequestException { StatusCode: System.Net.HttpStatusCode.Forbidden } when NodeClient.HasToken =>
            new(ExitCode.Failed, $"{endpoint} refuses this command to the role of the token in {NodeClient.TokenVariable}; use the token of an "
            + "administrator", e),
        HttpRequestException { StatusCode: System.Net.HttpStatusCode.BadGateway or System.Net.HttpStatusCode.GatewayTimeout } failed =>
            new(ExitCode.Unreachable, ByProxy(endpoint, (int)failed.StatusCode.Value), e),
        HttpRequestException { StatusCode: not null } or HttpRequestException { HttpRequestError: HttpRequestError.InvalidResponse } =>
            NotANode(endpoint, e),
        HttpRequestException { HttpRequestError: HttpRequestError.SecureConnectionError, InnerException: InvalidCertificateException invalid } =>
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
        new(ExitCode.Failed, $"{endpoint} does not know this command; its version is too old, or it is not a node");

    /// <summary>Throws if the response is a redirect, which nodes never send.</summary>
    /// <exception cref="CommandLineException">The response is a redirect.</exception>
    public static void RefuseRedirect(string endpoint, HttpResponseMessage answer)
    {
        if ((int)answer.StatusCode is >= 300 and < 400)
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

    private static string ByProxy(string endpoint, int status) =>
        $"{endpoint} answered with status {status}, as a proxy does that gets no answer from a node; check the proxy and its nodes";
}
