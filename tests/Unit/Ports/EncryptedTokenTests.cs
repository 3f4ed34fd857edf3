using System.Text;
using RaftKv.Engine;
using RaftKv.Engine.Encryption;
using RaftKv.Engine.Io;
using RaftKv.Hosting.Ports;
using RaftKv.Tests.Unit.Transport;
using Xunit;

namespace RaftKv.Tests.Unit.Ports;

/// <summary>The file <c>admin-token</c> in an encrypted directory.</summary>
public sealed class EncryptedTokenTests : IDisposable
{
    private const string A = "sixteen-letters1", B = "sixteen-letters2";

    private static readonly string Key = new('1', 64), NextKey = new('2', 64);

    private readonly string _directory = Directory.CreateTempSubdirectory("raftkv-test-").FullName;
    private readonly LineLogger _log = new();

    private string FilePath => Path.Combine(_directory, AdministratorToken.FileName);

    public void Dispose() => Directory.Delete(_directory, recursive: true);

    [Fact]
    public void A_new_token_is_valid_and_is_never_stored_in_plain_text()
    {
        var tokens = Open(Key);
        var token = Assert.Single(FileWith(Key).OpenReader().Read());
        Assert.True(Accepts(tokens, token) && Accepts(Open(Key), token));
        AssertHides(token);
        Assert.False(Accepts(tokens, File.ReadAllText(FilePath).Trim()));
        Assert.Empty(_log.Lines);
    }

    [Fact]
    public void The_plain_tokens_of_an_earlier_version_are_encrypted_and_stay_valid()
    {
        File.WriteAllText(FilePath, $"# rotation\r\n{A}\r\n\r\n{B}\r\n", Encoding.Unicode);
        Open(Key);
        AssertHides(A, B);
        Assert.StartsWith("# rotation", File.ReadAllText(FilePath), StringComparison.Ordinal);
        Assert.Single(_log.Lines, line => line.Contains("was in plain text", StringComparison.Ordinal));
        Assert.Equal([A, B], FileWith(Key).OpenReader().Read());
    }

    [Fact]
    public void An_operator_adds_and_replaces_tokens_in_plain_text_while_the_node_runs()
    {
        var tokens = Open(Key);
        var first = FileWith(Key).OpenReader().Read()[0];
        File.AppendAllText(FilePath, A);
        tokens.Refresh();
        Assert.True(Accepts(tokens, first) && Accepts(tokens, A));
        AssertHides(first, A);
        for (var i = 0; i < 2; i++)
        {
            File.WriteAllText(FilePath, B);
            tokens.Refresh();
            AssertHides(B);
        }

        Assert.Equal((false, false, true), (Accepts(tokens, first), Accepts(tokens, A), Accepts(tokens, B)));
    }

    [Fact]
    public void The_token_outlasts_a_change_of_the_master_key()
    {
        Open(Key);
        var token = FileWith(Key).OpenReader().Read()[0];
        Open($"{NextKey}\n{Key}");
        Assert.True(Accepts(Open(NextKey), token));
        Assert.Empty(_log.Lines);
        Assert.False(Accepts(Open(Key), token));
        Assert.Contains("another master key", Assert.Single(_log.Lines), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("")]
    [InlineData("AAAA")]
    [InlineData("no Base64!")]
    [InlineData("AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA")]
    public void A_damaged_line_gives_no_access_until_the_file_is_deleted(string damage)
    {
        Open(Key);
        File.WriteAllText(FilePath, $"{File.ReadAllText(FilePath).Split(':')[0]}: {damage}");
        Assert.False(Accepts(Open(Key), damage));
        Assert.Contains("line 1 is damaged", Assert.Single(_log.Lines), StringComparison.Ordinal);
        File.Delete(FilePath);
        Assert.True(Accepts(Open(Key), FileWith(Key).OpenReader().Read()[0]));
    }

    [Fact]
    public void A_file_that_cannot_be_replaced_stays_valid_and_is_reported_once()
    {
        File.WriteAllText(FilePath, A);
        Directory.CreateDirectory(FilePath + AtomicFile.TemporarySuffix);
        var tokens = Open(Key);
        tokens.Refresh();
        Assert.True(Accepts(tokens, A));
        Assert.Single(_log.Lines, line => line.Contains("cannot be encrypted", StringComparison.Ordinal));
    }

    [SkippableFact]
    public void A_link_to_a_file_elsewhere_stays()
    {
        Skip.If(OperatingSystem.IsWindows(), "links need a privilege");
        var target = Path.Combine(_directory, "mounted");
        File.WriteAllText(target, A);
        File.CreateSymbolicLink(FilePath, target);
        Assert.True(Accepts(Open(Key), A));
        Assert.Equal((target, A), (new FileInfo(FilePath).LinkTarget, File.ReadAllText(target)));
    }

    private static bool Accepts(AdministratorToken tokens, string text) => tokens.Find(Encoding.UTF8.GetBytes(text)) is not null;

    private AdministratorFile FileWith(string keys) => new(new PhysicalFileSystem(), _directory, MasterKey.Parse(keys, "a test"));

    private AdministratorToken Open(string keys) => new(FileWith(keys), _log);

    /// <summary>Also checks that a version without encrypted lines finds no token.</summary>
    private void AssertHides(params string[] tokens)
    {
        var text = File.ReadAllText(Assert.Single(Directory.GetFiles(_directory)));
        Assert.All(tokens, token => Assert.DoesNotContain(token, text, StringComparison.Ordinal));
        Assert.Empty(new SecretText(text, minLength: 1).Secrets);
    }
}
