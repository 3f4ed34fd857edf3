using System.Text.RegularExpressions;

namespace RaftKv.Tests.Unit.Architecture;

/// <summary>
/// Lists the files of Engine and Consensus that may know work queues or scripts. Released logs need most of these special cases. Do not add a
/// file: build a new feature as a layer over transactions, like the indexes.
/// </summary>
internal static partial class CoreFeatureRules
{
    private const string QueueCommands = "src/Engine/State/Commands/Queues/";

    private static readonly string[] QueueFiles =
    [
        "src/Consensus/Groups/Transactions/TransactionCoordinator.cs",
        "src/Consensus/Groups/Transactions/TransactionGate.cs",
        "src/Consensus/Groups/Transactions/TransactionPart.cs",
        "src/Engine/State/CommandKind.cs",
        "src/Engine/State/Commands/CommandDefinition.cs",
        "src/Engine/State/Commands/Elements/ElementBrowseCommand.cs",
        "src/Engine/State/Commands/Elements/ElementGetCommand.cs",
        "src/Engine/State/Commands/Elements/ElementRequireCommand.cs",
        "src/Engine/State/Commands/Elements/ElementScanCommand.cs",
        "src/Engine/State/Commands/Previews/KeyCopy.cs",
        "src/Engine/State/Commands/SortedSets/Combiner.cs",
        "src/Engine/State/Commands/SortedSets/SortedSetGetCommand.cs",
        "src/Engine/State/Commands/SortedSets/SortedSetRandomCommand.cs",
        "src/Engine/State/Commands/SortedSets/SortedSetRangeCommand.cs",
        "src/Engine/State/Commands/SortedSets/SortedSetRemoveCommand.cs",
        "src/Engine/State/Commands/SortedSets/SortedSetStoreRangeCommand.cs",
        "src/Engine/State/Commands/Transactions/PrepareTransactionCommand.cs",
        "src/Engine/State/Commands/Transactions/RangeRequireCommand.cs",
        "src/Engine/State/Commands/Transfers/ActivateCommand.cs",
        "src/Engine/State/Commands/Transfers/FindApplicationKeyCommand.cs",
        "src/Engine/State/Commands/Transfers/RestoreDatesCommand.cs",
        "src/Engine/State/Encoding/ValueKindTable.cs",
        "src/Engine/State/Execution/KeyTracker.cs",
        "src/Engine/State/Execution/PreparedTransactions.cs",
        "src/Engine/State/Execution/RecordWriter.cs",
        "src/Engine/State/Execution/UserKeys.cs",
        "src/Engine/State/Machine/CommandScope.cs",
        "src/Engine/State/Machine/CommandTable.cs",
        "src/Engine/State/Machine/ReaderView.cs",
        "src/Engine/State/Machine/StateMachine.cs",
        "src/Engine/State/Transactions/PreparedTransaction.cs",
        "src/Engine/State/Transactions/QueueNumbers.cs",
        "src/Engine/State/Transactions/UsedQueue.cs",
    ];

    private static readonly string[] ScriptFiles =
    [
        "src/Engine/State/Commands/Batches/ExpectedCommand.cs",
        "src/Engine/State/Commands/Keys/ScanCommand.cs",
        "src/Engine/State/Commands/Previews/RehearsalCommand.cs",
        "src/Engine/State/Commands/Streams/OpenStream.cs",
        "src/Engine/State/Commands/Streams/StreamChanges.cs",
        "src/Engine/State/Commands/Streams/StreamDeliverCommand.cs",
        "src/Engine/State/Execution/CommandContext.cs",
        "src/Engine/State/Execution/UserKeys.cs",
        "src/Engine/State/Machine/ScratchState.cs",
    ];

    /// <summary>Returns a sentence for each file that names a feature without an entry, and for each entry that is no longer needed.</summary>
    /// <param name="core">All files of Engine and Consensus.</param>
    public static IEnumerable<string> Violations(IReadOnlyList<SourceTree.SourceFile> core) =>
        Compare("a work queue", QueueFiles, core.Where(NamesWorkQueue))
            .Concat(Compare("IsInScript or ScriptTime", ScriptFiles, core.Where(file => ScriptName().IsMatch(file.Code))));

    private static bool NamesWorkQueue(SourceTree.SourceFile file) =>
        !file.Path.StartsWith(QueueCommands, StringComparison.Ordinal) && QueueName().IsMatch(OtherQueueName().Replace(file.Code, ""));

    private static IEnumerable<string> Compare(string feature, string[] allowed, IEnumerable<SourceTree.SourceFile> users)
    {
        var paths = users.Select(file => file.Path).ToList();
        foreach (var path in paths.Except(allowed))
            yield return $"{path} may not name {feature}; move that code out of the core (see CoreFeatureRules)";
        foreach (var path in allowed.Except(paths))
            yield return $"{path} no longer names {feature}; remove it from CoreFeatureRules";
    }

    [GeneratedRegex("Queue|Parcel|PostMode|:due:")]
    private static partial Regex QueueName();

    // Names that have nothing to do with work queues. A new data structure with Queue in its name is added here.
    [GeneratedRegex(@"(?:Concurrent|Priority|Fair|Log|Send|Listener|Callback|Partition|Reservation|Aio|Uring|Device|AdmitTo|[Ss]kips|\bAdd)Queue"
        + @"|(?<!ValueKind\.)\bQueue\b|Queue(?:d|Prefetch|Depth|Of\b|UserWorkItem)")]
    private static partial Regex OtherQueueName();

    // IsInScript only compares ScriptTime with 0.
    [GeneratedRegex(@"\b(?:IsInScript|ScriptTime)\b")]
    private static partial Regex ScriptName();
}
