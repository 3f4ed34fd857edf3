using System.Text;

namespace RaftKv.AspNetCore.Http;

/// <summary>Media types, and responses whose body is complete in memory.</summary>
internal static class HttpBody
{
    public const string Json = "application/json; charset=utf-8";
    public const string Text = "text/plain; charset=utf-8";
    public const string Bytes = "application/octet-stream";

    public static Task WriteText(HttpContext context, int status, string text) =>
        WriteAsync(context, status, Text, Encoding.UTF8.GetBytes(text + "\n"));

    public static Task WriteAsync(HttpContext context, int status, string type, byte[] body)
    {
        if (type is Json or Problem.ContentType && body.Length > 0 && LongNumbers.AreQuoted(context))
            body = LongNumbers.Quote(body);
        ConnectionWait.SetWaitsForClient(context);
        context.Response.StatusCode = status;
        context.Response.ContentType = type;
        context.Response.ContentLength = body.Length;
        return HttpMethods.IsHead(context.Request.Method) ? Task.CompletedTask : context.Response.Body.WriteAsync(body).AsTask();
    }
}
