using Microsoft.AspNetCore.Diagnostics;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.AspNetCore.OutputCaching;

namespace RaftKv.AspNetCore.Mapping;

/// <summary>Keeps the application's middleware from storing or replacing a response, and browsers from running it as a page.</summary>
internal static class ResponseGuard
{
    public static Task RunAsync(HttpContext context, RequestDelegate next)
    {
        var (headers, features) = (context.Response.Headers, context.Features);
        headers.CacheControl = "no-store";
        headers.XContentTypeOptions = "nosniff";
        // The console's page replaces this policy.
        headers.ContentSecurityPolicy = "default-src 'none'; frame-ancestors 'none'; sandbox";
        headers["Cross-Origin-Resource-Policy"] = "same-origin";
        features.Get<IStatusCodePagesFeature>()?.Enabled = false;
        // An output cache that runs before routing does not see the endpoint's metadata.
        features.Get<IOutputCacheFeature>()?.Context.AllowCacheStorage = false;
        // The compressed length would tell about secrets beside the text of a customer (BREACH).
        features.Get<IHttpsCompressionFeature>()?.Mode = HttpsCompressionMode.DoNotCompress;
        return next(context);
    }
}
