namespace RaftKv.Hosting;

/// <summary>A node of a cluster: its name, and the address at which its peers reach it.</summary>
/// <param name="Name">1 to 64 characters of A-Z a-z 0-9 _ . -, but not . or .. alone.</param>
/// <param name="Address">host:port, with a host name, an IPv4 address or an IPv6 address in brackets, and a port from 1
/// to 65535. Wildcards such as 0.0.0.0 are refused. Port 0 stands for any free port; only a node without peers can have it.</param>
public sealed record RaftKvMember(string Name, string Address);
