using RaftKv.Tests.Harness;
using RaftKv.Tests.Jepsenish.Mutants;
using Xunit;

namespace RaftKv.Tests.Jepsenish.Newcomers;

[Trait(Tier.Name, Tier.Gate)]
public sealed class CheckoutTests : IDisposable
{
    private readonly string _directory = Directory.CreateTempSubdirectory("raftkv-checkout-").FullName;

    [SkippableFact]
    public async Task A_checkout_with_the_defaults_of_Windows_has_the_same_bytes_as_on_Linux()
    {
        Skip.IfNot(Path.Exists(Path.Combine(Packages.Repository, ".git")), "the sources are not a git repository");
        var (linux, windows) = (await CheckOutAsync("false", "lf"), await CheckOutAsync("true", "crlf"));
        var files = Directory.GetFiles(linux, "*", SearchOption.AllDirectories).Select(file => Path.GetRelativePath(linux, file)).ToList();
        Assert.Contains("README.md", files);
        Assert.DoesNotContain(files, f => !File.ReadAllBytes(Path.Combine(linux, f)).SequenceEqual(File.ReadAllBytes(Path.Combine(windows, f))));
    }

    public void Dispose() => Directory.Delete(_directory, recursive: true);

    private async Task<string> CheckOutAsync(string autoCrlf, string lineEnd)
    {
        var directory = Path.Combine(_directory, lineEnd);
        var result = await ChildProcess.RunAsync("git", Packages.Repository,
            ["-c", $"core.autocrlf={autoCrlf}", "-c", $"core.eol={lineEnd}", "checkout-index", "--all", $"--prefix={directory}/"],
            TimeSpan.FromMinutes(5), CancellationToken.None);
        Assert.True(result.ExitCode == 0, result.Tail);
        return directory;
    }
}
