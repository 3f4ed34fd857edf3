using System.Text;
using RaftKv.Consensus.Tenants;
using RaftKv.Hosting.Ports;
using RaftKv.Tests.Unit.Transport;
using Xunit;

namespace RaftKv.Tests.Unit.Ports;

/// <summary>Tokens of a node's settings, while their file changes several times.</summary>
public sealed class ConfiguredTokenTests : IDisposable
{
    private const string A = "sixteen-letters1", B = "sixteen-letters2", C = "sixteen-letters3";

    private readonly string _directory = Directory.CreateTempSubdirectory("raftkv-test-").FullName;
    private readonly LineLogger _log = new();

    private string FilePath => Path.Combine(_directory, AdministratorToken.FileName);

    public void Dispose() => Directory.Delete(_directory, recursive: true);

    [Theory]
    [InlineData(false, "admin-token", "admin-token#2")]
    [InlineData(true, "client-token#1", "client-token#2")]
    public async Task A_rotation_ends_all_uses_of_the_removed_token_and_no_others(bool isForClients, string first, string second)
    {
        var (tokens, ended) = (Open(isForClients), new List<string>());
        Change(tokens, $"{A}\n{B}");
        Assert.Equal((first, second, null), (Find(tokens, A)?.Name, Find(tokens, B)?.Name, Find(tokens, C)?.Name));
        Assert.True(Find(tokens, B)!.IsAdministrator);
        Assert.False(tokens.IsValid(new TokenGrant(first, TokenRole.Administrator)));
        using var uses = new TokenUses(null, tokens);
        foreach (var token in new[] { A, B, A, B })
            Assert.True(uses.Begin(Find(tokens, token)!, () => ended.Add(token)).IsConfirmed);

        foreach (var (content, expected) in new[] { ($"{B}\n{A}", ""), ($"{C}\n{B}", A + A), ($"{C}\n# {B}", B + B) })
        {
            Change(tokens, content);
            await uses.CheckAsync(default);
            Assert.Equal(expected, string.Concat(ended));
            ended.Clear();
        }

        Assert.Equal((null, null, first), (Find(tokens, A)?.Name, Find(tokens, B)?.Name, Find(tokens, C)?.Name));
    }

    [Theory]
    [InlineData(null)]
    [InlineData("")]
    [InlineData($"# {C}")]
    [InlineData($"{C}\nfifteen-letters")]
    [InlineData($"fifteen-letters\n{C}")]
    [InlineData($"{C}\nshort # with a long comment")]
    [InlineData($"{C}\n{A}\u0001")]
    [InlineData($"{C}\n-----END CERTIFICATE-----")]
    [InlineData($"{C}\n{A}\n{B}")]
    public void An_invalid_file_admits_no_administrator_and_keeps_both_tokens_of_clients(string? content)
    {
        foreach (var (tokens, keeps) in new[] { (Open(isForClients: false), false), (Open(isForClients: true), true) })
        {
            Change(tokens, $"{A}\n{B}");
            Change(tokens, content);
            Assert.Equal((keeps, keeps, false), (Find(tokens, A) is not null, Find(tokens, B) is not null, Find(tokens, C) is not null));
            Change(tokens, C);
            Assert.Equal((false, true), (Find(tokens, B) is not null, Find(tokens, C) is not null));
        }
    }

    [Theory]
    [InlineData("the token of our team", true)]
    [InlineData($"the token of our team\n{A}", false)]
    [InlineData($"{A}\nthe token of our team", false)]
    [InlineData($"{A}\n{B} # since May", true)]
    public void A_sentence_in_either_line_does_not_become_a_second_token(string content, bool isValid)
    {
        var tokens = Open(isForClients: false);
        Change(tokens, content);
        Assert.All(content.Split('\n'), line => Assert.Equal(isValid, Find(tokens, line) is not null));
    }

    [Theory]
    [InlineData("", "short")]
    [InlineData($"{A}\n{B}", $"{A}\n\"{B}\"")]
    public void A_problem_or_warning_is_logged_again_when_it_changes_or_returns(string first, string second)
    {
        var tokens = Open(isForClients: false);
        foreach (var (content, lines) in new[] { (first, 1), (first, 1), (second, 2), (A, 2), (second, 3) })
        {
            Change(tokens, content);
            Assert.Equal(lines, _log.Lines.Count);
        }
    }

    [Fact]
    public void A_created_token_is_private_and_outlasts_a_restart()
    {
        var (tokens, text) = (Open(isForClients: false), File.ReadAllText(FilePath).Trim());
        Assert.NotNull(Find(tokens, text));
        Assert.NotNull(Find(Open(isForClients: false), text));
        if (OperatingSystem.IsWindows())
            return;
        Assert.Equal(UnixFileMode.UserRead | UnixFileMode.UserWrite, File.GetUnixFileMode(FilePath));
        File.SetUnixFileMode(FilePath, UnixFileMode.UserRead | UnixFileMode.OtherRead);
        Open(isForClients: false);
        Assert.Contains("chmod 600", Assert.Single(_log.Lines), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(" fifteen-letters ")]
    [InlineData($"{A}\u007F")]
    [InlineData($"{A}\u001F{B}")]
    [InlineData($"ä{A}")]
    public void A_fixed_token_needs_sixteen_printable_characters(string token) =>
        Assert.Throws<ArgumentException>(() => new AdministratorToken(token));

    [Fact]
    public void A_fixed_token_admits_only_its_exact_text_and_a_blank_one_admits_none()
    {
        var tokens = new AdministratorToken(" sixteen letters~\n");
        tokens.Refresh();
        Assert.NotNull(Find(tokens, "sixteen letters~"));
        Assert.All(["", "sixteen letters", "Sixteen letters~", "sixteen letters~~"], text => Assert.Null(Find(tokens, text)));
        Assert.All(Enumerable.Range(0, 1000), i => Assert.Null(Find(tokens, $"{i}")));
        Assert.All(["", " "], text => Assert.Null(Find(new AdministratorToken(" "), text)));
    }

    private static TokenGrant? Find(AdministratorToken tokens, string text) => tokens.Find(Encoding.UTF8.GetBytes(text));

    private AdministratorToken Open(bool isForClients) => isForClients ? new(FilePath, _log, _log.Lines.Enqueue) : new(_directory, _log);

    private void Change(AdministratorToken tokens, string? content)
    {
        if (content is null)
            File.Delete(FilePath);
        else
            File.WriteAllText(FilePath, content);
        tokens.Refresh();
    }
}
