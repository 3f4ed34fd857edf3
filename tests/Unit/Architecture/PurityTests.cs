using System.Text.RegularExpressions;
using RaftKv.Engine;
using Xunit;

namespace RaftKv.Tests.Unit.Architecture;

/// <summary>
/// Checks that the analyzer that bans clocks, threads and disks is on for all deterministic code, except for the listed files.
/// </summary>
public partial class PurityTests
{
    private static readonly string[] Deterministic =
    [
        "src/Consensus/Raft", "src/Consensus/Placement", "src/Engine/State", "src/Consensus/Groups", "src/Engine/Wal", "src/Engine/Store",
        "src/Hosting", "src/Caching", "src/Testing",
    ];

    // Files without the analyzer, each with the banned symbols that it may use. This test bans the other symbols there.
    private static readonly Dictionary<string, string[]> Exceptions = new()
    {
        ["src/Consensus/Groups/Clock/MonotonicClock.cs"] = ["Stopwatch", "DateTimeOffset", "File"],
        ["src/Consensus/Groups/Node/NodeRuntime.cs"] = ["Task", "ValueTask"],
        ["src/Consensus/Groups/Node/HistoryFile.cs"] = ["Task"],
        ["src/Consensus/Groups/Node/HistoryHandover.cs"] = ["Task"],
        ["src/Consensus/Groups/Node/INodeOwner.cs"] = ["Task"],
        ["src/Consensus/Groups/Node/NodeShutdown.cs"] = ["Task", "Interlocked"],
        ["src/Consensus/Groups/Node/PeerEvents.cs"] = ["Task"],
        ["src/Consensus/Groups/Node/ShardCalls.cs"] = ["Task"],
        ["src/Consensus/Groups/Node/PeerMessages.cs"] = ["Interlocked"],
        ["src/Consensus/Groups/Node/ThreadedDriver.cs"] = ["Task", "ValueTask", "Interlocked", "ThreadPool", "Thread"],
        ["src/Consensus/Groups/Turns/DiskWorkers.cs"] = ["Interlocked"],
        ["src/Consensus/Groups/BacklogPlaces.cs"] = ["Lock"],
        ["src/Consensus/Groups/Flight.cs"] = ["Interlocked"],
        ["src/Consensus/Groups/OperationChain.cs"] = ["Lock"],
        ["src/Consensus/Groups/Transactions/TransactionCoordinator.cs"] = ["Interlocked", "Lock"],
        ["src/Consensus/Groups/Transactions/TransactionEndings.cs"] = ["Interlocked", "Lock"],
        ["src/Consensus/Groups/Transactions/TransactionSessions.cs"] = ["Lock"],
        ["src/Consensus/Groups/Node/ShardThread.cs"] = ["Thread"],
        ["src/Consensus/Groups/Turns/CommandThread.cs"] = ["Thread", "Monitor", "Stopwatch"],
        ["src/Consensus/Groups/Turns/ShardInbox.cs"] = ["Interlocked"],
        ["src/Consensus/Groups/Node/FileLocks.cs"] = ["FileStream"],
        ["src/Engine/Wal/Log/WalWriter.cs"] = ["Thread", "Interlocked"],
        ["src/Engine/Wal/Index/WalIndex.cs"] = ["Lock"],
        ["src/Engine/Wal/Write/WalSegmentAllocator.cs"] = ["Lock"],
        ["src/Engine/Store/HybridLog/DiskReserve.cs"] = ["Lock"],
        ["src/Engine/Store/HybridLog/DropCounter.cs"] = ["Interlocked"],
        ["src/Engine/Store/HybridLog/HybridLogDevice.cs"] = ["Interlocked", "Lock"],
        ["src/Engine/Store/HybridLog/HybridLogParity.cs"] = ["Lock"],
        ["src/Engine/Store/HybridLog/HybridLogSegments.cs"] = ["Lock"],
        ["src/Engine/Store/HybridLog/WorkerThread.cs"] = ["Thread", "Lock"],
        ["src/Engine/Store/Keys/RemovedRanges.cs"] = ["Lock"],
        ["src/Engine/Store/Checkpoints/BatchPipeline.cs"] = ["Task"],
        ["src/Engine/Store/Checkpoints/CheckpointLoader.cs"] = ["Task"],
        ["src/Engine/Store/Checkpoints/CheckpointMetadata.cs"] = ["Interlocked"],
        ["src/Engine/Store/Faster/FasterFrozenState.cs"] = ["Lock"],
        ["src/Engine/Store/Faster/PublishedPosition.cs"] = ["Interlocked", "Thread"],
        ["src/Engine/Store/RunningReads.cs"] = ["Interlocked"],
        ["src/Engine/Store/Faster/ColdRequests.cs"] = ["Interlocked"],
        ["src/Engine/Store/Faster/FasterOpenCommand.cs"] = ["Interlocked"],
        ["src/Engine/Store/Faster/SnapshotTickets.cs"] = ["Lock"],
        ["src/Hosting/Requests/ManagedHeap.cs"] = ["Thread", "TickCount64"],
        ["src/Hosting/Requests/NextCaller.cs"] = ["Thread", "ValueTask", "Interlocked"],
        ["src/Hosting/Requests/PendingOperation.cs"] = ["Stopwatch", "ValueTask", "Interlocked"],
        ["src/Hosting/Requests/RequestMetrics.cs"] = ["Stopwatch", "DateTime", "Random", "Interlocked"],
        ["src/Hosting/Remote/Port/PortOperation.cs"] = ["Stopwatch"],
        ["src/Hosting/Node/ContainerKeeper.cs"] = ["Task"],
        ["src/Hosting/Node/WarmUp/RecoveryWarmUp.cs"] = ["Task"],
        ["src/Hosting/Node/WarmUp/WarmUp.cs"] = ["Task"],
    };

