using RaftKv.Server.Cli;
using RaftKv.Testing;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Testing;
using Xunit;

namespace RaftKv.Tests.Unit.Server.Cli;

[Trait(Tier.Name, Tier.Gate)]
public sealed class ExportCommandTests : IDisposable
{
    private readonly string _home = Directory.CreateTempSubdirectory("raftkv-export-").FullName;

    public void Dispose() => Directory.Delete(_home, recursive: true);

    [SkippableTheory]
    [InlineData("$0 export --backup .")]
    [InlineData("cat *.raftkv | $0 export --backup -")]
    public async Task Standard_output_has_only_the_lines_of_the_prefix(string command)
    {
        string[] lines = ["""{"kind":"string","key":"a","value":"1"}""", """{"kind":"string","key":"b","value":"2"}"""];
        await using (var cluster = await TestCluster.StartAsync(1, ExportDriver.Patient))
        {
            await cluster.Nodes[0].Node.ImportAsync(lines);
            await cluster.Nodes[0].Node.BackupAsync(_home);
        }

        var (code, output) = await BuiltProgram.RunAsync($"cd '{_home}' && {command} --prefix b 2>/dev/null");
        Assert.Equal(ExitCode.Ok, code);
        Assert.Equal([lines[1], """{"kind":"end"}""", ""], output.Split('\n').Skip(1));
    }
}
