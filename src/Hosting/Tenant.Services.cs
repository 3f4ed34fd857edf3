namespace RaftKv.Hosting;

/// <content>What the library's background services need of their tenant.</content>
public sealed partial class Tenant
{
    /// <summary>Shows in the health check that a service of this tenant waits. Returns true if the caller should log the reason.</summary>
    /// <param name="service">Name of the service.</param>
    /// <param name="reason">Reason without stored values.</param>
    /// <param name="pause">Time before the service's next request.</param>
    internal bool ReportProblem(string service, string reason, TimeSpan pause) =>
        Queues?.Problems.Report($"{service} of tenant {Name}", reason, pause + _timeout) == true;
}
