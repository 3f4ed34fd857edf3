using System.CommandLine;
using System.CommandLine.Help;
using System.Net;
using System.Net.Sockets;
using RaftKv.Server.Cli;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Cli;

/// <summary>
/// Each command gets odd arguments and odd responses, one at a time, and accepts them or refuses them with a message.
/// No exception may escape.
/// </summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class OddInputTests : IDisposable
{
    private static readonly string[] OddTexts =
    [
        "", " ", "-1", "1.5", "1e3", "99999999999999999999", "\u0663", "NaN", "null", "none", "..", "/", "/dev/null", "/etc/hostname/x", "~",
            "$HOME/x", "@/", "@/etc/hostname", "[red]", "[/]", "{0}", "%s%n", "a\nb", "a,b", "a=b", "=",
        "\u001b[2J", "\u202e", "\ufffd", "\ud83d\ude00", "*", "'", "\"", "?a=b#c", new('x', 300), new('9', 70_000),
    ];

    private readonly List<string> _wrong = [];
    private readonly string _directory = Directory.CreateTempSubdirectory("raftkv-test-").FullName;
    private readonly TcpListener _resp = new(IPAddress.Loopback, 0), _http = new(IPAddress.Loopback, 0);

    private readonly string _ports = $"{FreePorts.Take()},{FreePorts.Take()},{FreePorts.Take()}";

    public OddInputTests()
    {
        // A node whose port is in use refuses to start.
        _resp.Start();
        _http.Start();
    }

    public void Dispose()
    {
        _resp.Dispose();
        _http.Dispose();
        Directory.Delete(_directory, recursive: true);
    }

    [Fact]
    public async Task Odd_arguments_are_accepted_or_refused_with_a_message()
    {
        await using var node = new FakeNode(_ => FakeNode.Answer("400 Bad Request", "refused"));
        foreach (var (command, path) in Commands())
        {
            foreach (var argument in command.Arguments)
            {
                foreach (var text in OddTexts)
                    await RunAsync(LineOf(command, path, node, argument, text));
            }

            foreach (var option in command.Options.Where(o => o.Arity.MaximumNumberOfValues > 0 && o is not HelpOption))
            {
                foreach (var text in OddTexts)
                    await RunAsync(LineOf(command, path, node, option, text));
            }
        }

        Assert.True(_wrong.Count == 0, string.Join('\n', _wrong));
    }

    [Fact]
    public async Task Odd_responses_are_refused_with_a_message()
    {
        foreach (var body in new[] { "", "null", "{}", "[null]", "[{}]", "[[]]", "\"x\"", "1", "{\"locks\":null}", new string('[', 5_000) })
        {
            await using var node = new FakeNode(_ => FakeNode.Answer("200 OK", body));
            foreach (var (command, path) in Commands().Where(c => c.Path is not (["serve"] or ["dev"] or ["recover"] or ["kv", "watch"])))
                await RunAsync(LineOf(command, path, node));
        }

        Assert.True(_wrong.Count == 0, string.Join('\n', _wrong));
    }

    [Fact]
    public async Task Help_of_each_command_needs_no_node()
    {
        var paths = Commands().SelectMany(c => Enumerable.Range(0, c.Path.Length + 1).Select(n => string.Join(' ', c.Path[..n]))).Distinct();
        foreach (var path in paths)
            await RunAsync([.. path.Split(' ', StringSplitOptions.RemoveEmptyEntries), "--help"]);

        Assert.True(_wrong.Count == 0, string.Join('\n', _wrong));
    }

    private async Task RunAsync(string[] line)
    {
        var error = new StringWriter();
        var exitCode = await CommandLineRoot.RunAsync(line, error);
        var shown = string.Join(' ', line.Select(w => w.Length > 100 ? $"{w[..100]}..." : w));
        var isSentence = error.ToString().Count(c => c == '\n') == (exitCode is ExitCode.Ok or ExitCode.ConditionFailed ? 0 : 1);
        if (!isSentence || error.ToString().Contains(ErrorLine.Unexpected, StringComparison.Ordinal))
            _wrong.Add($"{shown}\n  ends with {exitCode}: {error}");
    }

    /// <summary>Returns a command line that is valid except for one argument or option.</summary>
    private string[] LineOf(Command command, string[] path, FakeNode node, Symbol? odd = null, string text = "")
    {
        var line = new List<string>(path);
        foreach (var option in command.Options.Where(o => o == odd || ValueOf(o, path, node) is not null))
            line.AddRange([option.Name, option == odd ? path is ["dev"] && option.Name == "--data" ? $"{_directory}/{text}" : text
                : ValueOf(option, path, node)!]);
        line.Add("--");
        line.AddRange(command.Arguments.Select(a => a == odd ? text : "1"));
        return [.. line];
    }

    private string? ValueOf(Option option, string[] path, FakeNode node) => (option.Name, path[0]) switch
    {
        ("--endpoint", _) => node.Endpoint,
        ("--wait", _) => "0",
        ("--group" or "--index", _) => "1",
        ("--id", _) => "n1",
        ("--data", _) => $"{_directory}/data",
        ("--cluster", _) => "n1=127.0.0.1:1",
        // Otherwise the command would probe the usual ports, which a test in another process may have chosen.
        ("--ports", _) => _ports,
        ("--resp", _) => _resp.LocalEndpoint.ToString(),
        ("--http", _) => _http.LocalEndpoint.ToString(),
        ("--then", _) => "get x",
        _ => null,
    };

    private static IEnumerable<(Command Command, string[] Path)> Commands()
    {
        var all = new Queue<(Command Command, string[] Path)>([(CommandLineRoot.Create(), [])]);
        while (all.TryDequeue(out var next))
        {
            foreach (var command in next.Command.Subcommands)
                all.Enqueue((command, [.. next.Path, command.Name]));
            if (next.Command.Action is not null)
                yield return next;
        }
    }
}
