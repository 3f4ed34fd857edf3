using System.Globalization;
using RaftKv.AspNetCore.Http;

namespace RaftKv.Server.Cli;

/// <summary>
/// Parses and formats conditions and operations on the command line. Each is one text: words separated by spaces, and
/// the value up to the end.
/// </summary>
internal static class TransactionText
{
    public const string Conditions = "'KEY is VALUE', 'KEY present', 'KEY absent', 'KEY revision N' or 'LOCK held TOKEN'";

    public const string Operations = "'put KEY VALUE', 'get KEY', 'delete KEY' or 'increment KEY [N]'";

    public static ConditionRequest ReadCondition(string text) => SplitWords(text, keyAt: 0) switch
    {
        [{ Length: > 0 } key, "is", var value] => new(key, Value: value),
        [{ Length: > 0 } key, "present"] => new(key, Exists: true),
        [{ Length: > 0 } key, "absent"] => new(key, Exists: false),
        [{ Length: > 0 } key, "revision", var number] when ulong.TryParse(number, NumberStyles.None, CultureInfo.InvariantCulture,
            out var revision) => new(key, revision),
        [{ Length: > 0 } name, "held", var number] when ulong.TryParse(number, NumberStyles.None, CultureInfo.InvariantCulture, out var token) =>
            new(Lock: name, Token: token),
        _ => throw CommandLineException.Usage($"'{text}' is not a condition; allowed are {Conditions}"),
    };

    public static OperationRequest ReadOperation(string text) => SplitWords(text, keyAt: 1) switch
    {
        ["put", { Length: > 0 } key, var value] => new(Put: key, Value: value),
        ["get", { Length: > 0 } key] => new(Get: key),
        ["delete", { Length: > 0 } key] => new(Delete: key),
        ["increment", { Length: > 0 } key] => new(Increment: key),
        ["increment", { Length: > 0 } key, var number] when long.TryParse(number, NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture,
            out var by) => new(Increment: key, By: by),
        _ => throw CommandLineException.Usage($"'{text}' is not an operation; allowed are {Operations}"),
    };

    private static string[] SplitWords(string text, int keyAt)
    {
        var words = text.Split(' ', 3);
        return words.Length > keyAt && words[keyAt] is ['"' or '\'', ..]
            ? throw CommandLineException.Usage($"'{text}': keys have no quotes and no spaces here; use --file for other keys")
            : words;
    }

    /// <summary>Formats an operation without its value.</summary>
    public static string Describe(OperationRequest operation) => operation switch
    {
        { Put: { } key } => $"put {key}",
        { Get: { } key } => $"get {key}",
        { Delete: { } key } => $"delete {key}",
        _ => $"increment {operation.Increment}",
    };

    public static string Describe(OperationRequest operation, OperationResponse answer) => operation switch
    {
        { Put: not null } => $"revision {answer.Revision}",
        { Get: not null } => answer.Value ?? (answer.Base64 is { } bytes ? $"base64 {bytes}" : "absent"),
        { Delete: not null } => answer.Deleted == true ? "removed" : "was absent",
        _ => $"{answer.Number}",
    };

    public static string Describe(ConditionRequest condition) => condition switch
    {
        { Lock: { } name } => $"{name} held {condition.Token}",
        { Value: { } value } => $"{condition.Key} is {value}",
        { Revision: { } revision } => $"{condition.Key} revision {revision}",
        _ => $"{condition.Key} {(condition.Exists == true ? "present" : "absent")}",
    };
}
