using RaftKv.Hosting.Remote;
using RaftKv.Testing.Machines;

namespace RaftKv.Testing;

/// <summary>Connects a client to the nodes of a test cluster, whose names are their addresses.</summary>
internal sealed class TestDialler(IReadOnlyList<TestNode> nodes) : INodeDialler
{
    public const string AdministratorToken = "administrator-of-a-test-cluster";

    public Task<IReadOnlyList<string>> ResolveAsync(CancellationToken cancellationToken) =>
        Task.FromResult<IReadOnlyList<string>>([.. nodes.Select(n => n.Name)]);

    public Task<IFrameChannel> ConnectAsync(string address, CancellationToken cancellationToken)
    {
        var node = nodes.First(n => n.Name == address);
        if (!node.IsRunning)
            throw new IOException("the node does not run");
        var (client, served) = MemoryChannel.Connect(() => node.IsPaused);
        var port = node.Node.Running.Clients;
        port.Tokens.Configure(AdministratorToken);
        port.Accept(served, "memory");
        return Task.FromResult<IFrameChannel>(client);
    }
}
