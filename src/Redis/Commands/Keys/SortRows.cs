using RaftKv.Redis.Execution;
using static RaftKv.Redis.Commands.Rows;

namespace RaftKv.Redis.Commands;

/// <summary>SORT and SORT_RO.</summary>
internal static class SortRows
{
    private const string SortStepsInMulti =
        "ERR Inside MULTI a sort cannot read keys by a pattern or store its result, because it would not see the earlier commands";

    public static RespCommand[] Create() =>
    [
        Sorting(MayStore(new("sort", -2, Grow, OneKey, "generic", "Sorts a list, set or sorted set, and lists or stores the result."),
            SortOptions.FindTarget)),
        Sorting(new("sort_ro", -2, Read, OneKey, "generic", "Lists a list, set or sorted set in sorted order.")),
    ];

    private static RespCommand Sorting(RespCommand command) =>
        OnCollection(command, (s, a, sink) => SortCommand.Encode(s, new(a, command.IsWrite), sink), CollectionLevel.Check) with
        {
            IsScan = true,
            ReadsOtherKeysWhen = static a => new SortOptions(a, canStore: false).NeedsSteps,
            RefusalInMulti = (s, a) => CollectionLevel.Check(s, a) ?? CheckSortInMulti(new(a, command.IsWrite)),
        };

    /// <summary>Each GET repeats the elements, so the reply of an EXEC would have no limit.</summary>
    private static string? CheckSortInMulti(SortOptions options) => options.NeedsSteps ? SortStepsInMulti
        : options is { Error: null, Gets.Count: > 1 } ? "ERR Inside MULTI a sort can have only one GET" : null;
}
