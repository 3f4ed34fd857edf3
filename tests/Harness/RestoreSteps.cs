using RaftKv.Hosting.Backup;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Tests.Harness;

/// <summary>Lets a test run single steps of a restore.</summary>
internal static class RestoreSteps
{
    public static RestoreParts Restores(this TenantDirectory tenants) => new(tenants.Parts);
}
