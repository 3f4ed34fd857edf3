using System.Diagnostics;
using System.Runtime.InteropServices;
using RaftKv.Tests.Jepsenish.Newcomers.Programs;
using Xunit;

namespace RaftKv.Tests.Jepsenish.Newcomers.Platforms;

/// <summary>
/// Builds two programs from the packages for the system of this machine: "hello", the README's first example, and "driver"
/// (<see cref="Driver"/>). Derived classes build them for another system.
/// </summary>
public class Platform(Packages packages) : IAsyncLifetime
{
    public Packages Packages => packages;

    public virtual string Runtime => RuntimeInformation.RuntimeIdentifier;

    public virtual bool IsInstalled => true;

    protected string Home { get; } = packages.CreateDirectory();

    protected virtual IEnumerable<string> BuildArguments => [];

    public async Task InitializeAsync()
    {
        if (IsInstalled)
            await PrepareAsync();
    }

    public virtual Task DisposeAsync() => Task.CompletedTask;

    /// <summary>Returns the command line and the environment that run "hello" or "driver".</summary>
    public virtual ProcessStartInfo CreateStartInfo(string program, string[] arguments) => new(PathOf(program), arguments);

    protected string PathOf(string program) =>
        Path.Combine(Home, "driver", "out", Runtime.StartsWith("win", StringComparison.Ordinal) ? $"{program}.exe" : program);

    protected virtual async Task PrepareAsync()
    {
        var readme = await File.ReadAllTextAsync(Path.Combine(Packages.Repository, "README.md"));
        WriteProject("hello", ReadmeTests.FindFirstExample(readme), ["Newcomers/Programs/PatientStartup.cs"], $"""
            <PackageReference Include="RaftKv" Version="[{packages.Version}]" />
            <AssemblyAttribute Include="Microsoft.AspNetCore.Hosting.HostingStartup">
              <_Parameter1>typeof({typeof(PatientStartup).FullName})</_Parameter1>
              <_Parameter1_IsLiteral>true</_Parameter1_IsLiteral>
            </AssemblyAttribute>
            """);
        // The reference puts both programs into one directory, with one build.
        WriteProject("driver", $"return await {typeof(Driver).FullName}.RunAsync(args);",
            ["Newcomers/Programs/Driver.cs", "Newcomers/Programs/NodeCommands.cs", "Newcomers/Programs/LockRunCheck.cs", "Nemesis/RealTime.cs"], $"""
            <PackageReference Include="RaftKv.Testing" Version="[{packages.Version}]" />
            <ProjectReference Include="../hello/hello.csproj" Aliases="hello" />
            """);
        await packages.BuildAsync(Path.Combine(Home, "driver"), [.. BuildArguments]);
    }

    private void WriteProject(string name, string program, string[] sources, string items)
    {
        var directory = Directory.CreateDirectory(Path.Combine(Home, name)).FullName;
        File.WriteAllText(Path.Combine(directory, "Program.cs"), program);
        foreach (var source in sources)
            File.Copy(Path.Combine(Packages.Repository, "tests", "Jepsenish", source), Path.Combine(directory, Path.GetFileName(source)));
        File.WriteAllText(Path.Combine(directory, $"{name}.csproj"), $"""
            <Project Sdk="Microsoft.NET.Sdk.Web">
              <PropertyGroup>
                <TargetFramework>net11.0</TargetFramework>
                <ImplicitUsings>enable</ImplicitUsings>
                <Nullable>enable</Nullable>
                <OutDir>out/</OutDir>
                <!-- The emulators have no ICU. -->
                <InvariantGlobalization>true</InvariantGlobalization>
                <!-- The rest saves time. -->
                <RunAnalyzers>false</RunAnalyzers>
                <StaticWebAssetsEnabled>false</StaticWebAssetsEnabled>
                <CreateHardLinksForCopyLocalIfPossible>true</CreateHardLinksForCopyLocalIfPossible>
                <DisableTransitiveFrameworkReferenceDownloads>true</DisableTransitiveFrameworkReferenceDownloads>
              </PropertyGroup>
              <ItemGroup>
                {items}
              </ItemGroup>
            </Project>
            """);
    }
}
