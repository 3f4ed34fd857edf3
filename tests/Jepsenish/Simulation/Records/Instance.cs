using RaftKv.Hosting;
using RaftKv.Hosting.Indexes;

namespace RaftKv.Tests.Jepsenish.Simulation.Records;

/// <summary>A process of the service: a node, or a client without data.</summary>
internal sealed record Instance(string Name, Release Release, Tenant Tenant, RaftKvNode? Node)
{
    public RecordSet<Ticket> Tickets { get; } = Tenant.Records(Release.Prefix, Release.Json);

    public override string ToString() => $"{Name} (release {Release.Number})";
}
