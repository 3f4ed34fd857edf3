using System.CommandLine;
using RaftKv.Engine;

namespace RaftKv.Server.Cli;

/// <summary>
/// Asks before a command destroys data, or takes a step that cannot be taken back. Only a person at a terminal is asked:
/// without one, commands work as in the first released version.
/// </summary>
internal static class Confirmation
{
    private const string Yes = "yes";

    public static Option<bool> Option() => new("--yes") { Description = "Does not ask for confirmation" };

    /// <summary>True if the user must confirm the command.</summary>
    public static bool IsNeeded(ParseResult parsed, Option<bool> yes) =>
        !parsed.GetValue(yes) && !Console.IsInputRedirected && !Console.IsErrorRedirected;

    /// <summary>Asks the user, if needed.</summary>
    /// <param name="parsed">The command line.</param>
    /// <param name="yes">The option that confirms the command in advance.</param>
    /// <param name="effect">A sentence on what the command does.</param>
    /// <param name="name">A name that also confirms the command; null for a command without one.</param>
    /// <exception cref="CommandLineException">The user did not confirm.</exception>
    public static void Require(ParseResult parsed, Option<bool> yes, string effect, string? name = null)
    {
        if (IsNeeded(parsed, yes))
            Ask(Console.In, Console.Error, effect, name);
    }

    /// <exception cref="CommandLineException">The answer is neither yes nor the name.</exception>
    internal static void Ask(TextReader input, TextWriter output, string effect, string? name)
    {
        output.WriteLine(PrintableText.Of(effect));
        output.Write(name is null ? $"Type {Yes} to continue: " : $"Type {PrintableText.Of(name)} or {Yes} to continue: ");
        output.Flush();
        var answer = input.ReadLine()?.Trim();
        if (answer is null)
            output.WriteLine();
        if (!Yes.Equals(answer, StringComparison.OrdinalIgnoreCase) && (name is null || answer != name))
            throw CommandLineException.Usage("not confirmed; nothing was changed");
    }
}
