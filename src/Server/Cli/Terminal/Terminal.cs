using System.Globalization;
using System.Text;
using RaftKv.Engine;
using RaftKv.Server.Cli.Processes;
using RaftKv.Server.Cli.Tables;
using Spectre.Console;

namespace RaftKv.Server.Cli;

/// <summary>
/// Standard output. A terminal gets colours, borders and line breaks. A pipe or file gets whole values and numbers
/// without separators, because scripts read it.
/// </summary>
internal static class Terminal
{
    private const int MaxCharacters = 60;

    private const int OutputDescriptor = 1;

    private const int ErrorDescriptor = 2;

    /// <summary>Width without a terminal, so that no line is broken.</summary>
    private const int EndlessLine = int.MaxValue / 2;

    /// <summary>Time for a slow reader to make room in a pipe.</summary>
    private static readonly TimeSpan RoomTime = TimeSpan.FromSeconds(1);

    private static readonly TimeSpan ReceiveInterval = TimeSpan.FromMilliseconds(10);

    public static IAnsiConsole Create()
    {
        if (!Console.IsOutputRedirected)
            return AnsiConsole.Console;
        var console = AnsiConsole.Create(new AnsiConsoleSettings { Ansi = AnsiSupport.No, ColorSystem = ColorSystemSupport.NoColors });
        console.Profile.Width = EndlessLine;
        return console;
    }

    /// <summary>Writes a table. Without a terminal, each row is a line with tabs between the cells, and the headers come first.</summary>
    public static void WriteTable(this IAnsiConsole console, TextTable table)
    {
        foreach (var line in console.LinesOf(table))
            console.Profile.Out.Writer.WriteLine(line);
    }

    /// <summary>Returns the lines of a table, as <see cref="WriteTable"/> writes them.</summary>
    public static IEnumerable<string> LinesOf(this IAnsiConsole console, TextTable table) =>
        console.Profile.Out.IsTerminal ? TableLayout.Render(table, console.Profile.Width, console.Paint) : table.ToLinesWithTabs();

    /// <summary>Returns a text in a colour, or unchanged where there are no colours.</summary>
    public static string Paint(this IAnsiConsole console, string text, Tone tone)
    {
        var code = tone switch
        {
            Tone.Good => 32,
            Tone.Warning => 33,
            Tone.Bad => 31,
            Tone.Strong => 1,
            _ => 0,
        };
        return code == 0 || !console.Profile.Capabilities.Ansi || console.Profile.Capabilities.ColorSystem == ColorSystem.NoColors ? text
            : $"\e[{code}m{text}\e[0m";
    }

    /// <summary>
    /// Ends a command without a natural end when its output has no reader, as behind <c>| head</c>. Called before each
    /// write.
    /// </summary>
    /// <exception cref="CommandLineException">The output has no reader.</exception>
    public static void RequireReader(int descriptor = OutputDescriptor)
    {
        if (PipeReader.HasNoReader(descriptor))
            throw OutputFailed("the pipe has no reader");
    }

    /// <summary>Waits until the reader of a pipe has received all output. Returns at once if standard output is no pipe.</summary>
    /// <exception cref="CommandLineException">The reader has closed the pipe before.</exception>
    public static async Task RequireReceivedAsync(CancellationToken cancellation)
    {
        while (PipeReader.HasUnread(OutputDescriptor))
        {
            RequireReader();
            await Task.Delay(ReceiveInterval, cancellation);
        }

        // A program that reads to the end closes the pipe later than this one.
        RequireReader();
    }

    /// <summary>
    /// Throws if a write to standard output would block. A process with other work must not hang on a full pipe.
    /// </summary>
    /// <exception cref="CommandLineException">The pipe is full.</exception>
    public static void RequireWritable(int descriptor = OutputDescriptor)
    {
        if (PipeReader.IsFull(descriptor, RoomTime))
            throw OutputFailed("the pipe is full and is not being read");
    }

    /// <summary>Returns text of other clients without control characters, shortened to fit a line of a terminal.</summary>
    public static string Printable(string text, int maxCharacters = MaxCharacters)
    {
        var shown = PrintableText.Of(text);
        return shown.Length > maxCharacters && !Console.IsOutputRedirected ? $"{shown[..maxCharacters]}..." : shown;
    }

    /// <summary>
    /// Writes a value of another client: its bytes to a file or pipe, its text without control characters to a terminal.
    /// </summary>
    /// <exception cref="CommandLineException">The output cannot be written.</exception>
    public static void WriteValue(byte[] value)
    {
        if (!Console.IsOutputRedirected)
        {
            var lines = Encoding.UTF8.GetString(value).Replace("\t", "    ", StringComparison.Ordinal).Split('\n');
            Console.Out.WriteLine(string.Join('\n', lines.Select(PrintableText.Of)));
            return;
        }

        try
        {
            using var output = Console.OpenStandardOutput();
            output.Write(value);
        }
        catch (IOException e)
        {
            throw OutputFailed(e.Message, e);
        }
    }

    /// <summary>Formats a number, with separators on a terminal.</summary>
    public static string Number(long number) => number.ToString(Console.IsOutputRedirected ? "D" : "N0", CultureInfo.InvariantCulture);

    /// <summary>Returns a number with its noun, in the plural if needed.</summary>
    public static string Count(long number, string noun) => $"{Number(number)} {noun}{(number == 1 ? "" : "s")}";

    /// <summary>Formats a time in UTC with seconds.</summary>
    public static string Time(DateTimeOffset? time) => Cell.Time(time).Text;

    private static CommandLineException OutputFailed(string reason, Exception? inner = null) =>
        new(ExitCode.Failed, $"cannot write to standard output: {reason}", inner);

    /// <summary>
    /// Reports a failed write to standard output, such as on a full disk, as an error of the command. A pipe without a
    /// reader is no error: .NET drops the output, and <see cref="RequireReader"/> ends commands that would run forever.
    /// </summary>
    public class Output(TextWriter output) : TextWriter
    {
        public override Encoding Encoding => output.Encoding;

        public override void Write(char value) => Write([value]);

        public override void Write(char[] buffer, int index, int count) => Write(buffer.AsSpan(index, count));

        public override void Write(string? value) => Write(value.AsSpan());

        /// <summary>In one write, so that a reader never sees an incomplete line.</summary>
        public override void WriteLine(string? value) => Write(value + NewLine);

        public override void Write(ReadOnlySpan<char> buffer)
        {
            try
            {
                output.Write(buffer);
            }
            catch (Exception e) when (e is IOException or UnauthorizedAccessException)
            {
                // UnauthorizedAccessException means that the output was closed before the process started. Its own
                // message is about files.
                throw OutputFailed(e.GetBaseException().Message, e);
            }
        }
    }

    /// <summary>Standard error. Failed writes are ignored; the exit code still reports the result.</summary>
    public sealed class Errors(TextWriter error) : Output(error)
    {
        public override void Write(ReadOnlySpan<char> buffer)
        {
            try
            {
                RequireWritable(ErrorDescriptor);
                base.Write(buffer);
            }
            catch (CommandLineException)
            {
                // An exception would prevent the remaining work of the command, such as releasing a lock.
            }
        }
    }
}
