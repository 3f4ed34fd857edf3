using System.CommandLine;
using System.CommandLine.Completions;
using System.CommandLine.Help;
using System.CommandLine.Invocation;
using System.CommandLine.Parsing;
using System.Globalization;
using System.Reflection;
using System.Text.RegularExpressions;
using System.Text.Unicode;
using RaftKv.Hosting.Settings;

namespace RaftKv.Server.Cli;

/// <summary>The root of the command line. Each error is one line on standard error and an exit code.</summary>
internal static partial class CommandLineRoot
{
    /// <summary>Minimum width for help texts. The library fails or never ends in a terminal of a few columns.</summary>
    private const int MinHelpColumns = 40;

    private const string OwnArguments = "/proc/self/cmdline";

    /// <summary>Takes arguments literally: a value that begins with @ is not a file with more arguments.</summary>
    private static readonly ParserConfiguration AsTyped = new() { ResponseFileTokenReplacer = null };

    public static async Task<int> RunAsync(string[] arguments, TextWriter error)
    {
        if (HasLostBytes(arguments))
        {
            error.WriteLine("raftkv: an argument is not valid UTF-8");
            return ExitCode.Usage;
        }

        var parsed = Parse(arguments);
        if (parsed.Errors.Count > 0)
        {
            error.WriteLine($"raftkv: {ErrorLine.Of(Problem(parsed))}");
            return ExitCode.Usage;
        }
        try
        {
            CommandWarnings.Print(CommandWarnings.Find(parsed), error);
            // serve and dev handle signals themselves, because an orderly stop takes longer than the library would
            // wait.
            return await parsed.InvokeAsync(new InvocationConfiguration { EnableDefaultExceptionHandler = false, ProcessTerminationTimeout = null });
        }
        catch (Exception e)
        {
            var (exitCode, reason) = ErrorLine.Describe(e);
            error.WriteLine($"raftkv: {reason}");
            return exitCode;
        }
    }

    public static RootCommand Create()
    {
        var root = new RootCommand("RaftKv: a replicated key-value store for Redis clients and .NET.")
        {
            ServeCommand.Create(),
            DevCommand.Create(),
            ConfigCommand.Create(),
            StatusCommand.Create(),
            TopCommand.Create(),
            ClusterCommand.Create(),
            NodeCommand.Create(),
            BackupCommand.Create(),
            RecoverCommand.Create(),
            RestoreCommand.Create(),
            ExportCommand.Create(),
            ImportCommand.Create(),
            KeyCommand.Create(),
            DoctorCommand.Create(),
            GroupCommand.Create(GroupRestoreCommand.Create()),
            TenantCommand.Create(),
            TokenCommand.Create(),
            AuditCommand.Create(),
            LockCommand.Create(),
            LeaseCommand.Create(),
            TransactionCommand.Create(),
            KeysCommand.Create(),
            QueueCommand.Create(),
            SloCommand.Create(),
            CompletionCommand.Create(),
        };
        ServerTrust.AddOption(root);
        foreach (var suggest in root.Directives.OfType<SuggestDirective>())
            suggest.Action = new CommandCompletion(suggest);
        foreach (var option in root.Options)
        {
            if (option is VersionOption version)
                version.Action = new PrintVersion();
            else if (option is HelpOption { Action: HelpAction help })
                option.Action = new PrintHelp(help);
        }
        return root;
    }

    /// <summary>
    /// Parses a command line. The library would take the argument after <c>--name=</c> as the value of the option, so the empty value becomes an
    /// argument of its own.
    /// </summary>
    private static ParseResult Parse(string[] arguments)
    {
        var root = Create();
        var parsed = root.Parse(arguments, AsTyped);
        var emptied = parsed.CommandResult.Command.Options.Concat(root.Options)
            .Where(o => o.Arity.MinimumNumberOfValues > 0).Select(o => $"{o.Name}=").ToHashSet(StringComparer.Ordinal);
        var end = Array.IndexOf(arguments, "--");
        return !arguments.Any(emptied.Contains) ? parsed : root.Parse(
            [.. arguments.SelectMany((a, i) => emptied.Contains(a) && (end < 0 || i < end) ? [a[..^1], ""] : new[] { a })], AsTyped);
    }

