using System.CommandLine;

namespace RaftKv.Server.Cli;

/// <summary>raftkv completion: scripts with which shells complete command lines. They call <see cref="CommandLineCompletion"/>.</summary>
internal static class CompletionCommand
{
    /// <summary>
    /// Each script passes the command line up to the cursor. Where RaftKv has no suggestion, bash and zsh suggest files.
    /// </summary>
    private static readonly Dictionary<string, string> Scripts = new()
    {
        ["bash"] = """
            _raftkv() {
              local IFS=$'\n'
              COMPREPLY=($("$1" '[suggest]' "${COMP_LINE:0:COMP_POINT}" 2>/dev/null))
            }
            complete -o default -F _raftkv raftkv
            """,
        ["zsh"] = """
            _raftkv() {
              local -a found
              found=("${(@f)$("${words[1]}" '[suggest]' "${(j: :)words[1,CURRENT-1]} $PREFIX" 2>/dev/null)}")
              [[ -n "$found" ]] && compadd -- $found || _files
            }
            compdef _raftkv raftkv
            """,
        ["fish"] = """
            complete -c raftkv -f -a '(raftkv "[suggest]" (commandline -cp | string collect) 2>/dev/null)'
            complete -c raftkv -l config -l data -l file -r -F
            """,
        ["pwsh"] = """
            Register-ArgumentCompleter -Native -CommandName raftkv -ScriptBlock {
              param($word, $line, $cursor)
              raftkv '[suggest]' "$line".PadRight($cursor - $line.Extent.StartOffset) 2>$null
            }
            """,
    };

    public static Command Create()
    {
        var shells = string.Join(", ", Scripts.Keys);
        var shell = new Argument<string>("SHELL") { Description = $"The shell: {shells}", CompletionSources = { _ => Scripts.Keys } };
        var command = new Command("completion", """
            Prints a script with which a shell completes commands, options, and names of tenants, nodes and groups.

            Examples:
              source <(raftkv completion bash)
              source <(raftkv completion zsh)
              raftkv completion fish | source
              raftkv completion pwsh | Out-String | Invoke-Expression
            """)
        {
            shell,
        };
        command.SetAction(parsed =>
        {
            var name = parsed.GetValue(shell)!;
            var script = Scripts.GetValueOrDefault(name) ?? throw CommandLineException.Usage($"SHELL is '{name}'; allowed: {shells}");
            // Shells need LF, also on Windows, and also if this source file has CRLF.
            Console.Out.Write(script.ReplaceLineEndings("\n") + "\n");
            return ExitCode.Ok;
        });
        return command;
    }
}
