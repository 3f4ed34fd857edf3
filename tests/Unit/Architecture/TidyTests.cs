using Xunit;

namespace RaftKv.Tests.Unit.Architecture;

/// <summary>Checks the sources against <see cref="TidyRules"/>, and each rule against a file that violates it.</summary>
public class TidyTests
{
    // These files spell out the violations.
    private static readonly string[] Spelled = ["tests/Unit/Architecture/TidyRules.cs", "tests/Unit/Architecture/TidyTests.cs"];

    [Theory]
    [InlineData("src")]
    [InlineData("tests")]
    [InlineData("bench")]
    [InlineData("tools")]
    public void The_code_follows_the_rules_of_style(string folder) =>
        AssertNone(SourceTree.Files(folder).Where(f => !Spelled.Contains(f.Path)).SelectMany(TidyRules.Violations));

    /// <summary>An invariant is not checked if its test was renamed or never written.</summary>
    [Fact]
    public void Comments_name_tests_that_exist()
    {
        var tests = SourceTree.Files("tests").Select(f => Path.GetFileNameWithoutExtension(f.Path)).ToHashSet();
        AssertNone(SourceTree.Files("src").SelectMany(f => TidyRules.NamedTests(f).Where(t => !tests.Contains(t)).Select(t => $"{f.Path}: {t}")));
    }

    [Theory]
    [InlineData("tests/Unit/Bad.cs", "class Bad { void M() => Thread.Sleep(1); }")]
    [InlineData("tests/Unit/Bad.cs", "class Bad { Task M() => Task.Delay(1); }")]
    [InlineData("src/Engine/Bad.cs", "class Bad { } // TODO")]
    [InlineData("src/Engine/Bad.cs", "class Bad { void M() => throw new NotImplementedException(); }")]
    [InlineData("src/Engine/Bad.cs", "class Bad { void M() { try { N(); } catch { } } }")]
    [InlineData("src/Engine/Bad.cs", "class Bad { void M() { try { N(); } catch (IOException e) when (e.HResult == 1)\n{\n} } }")]
    [InlineData("src/Engine/Bad.cs", "class Bad { void M() { try { N(); } catch (Exception)\n{\n    // it does not matter\n} } }")]
    [InlineData("src/Engine/Other.cs", "namespace RaftKv.Engine;\n\npublic sealed class Bad\n{\n}\n")]
    [InlineData("tests/Unit/Bad.cs", "class Bad { [Fact(Skip = \"later\")] void M() { } }")]
    [InlineData("tests/Properties/Bad.cs", "class Bad { [Property(MaxTest = 9)] bool M(int n) => n == n; }")]
    [InlineData("src/Engine/Bad.cs", "class Bad { int M() => this._count; }")]
    public void A_violation_is_found(string path, string text) => Assert.Single(TidyRules.Violations(new SourceTree.SourceFile(path, text)));

    [Fact]
    public void A_line_that_is_too_long_is_found()
    {
        Assert.Empty(TidyRules.Violations(new SourceTree.SourceFile("src/Engine/Bad.cs", "//" + new string('-', TidyRules.MaxColumns - 2))));
        Assert.Single(TidyRules.Violations(new SourceTree.SourceFile("src/Engine/Bad.cs", "//" + new string('-', TidyRules.MaxColumns - 1))));
    }

    [Theory]
    [InlineData("src/Engine/Good.cs",
        "namespace RaftKv.Engine;\n\npublic sealed class Good<T>\n{\n    private class Inner;\n}\n\n"
            + "/// <summary>Small.</summary>\npublic enum Companion { One }\n")]
    [InlineData("src/Engine/Good.cs", "class Good { void M() { try { N(); } catch (IOException)\n{\n    // It is gone, which was asked for.\n} } }")]
    [InlineData("src/Engine/Good.Part.cs", "public sealed partial class Good\n{\n}\n")]
    [InlineData("src/Server/Program.cs", "return 0;\n")]
    public void Tidy_code_is_accepted(string path, string text) => Assert.Empty(TidyRules.Violations(new SourceTree.SourceFile(path, text)));

    private static void AssertNone(IEnumerable<string> violations)
    {
        // Assert.Empty would shorten the list.
        var text = string.Join('\n', violations);
        Assert.True(text.Length == 0, text);
    }
}
