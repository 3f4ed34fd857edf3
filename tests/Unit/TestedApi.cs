using Microsoft.Extensions.DependencyInjection;
using RaftKv.Hosting;
using RaftKv.Hosting.Tenants;
using RaftKv.Testing;

namespace RaftKv.Tests.Unit;

/// <summary>Gives a test the API of a node, or in a <see cref="ClientRun"/> that of a client.</summary>
internal static class TestedApi
{
    public static (Tenant Tenant, TenantDirectory Tenants) Api(this RaftKvNode node) =>
        ClientRun.Current?.ClientFor(node) is { } client ? (client.Tenant, client.Tenants) : (node.DefaultTenant, node.Tenants);

    public static (Tenant Tenant, TenantDirectory Tenants) Api(this TestNode node) =>
        ClientRun.Current?.ClientFor(node) is { } client ? (client.Tenant, client.Tenants) : (node.Tenant, node.Node.Tenants);

    public static (Tenant Tenant, TenantDirectory Tenants) Api(this TestCluster cluster) => cluster.Nodes[0].Api();

    public static IServiceCollection AddApi(this IServiceCollection services, TestNode node) =>
        ClientRun.Current is { } run ? services.AddRaftKvClient(run.ClientFor(node)) : services.AddRaftKv(node);
}
