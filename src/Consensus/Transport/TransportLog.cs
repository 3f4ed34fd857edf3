using Microsoft.Extensions.Logging;

namespace RaftKv.Consensus.Transport;

internal static partial class TransportLog
{
    [LoggerMessage(1, LogLevel.Information, "listening for peers on {EndPoint}; connections are served by {How}")]
    public static partial void Listening(ILogger logger, string endPoint, string how);

    [LoggerMessage(2, LogLevel.Information, "connected to {Name} ({Remote})")]
    public static partial void Connected(ILogger logger, string name, string remote);

    [LoggerMessage(3, LogLevel.Warning, "lost the connection to {Name} ({Remote}): {Reason}")]
    public static partial void Disconnected(ILogger logger, string name, string remote, string reason);

    [LoggerMessage(4, LogLevel.Warning, "closed the connection with {Remote} before its handshake was complete: {Reason}")]
    public static partial void HandshakeFailed(ILogger logger, string remote, string reason);

    [LoggerMessage(14, LogLevel.Debug, "closed a connection from {Remote}, which is not a node: {Reason}")]
    public static partial void NoNode(ILogger logger, string remote, string reason);

    [LoggerMessage(EventId = 5, Message = "refused {Remote}: {Reason}")]
    public static partial void Refused(ILogger logger, LogLevel level, string remote, string reason);

    [LoggerMessage(6, LogLevel.Error, "{Name} ({Remote}) refuses this node: {Reason}")]
    public static partial void RefusedBy(ILogger logger, string name, string remote, string reason);

    [LoggerMessage(7, LogLevel.Debug, "could not connect to {Name} ({Remote}): {Reason}")]
    public static partial void Unreachable(ILogger logger, string name, string remote, string reason);

    [LoggerMessage(8, LogLevel.Error, "cannot accept connections; trying again: {Reason}")]
    public static partial void AcceptFailed(ILogger logger, string reason);

    [LoggerMessage(10, LogLevel.Error, "dropped a frame of {Length} bytes for node {Peer}: at most {Limit} bytes are allowed")]
    public static partial void FrameTooLong(ILogger logger, ulong peer, int length, int limit);

    [LoggerMessage(11, LogLevel.Information,
        "{Name} ({Remote}) has the same cluster settings; requests follow when the cluster is founded")]
    public static partial void Agrees(ILogger logger, string name, string remote);

    [LoggerMessage(9, LogLevel.Information, "closed the connection to {Name} ({Remote}): this node is stopping, or the peer was removed")]
    public static partial void Stopped(ILogger logger, string name, string remote);

    [LoggerMessage(12, LogLevel.Information, "{Name} ({Remote}) stopped normally")]
    public static partial void PeerStopped(ILogger logger, string name, string remote);

    [LoggerMessage(13, LogLevel.Warning,
        "{Name} ({Remote}) has been unreachable for {Milliseconds} ms; still trying: {Reason}; if it has a new address, name that in --cluster "
            + "(Members)")]
    public static partial void LongUnreachable(ILogger logger, string name, string remote, long milliseconds, string reason);

    [LoggerMessage(15, LogLevel.Information, "connections between nodes use TLS; nodes prove their membership with {How}")]
    public static partial void Secured(ILogger logger, string how);

    [LoggerMessage(16, LogLevel.Warning,
        "{Name} ({Remote}) is connected without TLS: start it with the same --cluster-secret, or with --peer-cert, "
            + "and then all nodes without --peer-tls allow")]
    public static partial void ConnectedWithoutTls(ILogger logger, string name, string remote);

    [LoggerMessage(17, LogLevel.Information, "uses the new content of {Files} for connections between nodes")]
    public static partial void CredentialsReloaded(ILogger logger, string files);

    [LoggerMessage(18, LogLevel.Error, "keeps the old secrets and certificates for connections between nodes: {Reason}")]
    public static partial void CredentialsNotReloaded(ILogger logger, string reason);

    [LoggerMessage(19, LogLevel.Warning, "the certificate in {File} expires on {Time}, and other nodes refuse this one then: replace the file")]
    public static partial void CertificateExpires(ILogger logger, string file, string time);

    [LoggerMessage(340, LogLevel.Warning, "check the cluster secret in {File}: {Warning}")]
    public static partial void SecretDoubtful(ILogger logger, string file, string warning);

    [LoggerMessage(22, LogLevel.Warning, "every user of this machine can read the cluster secret in {File}; to change that: {Command}")]
    public static partial void SecretReadable(ILogger logger, string file, string command);

    [LoggerMessage(20, LogLevel.Warning,
        "the process is short of file descriptors: new clients and writes that need a new file are refused; raise the limit (ulimit -n)")]
    public static partial void ShortOfDescriptors(ILogger logger);

    [LoggerMessage(21, LogLevel.Information, "the process has enough file descriptors again")]
    public static partial void EnoughDescriptors(ILogger logger);
}
