using System.Diagnostics;
using System.Globalization;
using System.Reflection;
using Microsoft.CodeAnalysis;
using Microsoft.CodeAnalysis.CSharp;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Architecture;

/// <summary>
/// A C# example of the manual: the whole <c>Program.cs</c> of a web project that references RaftKv.Hosting, or a file of a project from
/// <c>dotnet new xunit</c>. An example that uses <c>node</c> without declaring it gets a running node.
/// </summary>
internal sealed class Snippet(ManualPage page, ManualPage.CodeBlock block)
{
    /// <summary>The line with which a web service says that it is ready.</summary>
    private const string Listening = "Now listening on: ";

    private const string Backup = "orders.raftkv";

    /// <summary>Starts a single node. It is one line, so that errors keep the line numbers of the page.</summary>
    private const string NodeStart = "await using var node = await RaftKvNode.StartAsync(new RaftKvOptions { NodeName = \"n1\", "
        + "DataDirectory = \"data/n1\", Members = [new(\"n1\", \"127.0.0.1:7001\")] }); await node.FirstReady;";

    /// <summary>Namespaces that ImplicitUsings imports into every project.</summary>
    private const string ImplicitUsings = """
        global using System;
        global using System.Collections.Generic;
        global using System.IO;
        global using System.Linq;
        global using System.Net.Http;
        global using System.Threading;
        global using System.Threading.Tasks;
        """;

    /// <summary>Namespaces that ImplicitUsings imports into web projects only.</summary>
    private const string ImplicitWebUsings = """
        global using System.Net.Http.Json;
        global using Microsoft.AspNetCore.Builder;
        global using Microsoft.AspNetCore.Hosting;
        global using Microsoft.AspNetCore.Http;
        global using Microsoft.AspNetCore.Routing;
        global using Microsoft.Extensions.Configuration;
        global using Microsoft.Extensions.DependencyInjection;
        global using Microsoft.Extensions.Hosting;
        global using Microsoft.Extensions.Logging;
        """;

    private static readonly MetadataReference[] References =
        [.. ((string)AppContext.GetData("TRUSTED_PLATFORM_ASSEMBLIES")!).Split(Path.PathSeparator).Select(a => MetadataReference.CreateFromFile(a))];

    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(60);

    /// <summary>Page and line of the example.</summary>
    public string Place => $"{page.Path}:{block.Line}";

    /// <summary>True if the example is a service, which runs until it is stopped.</summary>
    public bool IsService => Code.Contains("app.Run();", StringComparison.Ordinal);

    /// <summary>True if the example contains tests.</summary>
    public bool IsTest => Code.Contains("[Fact]", StringComparison.Ordinal);

    /// <summary>True if the example starts a node without a host.</summary>
    public bool StartsNode => Code.Contains("RaftKvNode.StartAsync(", StringComparison.Ordinal);

    /// <summary>True if the example reads a backup of the tenant orders.</summary>
    public bool ReadsBackup => Code.Contains(Backup, StringComparison.Ordinal);

    /// <summary>True if the example starts a node, needs no argument, and ends by itself or answers at <c>/</c>.</summary>
    public bool CanRun =>
        (Code.Contains("127.0.0.1:7001", StringComparison.Ordinal)
            || (IsService && Code.Contains("MapGet(\"/\",", StringComparison.Ordinal)))
        && !Code.Contains("args[", StringComparison.Ordinal);

    /// <summary>The example, with <see cref="NodeStart"/> in the empty line behind its usings if it needs a node.</summary>
    private string Code => NeedsNode ? block.Text.Insert(block.Text.IndexOf("\n\n", StringComparison.Ordinal) + 1, NodeStart) : block.Text;

    private bool NeedsNode => !block.Text.Contains("var node", StringComparison.Ordinal)
        && (block.Text.Contains("= node.", StringComparison.Ordinal) || block.Text.Contains("await node.", StringComparison.Ordinal));

    /// <summary>Returns the errors of the compiler, each with page and line.</summary>
    public IEnumerable<string> Errors() => Compile(Code).GetDiagnostics()
        .Where(d => d.Severity == DiagnosticSeverity.Error)
        .Select(d => $"{page.Path}:{block.Line + d.Location.GetLineSpan().StartLinePosition.Line}: {d.GetMessage(CultureInfo.InvariantCulture)}");

