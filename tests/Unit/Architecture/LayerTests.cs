using System.Text.RegularExpressions;
using Xunit;

namespace RaftKv.Tests.Unit.Architecture;

/// <summary>Checks the references in <c>src</c> against the layers in <see cref="LayerRules"/>.</summary>
public class LayerTests
{
    [Fact]
    public void References_go_down_only() => AssertNone(SourceTree.Files("src").SelectMany(LayerRules.Violations));

    [Fact]
    public void A_row_names_only_earlier_rows() => AssertNone(LayerRules.TableViolations());

    [Fact]
    public void A_namespace_is_that_of_its_folder_or_of_a_parent() =>
        AssertNone(SourceTree.Files("src").SelectMany(LayerRules.NamespaceViolations));

    [Theory]
    [InlineData("src/Engine/RaftKv.Engine.csproj")]
    [InlineData("src/Consensus/RaftKv.Consensus.csproj", "../Engine/RaftKv.Engine.csproj")]
    [InlineData("src/Hosting/RaftKv.Hosting.csproj", "../Consensus/RaftKv.Consensus.csproj")]
    [InlineData("src/Testing/RaftKv.Testing.csproj", "../Hosting/RaftKv.Hosting.csproj")]
    [InlineData("src/Caching/RaftKv.Caching.csproj", "../Hosting/RaftKv.Hosting.csproj")]
    [InlineData("src/Identity/RaftKv.Identity.csproj", "../Hosting/RaftKv.Hosting.csproj")]
    [InlineData("src/Redis/RaftKv.Redis.csproj", "../Hosting/RaftKv.Hosting.csproj")]
    [InlineData("src/AspNetCore/RaftKv.AspNetCore.csproj", "../Redis/RaftKv.Redis.csproj")]
    [InlineData("src/Backup/S3/RaftKv.Backup.S3.csproj", "../../Hosting/RaftKv.Hosting.csproj")]
    [InlineData("src/Backup/Azure/RaftKv.Backup.Azure.csproj", "../../Hosting/RaftKv.Hosting.csproj")]
    [InlineData("src/Server/RaftKv.Server.csproj", "../AspNetCore/RaftKv.AspNetCore.csproj", "../Backup/Azure/RaftKv.Backup.Azure.csproj",
        "../Backup/S3/RaftKv.Backup.S3.csproj")]
    public void A_project_refers_to_the_one_below(string project, params string[] below) =>
        Assert.Equal(below, Regex.Matches(SourceTree.Read(project), "<ProjectReference Include=\"([^\"]+)\"").Select(m => m.Groups[1].Value));

    [Theory]
    [InlineData("src/Engine/Store/Bad.cs", "using RaftKv.Engine.State;")]
    [InlineData("src/Engine/Wal/Bad.cs", "using RaftKv.Engine.Store;")]
    [InlineData("src/Engine/Io/Bad.cs", "using RaftKv.Engine.Wal;")]
    [InlineData("src/Engine/State/Machine/Bad.cs", "using RaftKv.Consensus.Raft;")]
    [InlineData("src/Consensus/Raft/Bad.cs", "using RaftKv.Consensus.Groups;")]
    [InlineData("src/Consensus/Raft/Roles/Bad.cs", "using static RaftKv.Consensus.Transport;")]
    [InlineData("src/Consensus/Transport/Bad.cs", "using RaftKv.Consensus.Raft.Messages;")]
    [InlineData("src/Consensus/Groups/Bad.cs", "using RaftKv.Hosting;")]
    [InlineData("src/Consensus/Groups/Bad.cs", "class Bad { Shards.Shard _shard; }")]
    [InlineData("src/Consensus/Groups/Requests/Bad.cs", "using RaftKv.Consensus.Groups.Replicas;")]
    [InlineData("src/Consensus/Groups/Elsewhere/Bad.cs", "class Bad;")]
    [InlineData("src/Hosting/Services/Bad.cs", "using RaftKv.Redis;")]
    [InlineData("src/Redis/Protocol/Bad.cs", "using RaftKv.Redis.Execution;")]
    [InlineData("src/Redis/Execution/Bad.cs", "using RaftKv.Redis.Commands;")]
    [InlineData("src/Redis/Execution/Bad.cs", "class Bad { Commands.CommandTable _table; }")]
    [InlineData("src/Redis/Commands/Bad.cs", "using RaftKv.Redis.Connections;")]
    [InlineData("src/AspNetCore/Http/Bad.cs", "using RaftKv.Server.Listeners;")]
    [InlineData("src/Server/Listeners/Bad.cs", "using RaftKv.Server.Cli;")]
    [InlineData("src/Server/Elsewhere/Bad.cs", "class Bad;")]
    [InlineData("src/Engine/Io/Bad.cs", "class Bad { RaftKv.Engine.Wal.WalEntry _entry; }")]
    [InlineData("src/Consensus/Transport/Bad.cs", "class Bad { Engine.Store.IStateStore _store; }")]
    [InlineData("src/Engine/Store/Bad.cs", "using RaftKv.Engine.Store.Faster;")]
    [InlineData("src/Engine/Wal/Format/Bad.cs", "using RaftKv.Engine.Wal.Log;")]
    [InlineData("src/Engine/State/Commands/Keys/Bad.cs", "using RaftKv.Engine.State.Commands.Strings;")]
    [InlineData("src/Engine/State/Encoding/Bad.cs", "class Bad { Engine.State.Machine.StateMachine _machine; }")]
    [InlineData("src/Consensus/Raft/Bad.cs", "using RaftKv.Engine.Wal.Log;")]
    [InlineData("src/Engine/State/Commands/Other/Bad.cs", "class Bad;")]
    [InlineData("src/Elsewhere/Bad.cs", "class Bad;")]
    [InlineData("src/Hosting/Watches/Bad.cs", "class Bad(NodeParts parts);")]
    [InlineData("src/Redis/Commands/Lists/Bad.cs", "class Bad { object Rows => CommandTable.All; }")]
    [InlineData("src/AspNetCore/Http/Responses/Bad.cs", "class Bad { int Limit => KeyApi.MaxValue; }")]
    [InlineData("src/Server/Cli/Client/Bad.cs", "class Bad(HostSettings settings);")]
    public void A_reference_up_is_found(string path, string text) => Assert.Single(LayerRules.Violations(FileIn(path, text)));

