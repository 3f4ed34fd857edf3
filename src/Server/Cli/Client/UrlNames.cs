using RaftKv.Hosting;
using RaftKv.Hosting.Tenants;

namespace RaftKv.Server.Cli;

/// <summary>Checks names of the command line that become a part of a URL.</summary>
internal static class UrlNames
{
    /// <summary>Returns the name of a tenant, which needs no escaping in a URL.</summary>
    /// <exception cref="CommandLineException">The name is invalid.</exception>
    public static string Tenant(string name) =>
        TenantDirectory.IsName(name) ? name : throw CommandLineException.Usage($"'{name}' is not a valid name of a tenant: {RaftKvOptions.NameRule}");

    /// <summary>Like <see cref="Tenant"/>, but also accepts the name of a database, as the list of moves has it.</summary>
    public static string TenantOrDatabase(string name) => TenantRules.IsTenantOrDatabase(name) ? name : Tenant(name);

    /// <summary>Returns the name of a node, which needs no escaping in a URL.</summary>
    /// <exception cref="CommandLineException">The name is invalid. The exit code is that for any unknown node.</exception>
    public static string Node(string name) => RaftKvOptions.IsName(name) ? name
        : throw new CommandLineException(ExitCode.Failed, $"'{name}' is not a valid name of a node: {RaftKvOptions.NameRule}");

    /// <summary>Returns the name of a lock, lease or token as a segment of a path.</summary>
    public static string Escape(string name) =>
        name.Length == 0 ? throw CommandLineException.Usage("the name is empty; it must have 1 character or more")
        : IsDots(name) ? throw CommandLineException.Usage(
            $"the name '{name}' is not possible over HTTP; use another name, or LOCK.ACQUIRE or LEASE.GRANT of a Redis client")
        : Uri.EscapeDataString(name);

    /// <summary>True for "." and "..", which URL paths interpret even when they are escaped.</summary>
    public static bool IsDots(string name) => name is "." or "..";
}
