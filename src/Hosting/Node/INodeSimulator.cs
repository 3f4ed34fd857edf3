using RaftKv.Consensus.Groups.Node;
using RaftKv.Consensus.Transport;
using RaftKv.Consensus.Transport.Introductions;
using RaftKv.Engine;

namespace RaftKv.Hosting.Node;

/// <summary>A simulation that also replaces the threads and the network of the nodes that start in it.</summary>
internal interface INodeSimulator : ISimulator
{
    /// <summary>The simulation on this thread; null if there is none.</summary>
    static INodeSimulator? Current => Ambient.Simulator as INodeSimulator;

    INodeDriver CreateDriver(int shards);

    /// <summary>Lets the shards of a driver stand still until the returned action is called.</summary>
    Action Suspend(INodeDriver driver);

    /// <summary>Creates the transport of the node at an address. It has no connection before <see cref="Listen"/>.</summary>
    ITransport Bind(string address, HandshakeRules rules, ITransportHandler handler);

    /// <summary>Lets the node at an address accept connections and dial its peers.</summary>
    void Listen(string address);

    /// <summary>Lets a node without an identity answer the join requests at its address, until the result is disposed.</summary>
    IAsyncDisposable AnswerAt(string address, ITransportHandler handler);

    /// <summary>Sends a request to the node at an address, as <see cref="TcpTransport.RequestJoinAsync"/> does.</summary>
    Task<byte[]> RequestJoinAsync(string address, byte[] request, TimeSpan timeout, CancellationToken cancellationToken);
}