    /// <summary>True if .NET has replaced invalid bytes of an argument by U+FFFD. Linux has the original bytes.</summary>
    private static bool HasLostBytes(string[] arguments) =>
        arguments.Any(a => a.Contains('\uFFFD', StringComparison.Ordinal)) && File.Exists(OwnArguments)
        && !Utf8.IsValid(File.ReadAllBytes(OwnArguments));

    /// <summary>
    /// Describes the first error. The library reports a missing command even if one was mistyped, and does not list the
    /// valid commands.
    /// </summary>
    private static string Problem(ParseResult parsed)
    {
        var command = parsed.CommandResult.Command;
        if (parsed.UnmatchedTokens is [['-', ..] unknown, ..])
        {
            if (command.Options.Any(o => o.Name == unknown))
                return $"'{unknown}' stands behind '--', where no options are read; see --help";
            var nearest = NearestName.Of(unknown, command.Options.Select(o => o.Name)) is { } name ? $"; the nearest one is '{name}'" : "";
            return $"'{unknown}' is not an option of '{command.Name}'{nearest}; see --help";
        }

        if (command.Subcommands.Count == 0)
            return Problem(parsed.Errors[0]);
        if (command.Arguments is [var argument, ..] && parsed.UnmatchedTokens.Count == 0)
            return $"{argument.Name} is missing; see --help";
        var mistyped = parsed.UnmatchedTokens is [var first, ..] ? first : null;
        var allowed = string.Join(", ", command.Subcommands.Select(c => c.Name));
        return mistyped is null ? $"a command is missing; allowed are: {allowed}; see --help"
            : $"'{mistyped}' is not a command; allowed are: {allowed}; see --help";
    }

    /// <summary>Describes an error of an option or argument. For an invalid number the library would name a .NET type.</summary>
    private static string Problem(ParseError error)
    {
        var (name, type) = error.SymbolResult switch
        {
            OptionResult { Option: var option } => (option.Name, option.ValueType),
            ArgumentResult { Parent: OptionResult { Option: var option } } => (option.Name, option.ValueType),
            ArgumentResult { Argument: var argument } => (argument.Name, argument.ValueType),
            _ => ("", typeof(string)),
        };
        // Options with their own parser describe their errors themselves.
        if (name.Length > 0 && error.Message.StartsWith($"{name} is ", StringComparison.Ordinal))
            return error.Message;
        IFormattable? most = Type.GetTypeCode(Nullable.GetUnderlyingType(type) ?? type) switch
        {
            TypeCode.Int32 => int.MaxValue,
            TypeCode.UInt32 => uint.MaxValue,
            TypeCode.Int64 => long.MaxValue,
            TypeCode.UInt64 => ulong.MaxValue,
            _ => null,
        };
        if (error.SymbolResult?.Tokens is not [{ Value: var text }] || most is null)
            return error.Message;
        var allowed = text.Length > 0 && text.All(char.IsAsciiDigit) ? $"at most {most.ToString("D", CultureInfo.InvariantCulture)}"
            : "a whole number of digits alone, such as 10";
        return $"{name} is '{text}'; allowed: {allowed}";
    }

    [GeneratedRegex(@"^.*?\.(?=\s|$)", RegexOptions.Singleline)]
    private static partial Regex FirstSentence();

    /// <summary>Prints help. A list of commands shows only the first sentence of each description.</summary>
    private sealed class PrintHelp(HelpAction help) : SynchronousCommandLineAction
    {
        public override bool ClearsParseErrors => true;

        public override int Invoke(ParseResult parseResult)
        {
            if (!Console.IsOutputRedirected)
                help.MaxWidth = Math.Max(Console.WindowWidth, MinHelpColumns);
            foreach (var command in parseResult.CommandResult.Command.Subcommands)
                command.Description = FirstSentence().Match(command.Description!).Value.ReplaceLineEndings(" ");
            return help.Invoke(parseResult);
        }
    }

    /// <summary>Prints the version without the source revision that the build appends.</summary>
    private sealed class PrintVersion : SynchronousCommandLineAction
    {
        public override int Invoke(ParseResult parseResult)
        {
            var version = typeof(PrintVersion).Assembly.GetCustomAttribute<AssemblyInformationalVersionAttribute>();
            Console.Out.WriteLine($"raftkv {version?.InformationalVersion.Split('+')[0]}");
            return ExitCode.Ok;
        }
    }
}
