using Microsoft.Extensions.Options;

namespace RaftKv.Hosting.Jobs;

/// <summary>Divides the host's <c>ShutdownTimeout</c> among the steps of a <see cref="GracefulStop"/>.</summary>
/// <remarks>Invariant: the stay ends after the grace time of an instance whose stop begins a little later (<c>ClusterStopTests</c>).</remarks>
internal sealed class StopBudget(TimeSpan shutdownTimeout)
{
    /// <summary>Time for the rest of a stop whose token has fired.</summary>
    public static readonly TimeSpan Overtime = TimeSpan.FromSeconds(2);

    /// <summary>Time from the beginning of the stop to the end of the grace time. Docker kills a container after twice its maximum.</summary>
    public TimeSpan Grace => Share(1, 2, atMostSeconds: 5);

    /// <summary>Time from the beginning of the stop until the node leaves, even if other instances still need it.</summary>
    public TimeSpan Stay => Share(2, 3, atMostSeconds: 8);

    /// <summary>Time after the grace time at which workers that are not cancelled go on. The stop of a service may wait for a message.</summary>
    public TimeSpan Pause => Share(1, 2, atMostSeconds: 15);

    /// <summary>The library references only the abstractions of hosting, which lack HostOptions. The trimmer follows these constant names.</summary>
    public static StopBudget Of(IServiceProvider services)
    {
        const string HostOptions = "Microsoft.Extensions.Hosting.HostOptions, Microsoft.Extensions.Hosting";
        return new(Type.GetType($"Microsoft.Extensions.Options.IOptions`1[[{HostOptions}]], Microsoft.Extensions.Options") is { } service
            && services.GetService(service) is IOptions<object> options
            && Type.GetType(HostOptions)?.GetProperty("ShutdownTimeout")?.GetValue(options.Value) is TimeSpan timeout
                ? timeout : Timeout.InfiniteTimeSpan);
    }

    private TimeSpan Share(int parts, int of, int atMostSeconds) => TimeSpan.FromTicks(
        Math.Min(atMostSeconds * TimeSpan.TicksPerSecond, shutdownTimeout < TimeSpan.Zero ? long.MaxValue : shutdownTimeout.Ticks / of * parts));
}