    [Theory]
    [InlineData("src/Engine/State/Sessions/Good.cs", "using RaftKv.Engine.Store;")]
    [InlineData("src/Consensus/Groups/Good.cs", "using RaftKv.Engine.Wal;\nusing RaftKv.Consensus.Raft.Messages;")]
    [InlineData("src/Redis/Commands/Good.cs", "using RaftKv.Redis.Execution;\nclass Good { Execution.RespSession _session; }")]
    [InlineData("src/Engine/Io/Good.cs", "/// <see cref=\"RaftKv.Engine.Wal.WalEntry\"/>\n// Engine.Wal.WalEntry\nclass Good;")]
    public void A_reference_down_is_allowed(string path, string text) =>
        Assert.Empty(LayerRules.Violations(FileIn(path, text)));

    [Theory]
    [InlineData("class Bad(Tenant tenant);")]
    [InlineData("class Bad { Tenant Tenant { get; } }")]
    [InlineData("class Bad { List<Tenant?> _tenants; }")]
    [InlineData("class Bad { object Create() => new Tenant(); }")]
    [InlineData("class Bad { string Text => $\"{Tenant.Limit}\"; }")]
    [InlineData("class Bad { bool Is(object o) => o is not Tenant; }")]
    [InlineData("class Bad(global::RaftKv.Hosting.Tenant tenant);")]
    [InlineData("using Keys = RaftKv.Hosting.Tenant;")]
    public void A_feature_that_names_Tenant_is_found(string text) => Assert.Contains(
        "may not use Tenant of src/Hosting/Facade",
        Assert.Single(LayerRules.Violations(FileIn("src/Hosting/Queues/Bad.cs", text))),
        StringComparison.Ordinal);

    [Theory]
    [InlineData("record Good(string Tenant) { int Length => Tenant.Length; }")]
    [InlineData("class Good { object Copy(Other other) => new Other { Tenant = other.Tenant ?? \"Tenant\" }; }")]
    [InlineData("class Good { Tenant _own; class Tenant; }")]
    public void A_member_with_the_name_of_a_type_is_no_reference(string text) =>
        Assert.Empty(LayerRules.Violations(FileIn("src/Hosting/Queues/Good.cs", text)));

    [Fact]
    public void A_namespace_that_is_not_its_folder_is_found()
    {
        Assert.Single(LayerRules.NamespaceViolations(new SourceTree.SourceFile("src/Engine/Io/Bad.cs", "namespace RaftKv.Engine.Wal;")));
        Assert.Single(LayerRules.NamespaceViolations(new SourceTree.SourceFile("src/Consensus/Groups/Bad.cs", "namespace RaftKv.Consensus.Raft;")));
        Assert.Empty(LayerRules.NamespaceViolations(new SourceTree.SourceFile("src/Consensus/Raft/Log/Good.cs", "namespace RaftKv.Consensus.Raft;")));
    }

    // Assert.Empty would cut the sentences off.
    private static void AssertNone(IEnumerable<string> violations)
    {
        if (string.Join('\n', violations) is { Length: > 0 } text)
            Assert.Fail(text);
    }

    /// <summary>Returns a file in the namespace of its folder.</summary>
    private static SourceTree.SourceFile FileIn(string path, string text)
    {
        var space = path["src/".Length..path.LastIndexOf('/')].Replace('/', '.');
        return new(path, text.Insert(Regex.Match(text, @"^(using .*;\n?)*").Length, $"namespace RaftKv.{space};\n"));
    }
}
