using System.Text.RegularExpressions;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Harness.DataDriven;
using RaftKv.Tests.Jepsenish.Mutants;
using RaftKv.Tests.Jepsenish.Nemesis;
using RaftKv.Tests.Jepsenish.Scenarios;
using Xunit;
using Xunit.Abstractions;

namespace RaftKv.Tests.Jepsenish.Newcomers;

/// <summary>
/// Runs the shell lines of the README in their order, in a copy of the sources, as a newcomer would. Only the ports differ, because the usual
/// ones may be in use.
/// </summary>
[Collection(RealProcesses.Name)]
[Trait(Tier.Name, Tier.Wide.Packages)]
public sealed partial class ReadmeTests(ITestOutputHelper output) : IDisposable
{
    private const int NotInstalled = 127;

    private static readonly TimeSpan Patience = TimeSpan.FromMinutes(5);

    // Begin of a line, and a part of its output that shows that the page is right.
    private static readonly (string Line, string Output)[] Answers = [("redis-cli", "OK"), ("curl -s", "\"n1\""), ("curl http", "visit 1")];

    private readonly string _directory = Directory.CreateTempSubdirectory("raftkv-readme-").FullName;
    private readonly CancellationTokenSource _end = new();
    private readonly List<Task> _servers = [];
    private readonly List<string> _linesWithoutProgram = [];

    private string Sources => Path.Combine(_directory, "RaftKv");

    [SkippableFact]
    public async Task Every_shell_line_runs()
    {
        Skip.If(OperatingSystem.IsWindows(), "the lines need sh");
        var repository = DataDrivenFile.FindInRepository("");
        CopySources(repository, Sources);
        AvoidRepeatedWork(repository);
        var page = await File.ReadAllTextAsync(Path.Combine(repository, "README.md"));
        var ports = UsualPort().Matches(page).Select(m => m.Value).Distinct().ToDictionary(p => p, _ => $"{FreePorts.Take()}");
        page = UsualPort().Replace(page, m => ports[m.Value]);

        foreach (var line in ShellLine().Matches(page).Select(m => m.Groups["line"].Value))
        {
            output.WriteLine(line);
            if (line.EndsWith(" dev", StringComparison.Ordinal))
                StartServer($"{line} --resp 127.0.0.1:{ports["6379"]} --http 127.0.0.1:{ports["8080"]}");
            else if (line.StartsWith("dotnet run", StringComparison.Ordinal))
                StartServer(line);
            else
                await RunAsync(line);
            if (line.StartsWith("dotnet new", StringComparison.Ordinal))
                await File.WriteAllTextAsync(Path.Combine(_directory, "hello", "Program.cs"), FindFirstExample(page));
        }

        Assert.Equal(2, _servers.Count);
        // The skip comes last, so that a missing program hides no failure of another line.
        Skip.If(_linesWithoutProgram.Count > 0, $"a program is not installed for: {string.Join("; ", _linesWithoutProgram)}");
    }

    /// <inheritdoc/>
    public void Dispose()
    {
        _end.Cancel();
        Task.WhenAll(_servers).ContinueWith(_ => { }, TaskScheduler.Default).Wait();
        _end.Dispose();
        Directory.Delete(_directory, recursive: true);
    }

    internal static string FindFirstExample(string page) => Program().Match(page).Groups["code"].Value;

    /// <summary>
    /// The build of these tests has compiled the same sources. In its configuration, its assemblies replace the call of the compiler. All other
    /// steps of the build run, and the other configuration is compiled.
    /// </summary>
    private void AvoidRepeatedWork(string repository)
    {
        var targets = Path.Combine(_directory, "compiled.targets");
        File.WriteAllText(Path.Combine(_directory, "Directory.Build.rsp"),
            "-p:RunAnalyzers=false -p:GenerateDocumentationFile=false -p:DebugType=none -p:PrecompileFor=none "
                + $"-p:CustomAfterMicrosoftCommonTargets=\"{targets}\"");
        File.WriteAllText(targets, $"""
            <Project>
              <PropertyGroup Condition="'$(Configuration)' == '{Packages.Configuration}' and '$(MSBuildProjectName)' != 'hello'">
                <Compiled>{repository}/artifacts/obj/$(MSBuildProjectName)/{Packages.Configuration}</Compiled>
                <SkipCompilerExecution>true</SkipCompilerExecution>
              </PropertyGroup>
              <Target Name="CopyCompiled" AfterTargets="CoreCompile" Condition="'$(Compiled)' != ''">
                <Copy SourceFiles="$(Compiled)/$(TargetFileName)" DestinationFiles="@(IntermediateAssembly)" />
                <Copy SourceFiles="$(Compiled)/refint/$(TargetFileName)" DestinationFiles="@(IntermediateRefAssembly)" />
              </Target>
            </Project>
            """);
    }

    private void StartServer(string line) =>
        _servers.Add(ChildProcess.RunAsync("sh", Sources, ["-c", $"exec {line}"], Timeout.InfiniteTimeSpan, _end.Token));

    /// <summary>Runs a line that ends. A client repeats it until its server is ready.</summary>
    private async Task RunAsync(string line)
    {
        var answer = Answers.FirstOrDefault(a => line.StartsWith(a.Line, StringComparison.Ordinal)).Output;
        ChildProcess.Result? result = null;
        var succeeded = await RealTime.Until(async () =>
        {
            // The server is being built, which takes a minute.
            if (result is not null)
                await RealTime.Pass(TimeSpan.FromSeconds(1));
            result = await ChildProcess.RunAsync("sh", Sources, ["-c", line], Patience, _end.Token);
            return result.ExitCode == NotInstalled
                || (result.ExitCode == 0 && (answer is null || result.Tail.Contains(answer, StringComparison.Ordinal)));
        }, answer is null ? TimeSpan.Zero : Patience);
        Assert.True(succeeded, $"{line}: exit code {result?.ExitCode}\n{result?.Tail}");
        if (result!.ExitCode == NotInstalled)
            _linesWithoutProgram.Add(line);
    }

    private static void CopySources(string repository, string copy)
    {
        var files = Directory.GetFiles(repository)
            .Concat(Directory.GetFiles(Path.Combine(repository, "src"), "*", SearchOption.AllDirectories));
        foreach (var file in files)
        {
            var to = Path.Combine(copy, Path.GetRelativePath(repository, file));
            Directory.CreateDirectory(Path.GetDirectoryName(to)!);
            File.Copy(file, to);
        }
    }

    /// <summary>Ports of the README.</summary>
    [GeneratedRegex(@"\b(?:6379|8080|7001|5000)\b")]
    private static partial Regex UsualPort();

    /// <summary>Indented lines with a command. The commands that run tests are left out: this test is one of them.</summary>
    [GeneratedRegex(@"^    (?<line>(?:dotnet (?!test)|redis-cli |curl ).*)$", RegexOptions.Multiline)]
    private static partial Regex ShellLine();

    [GeneratedRegex("```csharp\n(?<code>.*?)```", RegexOptions.Singleline)]
    private static partial Regex Program();
}
