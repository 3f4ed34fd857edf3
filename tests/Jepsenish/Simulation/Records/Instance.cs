using RaftKv.Hosting;
using RaftKv.Hosting.Indexes;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Tests.Jepsenish.Simulation.Records;

/// <summary>A process of the service: a node, or a client without data.</summary>
internal sealed record Instance(string Name, Release Release, TenantDirectory Tenants, Tenant Tenant, RaftKvNode? Node)
{
    public RecordSet<Ticket> Tickets { get; } = Tenant.Records(Release.Prefix, Release.Json);

    public RecordSet<Ticket> TicketsOf(string tenant) => Tenants.Open(tenant).Records(Release.Prefix, Release.Json);

    public override string ToString() => $"{Name} (release {Release.Number})";
}
