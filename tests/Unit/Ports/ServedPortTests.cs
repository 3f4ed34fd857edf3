using System.Net;
using RaftKv.Engine.Encryption;
using RaftKv.Hosting;
using RaftKv.Hosting.Ports;
using RaftKv.Redis.Audit;
using RaftKv.Server.Cli;
using RaftKv.Server.Listeners;
using RaftKv.Tests.Harness;
using RaftKv.Tests.Unit.Hosting;
using RaftKv.Tests.Unit.Server.Cli;
using RaftKv.Tests.Unit.Transport;
using Xunit;

namespace RaftKv.Tests.Unit.Ports;

/// <summary>What <c>raftkv serve</c> does before it opens its ports. The tests build the ports, and never open them.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class ServedPortTests : IDisposable
{
    private const string Token = "a-token-of-an-earlier-version";

    private readonly string _home = Directory.CreateTempSubdirectory("raftkv-test-").FullName;
    private readonly LineLogger _log = new();

    public void Dispose() => Directory.Delete(_home, recursive: true);

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_server_names_its_open_ports(bool requiresToken)
    {
        await using var node = await RaftKvNode.StartAsync(SmallNode.Options(_home));
        await BuildPortsAsync(node, new(new(IPAddress.Loopback, 6379), new(IPAddress.Any, 8080)), requiresToken);
        var warnings = node.Describe().OpenPorts ?? [];
        Assert.Equal(requiresToken ? [] : ["0.0.0.0:8080"], warnings.Select(text => text.Split(' ')[4]));
        Assert.All(warnings, text => Assert.Contains($"Warning: {text}", _log.Lines));
    }

    [SkippableTheory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Only_the_master_key_gets_the_token_out_of_an_encrypted_directory(bool requiresToken)
    {
        var options = SmallNode.Options(_home);
        await File.WriteAllTextAsync(options.KeyFile = Path.Combine(_home, "key"), MasterKey.CreateText());
        await using var node = await RaftKvNode.StartAsync(options);
        var (file, print) = (Path.Combine(options.DataDirectory, AdministratorToken.FileName),
            $"\"$0\" key admin-token --data '{options.DataDirectory}'");
        Assert.Contains("--require-token", (await BuiltProgram.RunAsync(print)).Text, StringComparison.Ordinal);
        await File.WriteAllTextAsync(file, Token);
        Assert.Equal((ExitCode.Ok, $"{Token}\n"), await BuiltProgram.RunAsync(print));
        await BuildPortsAsync(node, new(null, null), requiresToken);
        Assert.DoesNotContain(Token, await File.ReadAllTextAsync(file), StringComparison.Ordinal);
        Assert.Equal(ExitCode.Failed, (await BuiltProgram.RunAsync(print)).ExitCode);
        Assert.Equal((ExitCode.Ok, $"{Token}\n"), await BuiltProgram.RunAsync($"{print} --key-file '{options.KeyFile}'"));
        Assert.Equal((ExitCode.Ok, $"{Token}\n"), await BuiltProgram.RunAsync(print, (MasterKeyVariable.FileName, options.KeyFile)));
    }

    private async Task BuildPortsAsync(RaftKvNode node, ClientEndpoints endpoints, bool requiresToken)
    {
        using var administration = new AdministrationLog(_log, TimeProvider.System);
        await new HostRun(endpoints, [node.Options], new() { RequireToken = requiresToken }).Build(node, null, _log, administration).DisposeAsync();
    }
}
