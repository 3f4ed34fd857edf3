using System.Globalization;
using System.IO.Compression;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Jepsenish.Newcomers;

/// <summary>The package RaftKv gives its precompiled assemblies only to applications that can use them.</summary>
[Collection(PackageUsers.Name)]
[Trait(Tier.Name, Tier.Wide.Packages)]
public sealed class PrecompiledPackageTests(Packages packages)
{
    /// <summary>Leaves room for the keepers, which can run before the first write on a busy machine. Plain assemblies need more.</summary>
    private const int MaxMethods = 4_500;

    private readonly string _directory = packages.CreateDirectory();

    [SkippableFact]
    public async Task Only_a_portable_application_with_tiered_compilation_starts_with_precompiled_code()
    {
        Skip.If(IsCompilerMissing(), "the ReadyToRun compiler could not be restored");
        await File.WriteAllTextAsync(Path.Combine(_directory, "start.csproj"), $"""
            <Project Sdk="Microsoft.NET.Sdk">
              <PropertyGroup><OutputType>Exe</OutputType><TargetFramework>net11.0</TargetFramework></PropertyGroup>
              <ItemGroup><PackageReference Include="RaftKv" Version="[{packages.Version}]" /></ItemGroup>
            </Project>
            """);
        await File.WriteAllTextAsync(Path.Combine(_directory, "Program.cs"), """
            await using var node = await RaftKv.Hosting.RaftKvNode.StartAsync(new() { RequestTimeout = System.TimeSpan.FromMinutes(1) });
            await node.FirstReady;
            await node.DefaultTenant.PutAsync("k", "v");
            var methods = System.Runtime.JitInfo.GetCompiledMethodCount();
            System.Console.WriteLine($"{methods} {node.GetType().Assembly.Location}");
            """);
        await packages.BuildAsync(_directory, "-o", "out");
        var output = (await Packages.RunDotnetAsync(_directory, Path.Combine("out", "start.dll"))).Lines.Single().Split(' ', 2);
        Assert.EndsWith(Path.Combine("precompiled", "RaftKv.Hosting.dll"), output[1], StringComparison.Ordinal);
        Assert.InRange(int.Parse(output[0], CultureInfo.InvariantCulture), 0, MaxMethods);

        var dependencies = Path.Combine(_directory, "out", "start.deps.json");
        // The output of the first build still exists, with its list of assemblies.
        foreach (var setting in new[] { "-p:TieredCompilation=false", "-p:RaftKvPrecompiled=false", "--use-current-runtime" })
        {
            await packages.BuildAsync(_directory, "-o", "out", setting);
            Assert.DoesNotContain("precompiled", await File.ReadAllTextAsync(dependencies), StringComparison.Ordinal);
        }
    }

    [Fact]
    public async Task Packing_succeeds_without_the_compiler()
    {
        var empty = packages.CreateDirectory();
        var packed = await Packages.RunDotnetAsync(Packages.Repository, "pack", "src/Package", "-c", Packages.Configuration, "--no-build", "-o",
            _directory, "-warnaserror", $"-p:NuspecOutputPath={_directory}", $"-p:RestoreSources={empty}", "-p:PrecompileFor=linux-musl-arm");
        Assert.Contains(packed.Lines, line => line.Contains("without precompiled code for linux-musl-arm", StringComparison.Ordinal));
        await using var package = await ZipFile.OpenReadAsync(Assert.Single(Directory.GetFiles(_directory, "*.nupkg")));
        Assert.NotNull(package.GetEntry("lib/net11.0/RaftKv.Hosting.dll"));
        Assert.DoesNotContain(package.Entries, entry => entry.FullName.StartsWith("runtimes/", StringComparison.Ordinal));
    }

    /// <summary>True after an error of NuGet. Any other reason for a package without precompiled code is a defect.</summary>
    private bool IsCompilerMissing() => packages.PackOutput.Select(line => line.Split("The reason is in "))
        .Any(parts => parts is [_, var log] && File.ReadAllText(log).Contains("error NU", StringComparison.Ordinal));
}
