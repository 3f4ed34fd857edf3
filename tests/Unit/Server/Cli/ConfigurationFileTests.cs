using System.Text;
using RaftKv.Consensus.Groups.Node;
using RaftKv.Consensus.Transport;
using RaftKv.Server.Cli;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Cli;

/// <summary>Configuration files in the form that editors save and people write.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class ConfigurationFileTests : IDisposable
{
    private const string Text = "{\n  \"id\": \"n1\", // this one\n  \"data\": \"d\",\n  \"cluster\": \"n1=a:1\",\n  \"groups\": 3,\n}\n";

    private readonly string _path = Path.GetTempFileName();

    public void Dispose() => File.Delete(_path);

    [SkippableFact]
    public void Every_encoding_and_line_end_is_read_with_correct_line_numbers()
    {
        Encoding[] encodings = [new UTF8Encoding(false), new UTF8Encoding(true), new UnicodeEncoding(false, true), new UnicodeEncoding(true, true),
            new UnicodeEncoding(false, false), new UnicodeEncoding(true, false), new UTF32Encoding(false, true), new UTF32Encoding(true, true)];
        foreach (var encoding in encodings)
        {
            foreach (var end in new[] { "\n", "\r\n", "\r" })
            {
                File.WriteAllText(_path, Text.Replace("\n", end, StringComparison.Ordinal), encoding);
                var settings = ServeSettings.FromFile(_path);
                Assert.Equal<(object?, object?, object?, object?)>(("n1", "d", "n1=a:1", 3),
                    (settings.Get("id"), settings.Get("data"), settings.Get("cluster"), settings.Get("groups")));
                Assert.Equal(["line 2", "line 3", "line 4", "line 5"],
                    Setting.All.Select(settings.SourceOf).OfType<string>().Order(StringComparer.Ordinal));
            }
        }
    }

    [SkippableTheory]
    [InlineData("\"storeMemoryBytes\": \"1GB\"", "storeMemoryBytes", 1_000_000_000L)]
    [InlineData("\"store_memory_bytes\": \"1 gib\"", "storeMemoryBytes", 1L << 30)]
    [InlineData("\"StoreMemoryBytes\": \"1.5GiB\"", "storeMemoryBytes", 3L << 29)]
    [InlineData("\"storeMemoryBytes\": \"134217728\"", "storeMemoryBytes", 134_217_728L)]
    [InlineData("\"maxValueBytes\": \"64 KiB\"", "maxValueBytes", 65_536)]
    [InlineData("\"requestTimeoutMs\": \"30s\"", "requestTimeoutMs", 30_000)]
    [InlineData("\"requestTimeoutMs\": \"5m\"", "requestTimeoutMs", 300_000)]
    [InlineData("\"replaceLostNodesAfterMs\": \"1h30m\"", "replaceLostNodesAfterMs", 5_400_000)]
    [InlineData("\"requestTimeoutMs\": \"250\"", "requestTimeoutMs", 250)]
    [InlineData("\"GROUPS\": \" 8 \"", "groups", 8)]
    [InlineData("\"groups\": 8.0", "groups", 8)]
    [InlineData("\"require-token\": \"Yes\"", "requireToken", true)]
    [InlineData("\"requireToken\": \"False\"", "requireToken", false)]
    [InlineData("\"id\": \" n1 \"", "id", "n1")]
    [InlineData("\"id\": 1", "id", "1")]
    [InlineData("\"resp\": null", "resp", null)]
    [InlineData("\"cluster\": [\"n1=a:1\", \"n2=b:2\"]", "cluster", "n1=a:1,n2=b:2")]
    public void Unambiguous_values_are_accepted(string field, string setting, object? value)
    {
        File.WriteAllText(_path, $"{{{field}}}");
        var known = ServeSettings.FromFile(_path).Get(setting);
        Assert.Equal(value, known is TimeSpan time ? (int)time.TotalMilliseconds : known);
    }

    /// <summary>G may mean 1000 or 1024 to the power of three, and 1m30 may mean minutes or seconds.</summary>
    [SkippableTheory]
    [InlineData("\"storeMemoryBytes\": \"1G\"",
        "the field 'storeMemoryBytes' is '1G'; allowed: a number of bytes, or one with a unit, such as 64KiB, 64MiB or 1GB")]
    [InlineData("\"storeMemoryBytes\": \"1,5GB\"",
        "the field 'storeMemoryBytes' is '1,5GB'; allowed: a number of bytes, or one with a unit, such as 64KiB, 64MiB or 1GB")]
    [InlineData("\"storeMemoryBytes\": \"99999999999TB\"",
        "the field 'storeMemoryBytes' is '99999999999TB'; allowed: a number of bytes, or one with a unit, such as 64KiB, 64MiB or 1GB")]
    [InlineData("\"requestTimeoutMs\": \"1m30\"",
        "the field 'requestTimeoutMs' is '1m30'; allowed: a number of milliseconds, or one with a unit, such as 500ms, 30s or 5m")]
    [InlineData("\"requestTimeoutMs\": \"\"",
        "the field 'requestTimeoutMs' is ''; allowed: a number of milliseconds, or one with a unit, such as 500ms, 30s or 5m")]
    [InlineData("\"requireToken\": \"maybe\"", "the field 'requireToken' is 'maybe'; allowed: true or false")]
    [InlineData("\"electionTimeout\": 300", "the field 'electionTimeout' is not known; the nearest one is 'electionTimeoutMs'")]
    [InlineData("\"grousp\": 3", "the field 'grousp' is not known; the nearest one is 'groups'")]
    [InlineData("\"memory\": 3", "the field 'memory' is not known; the nearest one is 'memoryBytes'")]
    [InlineData("\"remarks\": 3", "the field 'remarks' is not known")]
    [InlineData("\"id\": \"a\", \"ID\": \"b\"", "the field 'ID' occurs twice, first on line 2")]
    [InlineData("\"id\": 'n1'", "not valid JSON: ''' is an invalid start of a value")]
    public void Ambiguous_values_are_refused_with_line_and_reason(string field, string problem)
    {
        File.WriteAllText(_path, $"{{\n{field}\n}}");
        var refusal = Assert.Throws<CommandLineException>(() => ServeSettings.FromFile(_path));
        Assert.Equal(($"{_path}, line 2: {problem}", ExitCode.Usage), (refusal.Message, refusal.ExitCode));
    }

    [SkippableTheory]
    [InlineData("", "is empty")]
    [InlineData(" \r\n", "is empty")]
    [InlineData("[]", "the file must hold one JSON object")]
    [InlineData("{} {}", "not valid JSON")]
    public void A_file_without_a_JSON_object_is_refused(string text, string problem)
    {
        File.WriteAllText(_path, text);
        Assert.Contains(problem, Assert.Throws<CommandLineException>(() => ServeSettings.FromFile(_path)).Message, StringComparison.Ordinal);
    }

    /// <summary>A pipe has no length and cannot be read twice.</summary>
    [SkippableTheory]
    [InlineData("cat {0} | \"$0\" config check /dev/stdin")]
    [InlineData("cat {0} | \"$0\" config check -")]
    public async Task A_pipe_is_read_like_a_file(string script)
    {
        await File.WriteAllTextAsync(_path, Text, new UTF8Encoding(true));
        var (exitCode, text) = await BuiltProgram.RunAsync(script.Replace("{0}", _path, StringComparison.Ordinal));
        Assert.Contains("id\tn1\tline 2\n", text, StringComparison.Ordinal);
        Assert.Equal(ExitCode.Ok, exitCode);
    }

    [SkippableFact]
    public async Task Config_check_shows_each_value_with_its_source()
    {
        await File.WriteAllTextAsync(_path, "{ \"cluster\": \"n1=a:1,n2=b:2\",\n\"requestTimeoutMs\": \"1m\", \"http\": \"None\" }");
        // The gate sets this variable, and the command would list it as unused.
        var (_, text) = await BuiltProgram.RunAsync($"unset RAFTKV_SERVER; \"$0\" config check {_path}");
        foreach (var line in new[] { "id\tmissing\tto be given by --id", "data\tmissing\tto be given by --data", "cluster\tn1=a:1,n2=b:2\tline 1",
            "requestTimeoutMs\t1 min\tline 2", "http\tNone\tline 2", "resp\t127.0.0.1:6379\tdefault", "storeMemoryBytes\t" })
            Assert.Contains($"\n{line}", text, StringComparison.Ordinal);
        Assert.Equal(Setting.All.Count + 1, text.Count(c => c == '\n'));
    }

    [SkippableFact]
    public async Task A_variable_wins_over_the_file()
    {
        await File.WriteAllTextAsync(_path, "{ \"retainedLogBytes\": \"1MiB\", \"shards\": 2 }");
        var (_, text) = await BuiltProgram.RunAsync($"RAFTKV_RETAINED_LOG_BYTES=2MiB \"$0\" config check {_path}");
        Assert.Contains("\nretainedLogBytes\t2 MiB\tRAFTKV_RETAINED_LOG_BYTES\n", text, StringComparison.Ordinal);
        Assert.Contains("\nshards\t2\tline 1\n", text, StringComparison.Ordinal);
    }

    [SkippableTheory]
    [InlineData("\"electionTimeoutMs\": 1", "electionTimeoutMs is '1 ms'; allowed: 50 ms to 1 min.")]
    [InlineData("\"clusterName\": \"a b\"", "clusterName is 'a b'; allowed: 1 to 64 characters of A-Z a-z 0-9 _ . -, but not . or .. alone.")]
    [InlineData("\"resp\": \"6379\"", "resp: '6379' is no address of the form HOST:PORT (or none)")]
    [InlineData("\"cluster\": \"n1\"", "cluster: 'n1' is not of the form NAME=HOST:PORT")]
    public async Task Config_check_refuses_the_same_files_as_serve(string field, string problem)
    {
        await File.WriteAllTextAsync(_path, $"{{\n{field}\n}}");
        foreach (string[] line in new string[][] { ["config", "check", _path],
            ["serve", "--id", "n1", "--data", "d", "--config", _path, .. field.Contains("cluster\"", StringComparison.Ordinal)
                ? Array.Empty<string>() : ["--cluster", "n1=a:1"]] })
        {
            var error = new StringWriter();
            Assert.Equal(ExitCode.Usage, await CommandLineRoot.RunAsync(line, error));
            Assert.Equal($"raftkv: {_path}, line 2: {problem}{Environment.NewLine}", error.ToString());
        }
    }

    [SkippableFact]
    public async Task Config_check_refuses_a_port_that_is_used_twice()
    {
        await File.WriteAllTextAsync(_path, """{ "cluster": "n1=127.0.0.1:7001", "resp": "0.0.0.0:7001" }""");
        var error = new StringWriter();
        Assert.Equal(ExitCode.Usage, await CommandLineRoot.RunAsync(["config", "check", _path], error));
        Assert.Equal($"raftkv: --resp and the address for peers both use port 7001; they need different ports{Environment.NewLine}",
            error.ToString());
    }

    [SkippableFact]
    public void Help_contains_the_limits_of_the_code() =>
        Assert.All([$"1 to {NodeIdentity.MaxGroups}", $"{DataDirectory.DefaultGroups} in a new one"],
        text => Assert.Contains(text, Setting.Find("groups")!.CreateFlag().Description, StringComparison.Ordinal));
}
