using System.Text;
using RaftKv.Engine.Encryption;
using RaftKv.Hosting;
using RaftKv.Server.Cli;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Hosting;

/// <summary>A node with an encrypted data directory.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class NodeEncryptionTests : IDisposable
{
    private const string Value = "a value that only the owner of the key may read";

    private readonly string _home = Directory.CreateTempSubdirectory("raftkv-encryption-").FullName;

    public void Dispose() => Directory.Delete(_home, recursive: true);

    [Fact]
    public async Task A_node_keeps_its_encrypted_data_through_restarts_and_new_keys()
    {
        var options = SmallNode.Options(_home);
        options.KeyFile = Path.Combine(_home, "key");
        Assert.Equal(ExitCode.Ok, await CommandLineRoot.RunAsync(["key", "create", options.KeyFile], TextWriter.Null));
        Assert.Equal(ExitCode.Failed, await CommandLineRoot.RunAsync(["key", "create", options.KeyFile], TextWriter.Null));
        await using (var node = await RaftKvNode.StartAsync(options))
        {
            for (var i = 0; i < 200; i++)
                await node.DefaultTenant.PutAsync($"k{i}", $"{Value} {i}");
            Assert.True(node.Encryption.Rotate());
        }

        Assert.DoesNotContain(Directory.GetFiles(_home, "*", SearchOption.AllDirectories),
            path => File.ReadAllBytes(path).AsSpan().IndexOf(Encoding.UTF8.GetBytes(Value)) >= 0);
        var other = MasterKey.CreateText();
        await File.WriteAllTextAsync(options.KeyFile, $"{other}\n{await File.ReadAllTextAsync(options.KeyFile)}");
        await using (var node = await RaftKvNode.StartAsync(options))
        {
            Assert.Equal($"{Value} 199", (await node.DefaultTenant.GetAsync("k199"))?.Text);
            var keys = node.Encryption.Describe();
            Assert.Equal((MasterKey.Parse(other, "k").Id, 2), (keys.MasterKey, keys.DataKeys.Count));
            Assert.True(keys.DataKeys[1].Bytes > 0);
        }

        // The new master key alone is enough, also from the application.
        (options.KeyFile, options.MasterKey) = (null, other);
        await using (var node = await RaftKvNode.StartAsync(options))
            Assert.Equal($"{Value} 0", (await node.DefaultTenant.GetAsync("k0"))?.Text);
        options.MasterKey = MasterKey.CreateText();
        var refusal = await Assert.ThrowsAsync<RaftKvStartException>(() => RaftKvNode.StartAsync(options));
        Assert.Contains(" is encrypted with master key ", refusal.Message, StringComparison.Ordinal);
        options.MasterKey = "no key";
        refusal = await Assert.ThrowsAsync<RaftKvStartException>(() => RaftKvNode.StartAsync(options));
        Assert.StartsWith("line 1 of the option MasterKey is not a key of 32 bytes", refusal.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_plain_node_has_no_keys()
    {
        await using var node = await RaftKvNode.StartAsync(SmallNode.Options(_home));

        Assert.False(node.Encryption.Rotate());
        Assert.Null(node.Encryption.Describe().MasterKey);
    }
}
