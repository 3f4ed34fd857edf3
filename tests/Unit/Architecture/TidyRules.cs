using System.Text.RegularExpressions;

namespace RaftKv.Tests.Unit.Architecture;

/// <summary>Rules of style that text can check. Each violation says how to repair it.</summary>
internal static partial class TidyRules
{
    /// <summary>Longest line of C#, as in .editorconfig.</summary>
    public const int MaxColumns = 150;

    /// <summary>The only files that may sleep. Tests with real processes use the first one.</summary>
    private const string RealTime = "tests/Jepsenish/Nemesis/RealTime.cs", Wait = "tests/Harness/Wait.cs";

    /// <summary>Returns a sentence for each violation in a source file.</summary>
    public static IEnumerable<string> Violations(SourceTree.SourceFile file) =>
        LongLines(file).Concat(QualifiedFields(file)).Concat(MainType(file))
        .Concat(Sleeps(file)).Concat(LeftForLater(file)).Concat(SwallowedExceptions(file))
        .Concat(SkippedTests(file)).Concat(UnseededProperties(file)).Select(v => $"{file.Path}: {v}");

    /// <summary>Returns the names of test classes in the comments of a file.</summary>
    public static IEnumerable<string> NamedTests(SourceTree.SourceFile file) => CommentLine().Matches(file.Text)
        .SelectMany(line => TestClass().Matches(line.Value)).Select(name => name.Value).Distinct();

    private static IEnumerable<string> LongLines(SourceTree.SourceFile file)
    {
        foreach (var (number, line) in file.Text.Split('\n').Index())
        {
            if (line.TrimEnd('\r').Length > MaxColumns)
                yield return $"line {number + 1} has more than {MaxColumns} columns";
        }
    }

    // The only rule of .editorconfig that neither the build nor the formatter of whitespace checks (IDE0003).
    private static IEnumerable<string> QualifiedFields(SourceTree.SourceFile file)
    {
        if (QualifiedField().IsMatch(file.Code))
            yield return "a field is used without 'this.'";
    }

    private static IEnumerable<string> MainType(SourceTree.SourceFile file)
    {
        // Only top-level declarations begin at the first column.
        var types = TopLevelType().Matches(file.Code).Select(m => m.Groups["name"].Value).ToList();
        var name = file.Path[(file.Path.LastIndexOf('/') + 1)..].Split('.')[0];
        if (types.Count > 0 && !types.Contains(name))
            yield return $"no type {name} in it but {string.Join(", ", types)}: a file is named after its main type";
    }

    private static IEnumerable<string> Sleeps(SourceTree.SourceFile file)
    {
        if (!file.Path.StartsWith("tests/", StringComparison.Ordinal) || file.Path is RealTime or Wait)
            yield break;
        if (Sleep().IsMatch(file.Code))
            yield return $"it sleeps: drive time by hand, await the event itself, or use {Wait}; with real processes use {RealTime}";
    }

    private static IEnumerable<string> LeftForLater(SourceTree.SourceFile file)
    {
        if (Later().Match(file.Text) is { Success: true } match)
            yield return $"{match.Value}: do it, or say in a sentence why it is as it is";
        if (NotImplemented().IsMatch(file.Code))
            yield return "unfinished code: do it, or leave the member out";
    }

    private static IEnumerable<string> SwallowedExceptions(SourceTree.SourceFile file)
    {
        if (EmptyCatch().IsMatch(file.Text) || EmptyCatchOfAnything().IsMatch(file.Code))
            yield return "an empty catch: handle it; or name the type, and say in the block why nothing has to be done";
    }

    private static IEnumerable<string> SkippedTests(SourceTree.SourceFile file)
    {
        if (file.Path.StartsWith("tests/", StringComparison.Ordinal) && Skip().IsMatch(file.Code))
            yield return "a test that is switched off: make it pass, or delete it";
    }

    private static IEnumerable<string> UnseededProperties(SourceTree.SourceFile file)
    {
        if (Unseeded().IsMatch(file.Code))
            yield return "a property with other inputs in each run: [SeededProperty]";
    }

    [GeneratedRegex(@"^(?:(?:public|internal|file|static|sealed|abstract|partial|readonly|ref|unsafe) "
        + @")*(?:class|struct|interface|enum|record struct|record|delegate [\w<>?\[\]]+) (?<name>\w+)", RegexOptions.Multiline)]
    private static partial Regex TopLevelType();

    [GeneratedRegex("^[ \\t]*//.*$", RegexOptions.Multiline)]
    private static partial Regex CommentLine();

    [GeneratedRegex(@"\b[A-Z]\w+(?:Tests|Properties|Workload)\b")]
    private static partial Regex TestClass();

    [GeneratedRegex(@"\bThread\.Sleep\b|\bTask\.Delay\(")]
    private static partial Regex Sleep();

    [GeneratedRegex(@"\b(?:TODO|FIXME|HACK|XXX)\b")]
    private static partial Regex Later();

    [GeneratedRegex(@"\bthis\.\w+\b(?![(<])")]
    private static partial Regex QualifiedField();

    [GeneratedRegex(@"\bNotImplementedException\b")]
    private static partial Regex NotImplemented();

    [GeneratedRegex(@"\bcatch\s*(?:\([^)]*\))?\s*(?:when\s*\([^{]*\))?\s*\{\s*\}")]
    private static partial Regex EmptyCatch();

    [GeneratedRegex(@"\bcatch\s*(?:\(Exception\s*\w*\))?\s*\{\s*\}")]
    private static partial Regex EmptyCatchOfAnything();

    [GeneratedRegex(@"\bSkip\s*=\s*""")]
    private static partial Regex Skip();

    [GeneratedRegex(@"\[Property\b|\bQuickCheck")]
    private static partial Regex Unseeded();
}
