using System.Reflection;
using System.Runtime.Loader;

namespace RaftKv.Tests.Jepsenish.Upgrades;

/// <summary>Loads RaftKv from the folder of a released program. Other libraries are those of the tests, so both use the same types.</summary>
internal sealed class ReleasedAssemblies(string folder) : AssemblyLoadContext("released")
{
    protected override Assembly? Load(AssemblyName assemblyName) => assemblyName.Name!.StartsWith("RaftKv.", StringComparison.Ordinal)
        ? LoadFromAssemblyPath(Path.Combine(folder, $"{assemblyName.Name}.dll")) : null;
}
