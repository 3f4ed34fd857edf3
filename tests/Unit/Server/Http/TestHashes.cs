using System.Text;
using RaftKv.Consensus.Groups;
using RaftKv.Engine.State;
using RaftKv.Engine.State.Commands.Elements;
using RaftKv.Engine.State.Encoding;
using RaftKv.Engine.Store;
using RaftKv.Hosting;
using RaftKv.Hosting.Requests;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Http;

/// <summary>Writes hashes with any bytes. Each character of a name or a value is one byte.</summary>
internal static class TestHashes
{
    /// <summary>Returns the fields f0000 = v0, f0001 = v1 and so on.</summary>
    public static (string Name, string Value)[] Numbered(int count) => [.. Enumerable.Range(0, count).Select(i => ($"f{i:D4}", $"v{i}"))];

    /// <summary>Writes fields in the tenant orders, and raises the feature level for it.</summary>
    public static Task PutHashAsync(this HttpNode node, string key, params (string Name, string Value)[] fields)
    {
        node.Executor.FeatureLevel = FeatureLevel.Current;
        return PutAsync(node.Executor, node.Tenants.Open("orders"), key, fields);
    }

    public static async Task PutAsync(IOperationExecutor executor, Tenant tenant, string key, params (string Name, string Value)[] fields)
    {
        // A scan waits for the routes of the tenant.
        await tenant.ScanAsync(key).AnyAsync();
        var bytes = Encoding.UTF8.GetBytes(key);
        var status = await PendingOperation<ResultStatus>.SendAsync(
            executor, tenant.Client.RouteOf(bytes), OperationKind.Write, TimeSpan.FromMinutes(1),
            command =>
            {
                ElementPutCommand.Encode(
                    command, ValueKind.Hash, bytes, Encoding.Latin1.GetBytes(fields[0].Name), Encoding.Latin1.GetBytes(fields[0].Value));
                foreach (var (name, value) in fields[1..])
                    ElementPutCommand.AddElement(command, Encoding.Latin1.GetBytes(name), Encoding.Latin1.GetBytes(value));
            },
            operation => new CommandResult(operation.Result.Span).Status, default);
        Assert.Equal(ResultStatus.Ok, status);
    }
}