    /// <summary>Runs a program to its end in this process, with another port and directory for its node.</summary>
    /// <param name="directory">Directory for the node's data.</param>
    /// <param name="backup">Path of the backup that the example reads; null if it reads none.</param>
    public Task RunAsync(string directory, string? backup)
    {
        using var assembly = new MemoryStream();
        Emit(
            WithFreePort(Code).Replace("data/n1", directory, StringComparison.Ordinal).Replace(Backup, backup, StringComparison.Ordinal),
            assembly);
        var main = Assembly.Load(assembly.ToArray()).EntryPoint!;
        return Task.Run(() => main.Invoke(null, BindingFlags.DoNotWrapExceptions, null, [Array.Empty<string>()], null)).WaitAsync(Patience);
    }

    /// <summary>Runs the tests of the example in this process. Returns their number.</summary>
    public async Task<int> RunTestsAsync()
    {
        using var assembly = new MemoryStream();
        Emit(Code, assembly);
        var tests = Assembly.Load(assembly.ToArray()).GetTypes().SelectMany(t => t.GetMethods())
            .Where(m => m.GetCustomAttribute<FactAttribute>() is not null).ToList();
        foreach (var test in tests)
            await ((Task)test.Invoke(Activator.CreateInstance(test.DeclaringType!), null)!).WaitAsync(Patience);
        return tests.Count;
    }

    /// <summary>
    /// Runs a service as a process of its own, with another port for its node, and returns its answer to one
    /// request.
    /// </summary>
    /// <param name="directory">Working directory of the process.</param>
    public async Task<string> AskServiceAsync(string directory)
    {
        // Without a file of dependencies, .NET takes the assemblies beside the program.
        foreach (var assembly in Directory.EnumerateFiles(AppContext.BaseDirectory, "*.dll"))
            File.Copy(assembly, Path.Combine(directory, Path.GetFileName(assembly)));
        File.Copy(Path.Combine(AppContext.BaseDirectory, "raftkv.runtimeconfig.json"), Path.Combine(directory, "snippet.runtimeconfig.json"));
        var program = Path.Combine(directory, "snippet.dll");
        using (var file = File.Create(program))
            Emit(WithFreePort(Code), file);
        var start = new ProcessStartInfo("dotnet", [program]) { WorkingDirectory = directory, RedirectStandardOutput = true };
        start.Environment["ASPNETCORE_URLS"] = "http://127.0.0.1:0";
        using var process = Process.Start(start)!;
        try
        {
            return await AskAsync(process);
        }
        finally
        {
            process.Kill();
            await process.WaitForExitAsync();
        }
    }

    private static string WithFreePort(string code) => code.Replace("127.0.0.1:7001", $"127.0.0.1:{FreePorts.Take()}", StringComparison.Ordinal);

    private void Emit(string code, Stream output)
    {
        if (Compile(code).Emit(output) is { Success: false, Diagnostics: var errors })
            throw new InvalidOperationException(string.Join("; ", errors));
    }

    private static async Task<string> AskAsync(Process service)
    {
        while (await service.StandardOutput.ReadLineAsync().WaitAsync(Patience) is { } line)
        {
            if (line.IndexOf(Listening, StringComparison.Ordinal) is var at and >= 0)
            {
                using var client = new HttpClient();
                return await client.GetStringAsync(new Uri(line[(at + Listening.Length)..]));
            }
        }

        throw new InvalidOperationException("the service ended");
    }

    private CSharpCompilation Compile(string code)
    {
        var options = CSharpParseOptions.Default.WithLanguageVersion(LanguageVersion.Latest);
        return CSharpCompilation.Create(
            "snippet",
            [
                CSharpSyntaxTree.ParseText(ImplicitUsings, options),
                CSharpSyntaxTree.ParseText(IsTest ? "" : ImplicitWebUsings, options),
                CSharpSyntaxTree.ParseText(code, options),
            ],
            References,
            new CSharpCompilationOptions(
                IsTest ? OutputKind.DynamicallyLinkedLibrary : OutputKind.ConsoleApplication, nullableContextOptions: NullableContextOptions.Enable));
    }
}
