using System.Text.RegularExpressions;
using Xunit;

namespace RaftKv.Tests.Unit.Architecture;

/// <summary>Checks the references in <c>src</c> against the layers in <see cref="LayerRules"/>.</summary>
public class LayerTests
{
    [Fact]
    public void References_go_down_only() => Assert.Equal("", string.Join('\n', SourceTree.Files("src").SelectMany(LayerRules.Violations)));

    [Fact]
    public void A_row_names_only_rows_above_it() => Assert.Empty(LayerRules.TableViolations());

    [Fact]
    public void A_namespace_is_its_folder() => Assert.Empty(SourceTree.Files("src").SelectMany(LayerRules.NamespaceViolations));

    [Theory]
    [InlineData("src/Engine/RaftKv.Engine.csproj")]
    [InlineData("src/Consensus/RaftKv.Consensus.csproj", "../Engine/RaftKv.Engine.csproj")]
    [InlineData("src/Hosting/RaftKv.Hosting.csproj", "../Consensus/RaftKv.Consensus.csproj")]
    [InlineData("src/Testing/RaftKv.Testing.csproj", "../Hosting/RaftKv.Hosting.csproj")]
    [InlineData("src/Caching/RaftKv.Caching.csproj", "../Hosting/RaftKv.Hosting.csproj")]
    [InlineData("src/Redis/RaftKv.Redis.csproj", "../Hosting/RaftKv.Hosting.csproj")]
    [InlineData("src/Server/RaftKv.Server.csproj", "../Redis/RaftKv.Redis.csproj")]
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
    [InlineData("src/Hosting/Bad.cs", "using RaftKv.Redis;")]
    [InlineData("src/Redis/Protocol/Bad.cs", "using RaftKv.Redis.Execution;")]
    [InlineData("src/Redis/Execution/Bad.cs", "using RaftKv.Redis.Commands;")]
    [InlineData("src/Redis/Execution/Bad.cs", "class Bad { Commands.CommandTable _table; }")]
    [InlineData("src/Redis/Commands/Bad.cs", "using RaftKv.Redis.Connections;")]
    [InlineData("src/Server/Http/Bad.cs", "using RaftKv.Server.Listeners;")]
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
    public void A_reference_up_is_found(string path, string text) => Assert.Single(LayerRules.Violations(new SourceTree.SourceFile(path, text)));

    [Theory]
    [InlineData("src/Engine/State/Sessions/Good.cs", "using RaftKv.Engine.Store;")]
    [InlineData("src/Consensus/Groups/Good.cs", "using RaftKv.Engine.Wal;\nusing RaftKv.Consensus.Raft.Messages;")]
    [InlineData("src/Redis/Commands/Good.cs", "using RaftKv.Redis.Execution;\nclass Good { Execution.RespSession _session; }")]
    [InlineData("src/Engine/Io/Good.cs", "/// <see cref=\"RaftKv.Engine.Wal.WalEntry\"/>\n// Engine.Wal.WalEntry\nclass Good;")]
    public void A_reference_down_is_allowed(string path, string text) =>
        Assert.Empty(LayerRules.Violations(new SourceTree.SourceFile(path, text)));

    [Fact]
    public void A_namespace_that_is_not_its_folder_is_found()
    {
        Assert.Single(LayerRules.NamespaceViolations(new SourceTree.SourceFile("src/Engine/Io/Bad.cs", "namespace RaftKv.Engine.Wal;")));
        Assert.Single(LayerRules.NamespaceViolations(new SourceTree.SourceFile("src/Consensus/Groups/Bad.cs", "namespace RaftKv.Consensus.Raft;")));
        Assert.Empty(LayerRules.NamespaceViolations(new SourceTree.SourceFile("src/Consensus/Raft/Log/Good.cs", "namespace RaftKv.Consensus.Raft;")));
    }
}
