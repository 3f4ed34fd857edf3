using Microsoft.AspNetCore.Diagnostics;
using Microsoft.Extensions.DependencyInjection.Extensions;
using RaftKv.AspNetCore.Failures;

namespace RaftKv.AspNetCore;

/// <summary>Turns RaftKv's exceptions in the application's own endpoints into HTTP responses.</summary>
public static class RaftKvProblemDetailsServiceCollectionExtensions
{
    /// <summary>
    /// Answers RaftKv's exceptions with problem details (RFC 9457). The application must also call <c>app.UseExceptionHandler()</c>.
    /// </summary>
    /// <remarks>
    /// <para>Status 504 means that a call may have taken effect, also in part. After 4xx or 503, the call that threw has changed nothing.
    /// <c>Retry-After</c> is set if the failure passes by itself. No response contains the exception's message, which is logged.</para>
    /// <para>Defects of the application, and exceptions of other libraries, are left to other handlers. A handler that is registered earlier
    /// comes first. This method also calls <c>AddProblemDetails</c>, whose options apply.</para>
    /// </remarks>
    /// <param name="services">Services of the application.</param>
    public static IServiceCollection AddRaftKvProblemDetails(this IServiceCollection services)
    {
        ArgumentNullException.ThrowIfNull(services);
        services.TryAddEnumerable(ServiceDescriptor.Singleton<IExceptionHandler, FailureHandler>());
        return services.AddProblemDetails();
    }
}
