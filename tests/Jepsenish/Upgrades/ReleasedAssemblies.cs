using System.Reflection;
using System.Runtime.Loader;
using RaftKv.Hosting;
using Xunit;

namespace RaftKv.Tests.Jepsenish.Upgrades;

/// <summary>Loads RaftKv from the folder of a released program. Other libraries are those of the tests, so both use the same types.</summary>
internal sealed class ReleasedAssemblies(string folder) : AssemblyLoadContext("released")
{
    /// <summary>Returns a copy of a static method that uses the assemblies of a program. Its parameters must have types of .NET.</summary>
    public static T Bind<T>(string program, T method) where T : Delegate
    {
        var directory = Path.GetDirectoryName(program)!;
        var context = new ReleasedAssemblies(directory);
        Assert.Equal(directory, Path.GetDirectoryName(context.LoadFromAssemblyName(typeof(Tenant).Assembly.GetName()).Location));
        var tests = context.LoadFromAssemblyPath(method.Method.Module.Assembly.Location);
        return ((MethodInfo)tests.ManifestModule.ResolveMethod(method.Method.MetadataToken)!).CreateDelegate<T>();
    }

    protected override Assembly? Load(AssemblyName assemblyName) => assemblyName.Name!.StartsWith("RaftKv.", StringComparison.Ordinal)
        ? LoadFromAssemblyPath(Path.Combine(folder, $"{assemblyName.Name}.dll")) : null;
}