    [Theory]
    [InlineData("src/Consensus/Raft")]
    [InlineData("src/Consensus/Placement")]
    [InlineData("src/Engine/State")]
    [InlineData("src/Consensus/Groups")]
    [InlineData("src/Engine/Wal")]
    [InlineData("src/Engine/Store")]
    [InlineData("src/Hosting")]
    [InlineData("src/Caching")]
    [InlineData("src/Testing")]
    public void Banned_symbols_are_errors_in_deterministic_code(string folder) => Assert.True(IsErrorIn(SourceTree.Read(".editorconfig"), folder));

    [Fact]
    public void The_folder_and_severity_in_editorconfig_are_checked()
    {
        Assert.False(IsErrorIn("[src/Other/**.cs]\ndotnet_diagnostic.RS0030.severity = error\n", "src/Consensus/Raft"));
        Assert.False(IsErrorIn("[src/Consensus/Raft/**.cs]\n[*.cs]\ndotnet_diagnostic.RS0030.severity = error\n", "src/Consensus/Raft"));
        Assert.False(IsErrorIn("[src/Consensus/Raft/**.cs]\ndotnet_diagnostic.RS0030.severity = warning\n", "src/Consensus/Raft"));
    }

    [Theory]
    [InlineData("T:System.Threading.Tasks.Task;")]
    [InlineData("T:System.Threading.Thread;")]
    [InlineData("T:System.DateTime;")]
    [InlineData("T:System.Diagnostics.Stopwatch;")]
    [InlineData("T:System.Random;")]
    [InlineData("M:System.Guid.NewGuid;")]
    [InlineData("P:System.Environment.TickCount64;")]
    [InlineData("T:System.IO.File;")]
    [InlineData("T:System.Net.Sockets.Socket;")]
    public void Symbols_that_differ_between_runs_are_banned(string symbol) =>
        Assert.Contains(symbol, SourceTree.Read("src/BannedSymbols.txt"), StringComparison.Ordinal);

    [Theory]
    [InlineData("src/Engine/RaftKv.Engine.csproj", "BannedSymbols.txt")]
    [InlineData("src/Consensus/RaftKv.Consensus.csproj", "BannedSymbols.txt")]
    [InlineData("src/Hosting/RaftKv.Hosting.csproj", "BannedSymbols.Ambient.txt")]
    [InlineData("src/Caching/RaftKv.Caching.csproj", "BannedSymbols.Ambient.txt")]
    [InlineData("src/Testing/RaftKv.Testing.csproj", "BannedSymbols.Ambient.txt")]
    public void The_analyzer_gets_the_list_of_banned_symbols(string project, string list)
    {
        var text = SourceTree.Read(project);
        Assert.Contains("Microsoft.CodeAnalysis.BannedApiAnalyzers", text, StringComparison.Ordinal);
        Assert.Contains($"<AdditionalFiles Include=\"../{list}\"", text, StringComparison.Ordinal);
    }

