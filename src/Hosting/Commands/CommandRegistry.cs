using System.Collections.Frozen;
using Microsoft.Extensions.Logging;
using RaftKv.Engine;
using RaftKv.Engine.State.Execution;

namespace RaftKv.Hosting.Commands;

/// <summary>Custom commands of an application, by name. All nodes have the same ones. Not thread-safe.</summary>
public sealed partial class CommandRegistry
{
    private readonly Dictionary<string, CommandHandler> _handlers = [];

    /// <summary>Names of the commands, sorted.</summary>
    internal IEnumerable<string> Names => _handlers.Keys.Order(StringComparer.Ordinal);

    /// <summary>Adds a command, which <see cref="Tenant"/> calls by <c>ExecuteAsync</c>.</summary>
    /// <remarks>
    /// The log contains calls, and replicas run them again when they read it. So the effect of a released command never changes: add the
    /// changed code under another name, and keep the old one.
    /// </remarks>
    /// <param name="name">Name of 1 to 64 characters of A-Z a-z 0-9 _ . -.</param>
    /// <param name="handler">Code of the command.</param>
    /// <exception cref="ArgumentException">The name is not allowed, or has a command already.</exception>
    public void Add(string name, CommandHandler handler)
    {
        ArgumentNullException.ThrowIfNull(handler);
        Allowed.If(RaftKvOptions.IsName(name), name, RaftKvOptions.NameRule, nameof(name));
        if (!_handlers.TryAdd(name, handler))
            throw new ArgumentException($"There is a command {name} already.", nameof(name));
    }

    internal bool Contains(string name) => _handlers.ContainsKey(name);

    internal CommandRegistry Copy()
    {
        var copy = new CommandRegistry();
        foreach (var (name, handler) in _handlers)
            copy._handlers.Add(name, handler);
        return copy;
    }

    /// <summary>Returns the code of the commands for the replicas of a node.</summary>
    internal IReadOnlyDictionary<string, CustomCode> ToCode(ILogger logger) =>
        _handlers.ToFrozenDictionary(c => c.Key, c => ToCode(c.Key, c.Value, logger));

    private static CustomCode ToCode(string name, CommandHandler handler, ILogger logger) => (call, argument) =>
    {
        try
        {
            handler(new CommandContext(call, argument));
        }
        catch (Exception e) when (e is not CommandInterruptedException)
        {
            // The caller gets only the type of the exception, which is the same on each replica.
            LogFailed(logger, e, name);
            throw;
        }
    };

    // At a higher level, a busy caller of a faulty command could fill the logs of all nodes.
    [LoggerMessage(19, LogLevel.Debug, "command {name} has thrown an exception; the call had no effect")]
    private static partial void LogFailed(ILogger logger, Exception exception, string name);
}
