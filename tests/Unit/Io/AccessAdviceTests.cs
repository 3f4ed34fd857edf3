using System.Runtime.Versioning;
using RaftKv.Engine.Io;
using Xunit;

namespace RaftKv.Tests.Unit.Io;

/// <summary>Advice on the access to files fits their owner and the user of the node.</summary>
public sealed class AccessAdviceTests : IDisposable
{
    private readonly string _path = Directory.CreateTempSubdirectory("raftkv-advice-").FullName;

    public void Dispose() => Directory.Delete(_path);

    [SkippableFact]
    [SupportedOSPlatform("linux")]
    public void A_node_that_does_not_own_a_file_becomes_its_owner_before_others_lose_access()
    {
        var user = NativeMethods.OwnerOf(_path)!.Value.User + 1;
        var advice = new AccessAdvice(user);
        Assert.Equal($"chown {user} {_path} && chmod o= {_path}", advice.CommandToRestrict(_path, "o="));
        Assert.Equal($"chown -R {user} {_path} && chmod -R o= {_path}", advice.CommandToRestrict(_path, "o=", isRecursive: true));
    }

    [SkippableFact]
    [SupportedOSPlatform("linux")]
    public void The_owner_and_root_only_change_the_mode() => Assert.All(
        [new AccessAdvice(NativeMethods.OwnerOf(_path)!.Value.User), new AccessAdvice(0), AccessAdvice.ForThisProcess],
        advice => Assert.Equal($"chmod o= {_path}", advice.CommandToRestrict(_path, "o=")));

    [Theory]
    [InlineData("/srv/my data", "'/srv/my data'")]
    [InlineData("/srv/$shop", "'/srv/$shop'")]
    [InlineData("/srv/ann's", @"'/srv/ann'\''s'")]
    public void A_path_is_one_word_of_the_command(string path, string word) =>
        Assert.Equal($"chmod -R o= {word}", new AccessAdvice(0).CommandToRestrict(path, "o=", isRecursive: true));

    [Fact]
    public void A_denied_access_names_the_user_that_needs_it()
    {
        var advice = new AccessAdvice(1654);
        Assert.Equal(
            "The key cannot be read; this process runs as user 1654: give this user access, for example with chown",
            advice.Describe(new InvalidDataException("The key cannot be read.", new UnauthorizedAccessException())));
        Assert.Equal("The disk failed.", advice.Describe(new IOException("The disk failed.")));
    }
}