    [Fact]
    public void No_source_file_disables_the_analyzer() =>
        Assert.DoesNotContain(Deterministic.SelectMany(SourceTree.Files), f => f.Text.Contains("RS0030", StringComparison.Ordinal));

    [Fact]
    public void The_analyzer_is_off_only_for_the_listed_files() =>
        Assert.Equal(Exceptions.Keys.Order(), ExceptionsIn(SourceTree.Read(".editorconfig")).Order());

    [Fact]
    public void A_listed_file_uses_only_its_own_exceptions()
    {
        foreach (var (path, allowed) in Exceptions)
            Assert.Empty(BannedIn(new SourceTree.SourceFile(path, SourceTree.Read(path))).Except(allowed).Select(word => $"{path}: {word}"));
    }

    [Fact]
    public void Banned_symbols_are_found_in_code_and_not_in_comments()
    {
        Assert.Equal(["Thread"], BannedIn(new SourceTree.SourceFile("src/A.cs", "class A { Thread t; }")));
        Assert.Equal(["Random"], BannedIn(new SourceTree.SourceFile("src/A.cs", "var n = Random.Shared.Next();")));
        Assert.Empty(BannedIn(new SourceTree.SourceFile("src/A.cs", "// a Thread\nclass ShardThread;")));
        Assert.Equal(["src/A/B.cs", "src/A/C.cs"], ExceptionsIn("[src/A/{B,C}.cs]\ndotnet_diagnostic.RS0030.severity = none\n[src/A/D.cs]\n"));
    }

    /// <summary>
    /// RecordWriter must see every change of a partition's records. Only SkipEntryCommand writes records
    /// directly: they belong to the group, not to a user.
    /// </summary>
    [Fact]
    public void Commands_reach_the_state_through_their_context_only() =>
        Assert.Equal(["src/Engine/State/Commands/Control/SkipEntryCommand.cs"],
            SourceTree.Files("src/Engine/State/Commands").Where(f => f.Code.Contains("IGroupState", StringComparison.Ordinal)).Select(f => f.Path));

    private static bool IsErrorIn(string editorConfig, string folder)
    {
        var section = Regex.Match(editorConfig, $@"^\[{Regex.Escape(folder)}/\*\*\.cs\]\n(?<body>[^\[]*)", RegexOptions.Multiline);
        return section.Success && section.Groups["body"].Value.Contains("dotnet_diagnostic.RS0030.severity = error", StringComparison.Ordinal);
    }

    private static IEnumerable<string> ExceptionsIn(string editorConfig) =>
        from Match section in Section().Matches(editorConfig)
        where section.Groups["body"].Value.Contains("dotnet_diagnostic.RS0030.severity = none", StringComparison.Ordinal)
        from file in section.Groups["files"].Value.Trim('{', '}').Split(',')
        select $"{section.Groups["folder"].Value}/{file}.cs";

    private static IEnumerable<string> BannedIn(SourceTree.SourceFile file) => Banned().Matches(file.Code).Select(m => m.Value).Distinct();

    [GeneratedRegex(@"^\[(?<folder>src/[\w/]+)/(?<files>[\w.]+?|\{[\w.,]+\})\.cs\]\n(?<body>[^\[]*)", RegexOptions.Multiline)]
    private static partial Regex Section();

    // Types and members of BannedSymbols.txt as they appear in code, without properties that have the name of a banned type.
    [GeneratedRegex(
        @"(?<![.\w])(?:Task|ValueTask|Thread|ThreadPool|Timer|Monitor|Lock|Interlocked|DateTime|DateTimeOffset|TimeProvider|Stopwatch|" +
        @"Random|RandomNumberGenerator|HashCode|File|FileStream|RandomAccess|Directory|Socket|Console)\b(?!\s*(?:=|\{ get))" +
        @"|\b(?:TickCount|TickCount64|NewGuid|GetHashCode)\b")]
    private static partial Regex Banned();
}
