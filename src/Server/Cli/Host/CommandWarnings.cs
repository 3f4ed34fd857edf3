using System.CommandLine;
using RaftKv.Hosting.Settings;

namespace RaftKv.Server.Cli;

/// <summary>Warnings about the input of a command. They do not change its effect or its exit code.</summary>
internal static class CommandWarnings
{
    /// <summary>Returns the warnings about the options and variables of a command that asks a node. A node logs those of its own settings.</summary>
    public static IEnumerable<string> Find(ParseResult parsed)
    {
        var options = parsed.CommandResult.Command.Options;
        if (parsed.Action != parsed.CommandResult.Command.Action || !options.Any(o => o.Name == NodeClient.EndpointFlag))
            return [];
        var quantities = from option in options
                         where option.HelpName is "N" or "S" or "TIME"
                         from token in parsed.GetResult(option)?.Tokens ?? []
                         select QuantityWarning.Of(option.Name, token.Value);
        // Without one of these flags, a command changes another cluster or tenant than the variable names.
        var missing = options.Where(o => o.Name is NodeClient.EndpointFlag or "--tenant" && parsed.GetResult(o) is null or { Implicit: true });
        return quantities.OfType<string>().Concat(IgnoredVariables.OfProcess.WarnClient([.. missing.Select(o => o.Name)]));
    }

    public static void Print(IEnumerable<string> warnings, TextWriter error)
    {
        foreach (var warning in warnings)
            error.WriteLine($"raftkv: warning: {warning}");
    }
}
