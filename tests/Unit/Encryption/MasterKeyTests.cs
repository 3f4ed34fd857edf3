using System.Text;
using RaftKv.Engine.Encryption;
using Xunit;

namespace RaftKv.Tests.Unit.Encryption;

public sealed class MasterKeyTests
{
    private const string Source = "key file k";

    /// <summary>32 bytes whose Base64 has + and /.</summary>
    private static readonly byte[] Bytes = [.. Enumerable.Range(0, 32).Select(i => (byte)(0xFB + i * 5))];

    private static readonly string Text = Convert.ToBase64String(Bytes);

    public static TheoryData<string> Spellings { get; } =
        [Text, Text + "\n", Text + "\r\n", "\uFEFF" + Text, $"\n  {Text}\t\n\n", Text.TrimEnd('='), Text.Replace('+', '-').Replace('/', '_'),
            Convert.ToHexString(Bytes), Convert.ToHexStringLower(Bytes) + "\n", $"# key\r{Text}\r", $"{Text} # since May", $"\"{Text}\"",
            $"export RAFTKV_KEY='{Text}'", $"key: {Text}", $"KEY={Text}"];

    [Theory]
    [MemberData(nameof(Spellings))]
    public void A_key_can_be_spelled_as_tools_and_editors_write_it(string text)
    {
        var key = DataKey.Create();
        var encrypted = MasterKey.Parse(Text, Source).Encrypt(key, "a"u8);

        Assert.Equal(key.Bytes, MasterKey.Parse(text, Source).TryDecrypt(encrypted, "a"u8)!.Bytes);
    }

    [Theory]
    [InlineData("", "key file k has no key")]
    [InlineData("\uFEFF\r\n", "key file k has no key")]
    [InlineData("a pass phrase of thirty-two char", "line 1 of key file k is not a key of 32 bytes")]
    [InlineData("AAAAAAAAAAAAAAAAAAAAAA==", "line 1 of key file k is not a key of 32 bytes")]
    [InlineData("\nzz", "line 2 of key file k is not a key of 32 bytes")]
    public void Other_text_is_refused_with_the_way_to_make_a_key(string text, string message)
    {
        var error = Assert.Throws<MasterKeyException>(() => MasterKey.Parse(text, Source));

        Assert.StartsWith(message, error.Message, StringComparison.Ordinal);
        Assert.EndsWith("create one with 'raftkv key create FILE' or 'openssl rand -base64 32'", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void A_key_file_can_have_the_encoding_of_Windows_PowerShell()
    {
        var path = Path.GetTempFileName();
        try
        {
            File.WriteAllText(path, Text + "\r\n", Encoding.Unicode);

            Assert.Equal(MasterKey.Parse(Text, Source).Id, MasterKey.Read(path).Id);
        }
        finally
        {
            File.Delete(path);
        }
    }

    [Fact]
    public void A_missing_key_file_is_named()
    {
        var error = Assert.Throws<MasterKeyException>(() => MasterKey.Read("/no/such/key"));

        Assert.StartsWith("key file /no/such/key cannot be read: ", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void The_first_of_two_keys_encrypts_and_both_decrypt()
    {
        var (first, second) = (MasterKey.CreateText(), MasterKey.CreateText());
        var both = MasterKey.Parse(first + "\n" + second, Source);
        var key = DataKey.Create();

        Assert.NotNull(both.TryDecrypt(MasterKey.Parse(second, Source).Encrypt(key, []), []));
        Assert.NotNull(MasterKey.Parse(first, Source).TryDecrypt(both.Encrypt(key, []), []));
        Assert.Null(MasterKey.Parse(second, Source).TryDecrypt(both.Encrypt(key, []), []));
    }

    [Fact]
    public void A_data_key_opens_only_unchanged_and_with_its_associated_data()
    {
        var master = MasterKey.Parse(Text, Source);
        var encrypted = master.Encrypt(DataKey.Create(), "one"u8);

        Assert.Null(master.TryDecrypt(encrypted, "two"u8));
        Assert.Null(master.TryDecrypt(encrypted.AsSpan(1), "one"u8));
        encrypted[40] ^= 1;
        Assert.Null(master.TryDecrypt(encrypted, "one"u8));
    }
}
