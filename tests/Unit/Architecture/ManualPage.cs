using System.Text.RegularExpressions;

namespace RaftKv.Tests.Unit.Architecture;

/// <summary>A page of the manual, split into the parts that tests compare with the product.</summary>
internal sealed partial class ManualPage
{
    private readonly List<(int Line, string Text)> _prose = [];
    private readonly List<CodeBlock> _blocks = [];
    private readonly HashSet<string> _anchors = new(StringComparer.Ordinal);

    public ManualPage(string path, string text)
    {
        Path = path;
        var lines = text.ReplaceLineEndings("\n").Split('\n');
        for (var i = 0; i < lines.Length; i++)
        {
            if (Fence().Match(lines[i]) is { Success: true } fence)
            {
                var end = Array.FindIndex(lines, i + 1, l => l.StartsWith("```", StringComparison.Ordinal));
                end = end < 0 ? lines.Length : end;
                _blocks.Add(new CodeBlock(i + 2, fence.Groups["language"].Value, lines[(i + 1)..end]));
                i = end;
            }
            else if (IsIndentedCode(lines, i))
            {
                var end = Array.FindIndex(lines, i, l => l.Length > 0 && !l.StartsWith("    ", StringComparison.Ordinal));
                end = end < 0 ? lines.Length : end;
                // A block in a numbered step is indented further.
                var indent = lines[i..end].Where(l => l.Length > 0).Min(l => l.Length - l.TrimStart().Length);
                _blocks.Add(new CodeBlock(i + 1, "", [.. lines[i..end].Select(l => l.Length == 0 ? "" : l[indent..])]));
                i = end - 1;
            }
            else
            {
                _prose.Add((i + 1, lines[i]));
                if (Heading().Match(lines[i]) is { Success: true } heading)
                    AddAnchor(heading.Groups["text"].Value);
            }
        }
    }

    /// <summary>Pages of the manual by path.</summary>
    public static IReadOnlyDictionary<string, ManualPage> All { get; } = new[] { "docs", "samples", "bench", "src" }
        .SelectMany(f => SourceTree.Files(f, ".md"))
        .Concat(Directory.GetFiles(SourceTree.Root, "*.md")
            .Select(p => new SourceTree.SourceFile(System.IO.Path.GetFileName(p), File.ReadAllText(p))))
        .ToDictionary(f => f.Path, f => new ManualPage(f.Path, f.Text), StringComparer.Ordinal);

    /// <summary>The path from the root of the repository.</summary>
    public string Path { get; }

    /// <summary>Fenced and indented blocks of code.</summary>
    public IReadOnlyList<CodeBlock> Blocks => _blocks;

    /// <summary>Targets of links, with their lines.</summary>
    public IEnumerable<(int Line, string Text)> Links =>
        _prose.SelectMany(p => Link().Matches(InlineCodes().Replace(p.Text, "")).Select(m => (p.Line, m.Groups["target"].Value)));

    /// <summary>Texts in backticks, with their lines.</summary>
    public IEnumerable<(int Line, string Text)> InlineCode =>
        _prose.SelectMany(p => InlineCodes().Matches(p.Text).Select(m => (p.Line, m.Groups["code"].Value.Replace(@"\|", "|"))));

    /// <summary>True if the page has a heading with this anchor.</summary>
    public bool HasAnchor(string anchor) => _anchors.Contains(anchor);

    private static bool IsIndentedCode(string[] lines, int line) =>
        lines[line].StartsWith("    ", StringComparison.Ordinal) && (line == 0 || lines[line - 1].Length == 0);

    /// <summary>Adds the anchor that GitHub makes of a heading.</summary>
    private void AddAnchor(string heading)
    {
        var anchor = NoAnchor().Replace(heading.Trim().ToLowerInvariant(), "").Replace(' ', '-');
        for (var (name, number) = (anchor, 1); !_anchors.Add(name); number++)
            name = $"{anchor}-{number}";
    }

    /// <summary>A block of code.</summary>
    /// <param name="Line">Number of its first line in the page.</param>
    /// <param name="Language">The language that its fence names, or an empty text.</param>
    /// <param name="Lines">Its lines without indentation.</param>
    public sealed record CodeBlock(int Line, string Language, string[] Lines)
    {
        /// <summary>The block as one text.</summary>
        public string Text => string.Join('\n', Lines);
    }

    [GeneratedRegex(@"^```(?<language>\w*)")]
    private static partial Regex Fence();

    [GeneratedRegex("^#+ (?<text>.+)$")]
    private static partial Regex Heading();

    [GeneratedRegex("`(?<code>[^`]+)`")]
    private static partial Regex InlineCodes();

    [GeneratedRegex(@"\]\((?<target>[^)\s]+)\)")]
    private static partial Regex Link();

    [GeneratedRegex(@"[^\w\- ]")]
    private static partial Regex NoAnchor();
}
