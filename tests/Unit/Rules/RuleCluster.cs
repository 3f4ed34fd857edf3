using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using RaftKv.Hosting;
using RaftKv.Hosting.Tenants;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Rules;

/// <summary>The nodes of one rule, in a temporary directory.</summary>
internal sealed class RuleCluster : IAsyncDisposable
{
    public const string AdministratorToken = "q7Vd2LxK9mTz4RbW8nYc3HsJ6fPg5EaU";

    public static readonly TimeSpan Patience = TimeSpan.FromMinutes(1);

    private readonly List<RuleNode> _nodes = [];

    public string Folder { get; } = Directory.CreateTempSubdirectory("raftkv-test-").FullName;

    public bool RequiresToken { get; init; } = true;

    /// <inheritdoc cref="RuleNode.OpenFiles"/>
    public long? OpenFiles { get; init; }

    public IReadOnlyList<RuleNode> Nodes => _nodes;

    public TenantDirectory Tenants => _nodes[0].Node.Tenants;

    /// <summary>Repeats a request while a new state spreads.</summary>
    public static async Task RepeatAsync(Func<Task<string>> ask, string until)
    {
        using var limit = new CancellationTokenSource(Patience / 2);
        while (await ask() is var answer && Caller.CodeOf(answer) != until)
        {
            Assert.False(limit.IsCancellationRequested, $"expected '{until}', got '{answer}'");
            await Wait.PauseAsync();
        }
    }

    /// <summary>Starts the nodes, and returns the first one.</summary>
    public async Task<RuleNode> StartAsync(int nodes = 1, Action<RaftKvOptions>? configure = null, ILoggerFactory? loggers = null)
    {
        var tokenFile = Path.Combine(Folder, "token");
        await File.WriteAllTextAsync(tokenFile, AdministratorToken);
        var members = Enumerable.Range(1, nodes).Select(i => new RaftKvMember($"n{i}", $"127.0.0.1:{FreePorts.Take()}")).ToList();
        foreach (var member in members)
        {
            var options = new RaftKvOptions
            {
                NodeName = member.Name,
                Members = members,
                DataDirectory = Path.Combine(Folder, member.Name),
                ClientAddress = "127.0.0.1:0",
                ClientTokenFile = tokenFile,
                Groups = 2,
                Shards = 1,
                LogSegmentBytes = 4 << 20,
                RequestTimeout = Patience / 2,
                HasOwnMemory = true,
            };
            configure?.Invoke(options);
            _nodes.Add(new RuleNode(options) { RequiresToken = RequiresToken, OpenFiles = OpenFiles });
        }

        await Task.WhenAll(_nodes.Select(node => node.StartAsync(loggers ?? NullLoggerFactory.Instance)));
        await Wait.UntilAsync(() => RaftKv.Testing.Settling.IsSettled([.. _nodes.Select(node => node.Node)]));
        return _nodes[0];
    }

    /// <summary>Creates a tenant, and returns a token that reads and writes its keys.</summary>
    public async Task<string> CreateTenantAsync(string name, TenantSettings? settings = null)
    {
        await Tenants.CreateAsync(name, settings);
        return await Tenants.CreateTokenAsync(name);
    }

    public async ValueTask DisposeAsync()
    {
        await Task.WhenAll(_nodes.Select(node => node.DisposeAsync().AsTask()));
        Directory.Delete(Folder, recursive: true);
    }
}
