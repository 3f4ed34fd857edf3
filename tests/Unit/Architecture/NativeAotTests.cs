using System.Reflection;
using System.Runtime.CompilerServices;
using RaftKv.AspNetCore.Http;
using RaftKv.Consensus.Groups;
using RaftKv.Engine;
using RaftKv.Hosting;
using RaftKv.Redis;
using Xunit;

namespace RaftKv.Tests.Unit.Architecture;

/// <summary>Code that the compiler of Native AOT warns about when an application is published.</summary>
public sealed class NativeAotTests
{
    /// <summary>A method that boxes a ref struct is invalid. The C# compiler generates one for a record with such a public property.</summary>
    [Fact]
    public void The_text_of_every_record_can_be_compiled()
    {
        var invalid = new[] { typeof(Invariant), typeof(Operation), typeof(RaftKvNode), typeof(RaftKvRedisPort), typeof(HttpApi) }
            .SelectMany(t => t.Assembly.GetTypes())
            .Where(type => !type.ContainsGenericParameters)
            .Select(type => type.GetMethod("PrintMembers", BindingFlags.Instance | BindingFlags.NonPublic | BindingFlags.DeclaredOnly))
            .OfType<MethodInfo>()
            .Where(method => Record.Exception(() => RuntimeHelpers.PrepareMethod(method.MethodHandle)) is not null);
        Assert.Empty(invalid.Select(method => method.DeclaringType!.Name));
    }
}
