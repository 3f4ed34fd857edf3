using RaftKv.Hosting;
using RaftKv.Hosting.Settings;
using RaftKv.Server.Cli;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Cli;

/// <summary>A variable, a time or a size takes effect as it was meant, or a message names it.</summary>
public sealed class IgnoredSettingTests : IDisposable
{
    private static readonly ServeSettings Required = ServeSettings.None.With("id", "n1").With("data", "d").With("cluster", "n1=127.0.0.1:1");

    private readonly string _file = Path.GetTempFileName();

    public void Dispose() => File.Delete(_file);

    [Theory]
    [InlineData("RAFTKV_REQUIRE_TOKEN", "--require-token")]
    [InlineData("RAFTKV_CLUSTER_SECRET_FILE", "--cluster-secret")]
    [InlineData("RAFTKV_DATA_DIR", "--data")]
    [InlineData("RaftKv__NodeName", "--id")]
    [InlineData("raftkv_log_level", "RAFTKV_LOG_LEVEL", true)]
    [InlineData("RAFTVK_GROUPS", "RAFTKV_GROUPS")]
    [InlineData("RAFT_KV_GROUSP", "RAFTKV_GROUPS")]
    [InlineData("RAFTKV_ELECTION_TIMEOUT", "RAFTKV_ELECTION_TIMEOUT_MS")]
    [InlineData("RAFTKV_KEYFILE", "--key-file")]
    [InlineData("RAFTKV_MASTER_KEY", "--key-file")]
    public void An_ignored_variable_is_named_without_its_value(string name, string advice, bool worksOnWindows = false)
    {
        var notes = NotesOf(name, "hunter2");
        Assert.Equal(worksOnWindows && OperatingSystem.IsWindows() ? 0 : 1, notes.Warnings.Count);
        Assert.All(notes.Warnings, warning => Assert.Matches($"^the variable {name} is ignored: (?!.*hunter2).*{advice}", warning));
        Assert.Equal(advice == "--key-file", notes.NewDirectoryRefusal is not null);
    }

    [Theory]
    [InlineData("RAFTKV_PORT", "tcp://10.0.0.1:6379")]
    [InlineData("RAFTKV_HTTP_PORT_8080_TCP_ADDR", "10.0.0.1")]
    [InlineData("RAFTKV_SERVICE_PORT_RESP", "6379")]
    [InlineData("RAFTKV_NODES_SERVICE_HOST", "10.0.0.1")]
    [InlineData("RAFTKV_GROUPS", "4")]
    [InlineData("RAFTKV_ID", "n1")]
    public void Variables_of_Kubernetes_and_effective_ones_get_no_message(string name, string value)
    {
        var notes = NotesOf(name, value);
        Assert.Empty(notes.Warnings.Concat(notes.UnusedVariables));
    }

    [Fact]
    public void Empty_and_foreign_variables_are_named()
    {
        Assert.Equal(["the variable RAFTKV_DRAIN is ignored: it is empty"], NotesOf("RAFTKV_DRAIN", "").Warnings);
        Assert.Equal(["RAFTKV_PASSWORD"], NotesOf("RAFTKV_PASSWORD", "x").UnusedVariables);
    }

    [Theory]
    [InlineData("archiveKeep", "\"3M\"", "minutes, not months")]
    [InlineData("archiveKeep", "90", "means seconds")]
    [InlineData("archiveRate", "\"100Mb\"", "bytes, not bits")]
    [InlineData("scrubRate", "50", "means bytes")]
    [InlineData("requestTimeoutMs", "5.000", "fraction")]
    [InlineData("resp", "null", "the default: 127.0.0.1:6379")]
    [InlineData("clusterSecret", "\"\"", "is empty")]
    [InlineData("archiveKeep", "\"1H30M\"", null)]
    [InlineData("archiveKeep", "\"5 MIN\"", null)]
    [InlineData("archiveKeep", "604800", null)]
    [InlineData("archiveRate", "\"100MB\"", null)]
    [InlineData("archiveRate", "\"100mb\"", null)]
    public void An_ambiguous_value_gets_a_warning(string key, string json, string? meaning)
    {
        var warnings = Read(key, json).Notes.Warnings.FindAll(warning => warning.StartsWith($"{_file}, line 1: {key} is ", StringComparison.Ordinal));
        Assert.Equal(meaning is null ? 0 : 1, warnings.Count);
        Assert.All(warnings, warning => Assert.Contains(meaning!, warning, StringComparison.Ordinal));
    }

    [Fact]
    public void Join_can_be_a_list() => Assert.Equal("a:1,b:2", Read("join", """["a:1", "b:2"]""").Join);

    [Theory]
    [InlineData("clusterSecret", "\"fedcba9876543210fedcba9876543210\"")]
    [InlineData("clusterSecret", "fedcba9876543210fedcba9876543210")]
    [InlineData("keyFile", "\"fedcba9876543210fedcba9876543210\"")]
    [InlineData("otlp", "\"http://me:fedcba@localhost\"")]
    public void A_refusal_does_not_show_a_secret(string key, string json) =>
        Assert.DoesNotContain("fedcba", Assert.Throws<CommandLineException>(() => Read(key, json)).Message, StringComparison.Ordinal);

    [Theory]
    [InlineData("token create --name a --role metrics --expires 6M", "--expires is '6M'")]
    [InlineData("tenant create a --max-bytes 1Gb", "--max-bytes is '1Gb'")]
    [InlineData("kv put a b --ttl 1M", "--ttl is '1M'")]
    [InlineData("audit --since 2M", "--since is '2M'")]
    [InlineData("restore a --at \"1M ago\"", "--at is '1M ago'")]
    public void An_ambiguous_option_gets_a_warning(string command, string warning) =>
        Assert.Single(CommandWarnings.Find(CommandLineRoot.Create().Parse(command)), line => line.StartsWith(warning, StringComparison.Ordinal));

    [Theory]
    [InlineData("RAFTKV_ENDPOINT", "use the flag --endpoint, which has no variable")]
    [InlineData("RAFTKV_TOKN", "the nearest one is RAFTKV_TOKEN")]
    public void A_client_names_its_ignored_variables(string name, string advice) =>
        Assert.Equal([$"the variable {name} is ignored: {advice}"], With(name, "x").WarnClient(["--endpoint"]));

    private static IgnoredVariables With(string name, string value) => new(new Dictionary<string, string> { [name] = value });

    private static SettingNotes NotesOf(string name, string value)
    {
        var options = new RaftKvOptions();
        With(name, value).AddTo(options, Required);
        return options.Notes;
    }

    private RaftKvOptions Read(string key, string json)
    {
        File.WriteAllText(_file, $$"""{"{{key}}": {{json}}}""");
        var settings = Required.Over(ServeSettings.FromFile(_file));
        settings.ToHostSettings();
        return settings.ToOptions();
    }
}
