using System.Diagnostics;
using RaftKv.Engine.Io;
using RaftKv.Tests.Harness;
using Xunit;

namespace RaftKv.Tests.Unit.Io;

/// <summary>Files that root creates in the directory of another user.</summary>
[Trait(Tier.Name, Tier.Gate)]
public sealed class FileOwnerTests : IDisposable
{
    private const uint OtherUser = 12345;

    private readonly string _home = Directory.CreateTempSubdirectory("raftkv-owner-").FullName;

    public void Dispose() => Directory.Delete(_home, recursive: true);

    [SkippableTheory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_new_file_is_given_away_only_if_it_is_in_a_directory_of_that_owner(bool isReplacedByLink)
    {
        Skip.IfNot(OperatingSystem.IsLinux(), "the system is not Linux");
        Skip.IfNot(Environment.IsPrivilegedProcess, "only root can give files away");
        var data = Directory.CreateDirectory(Path.Combine(_home, "data")).FullName;
        using (var change = Process.Start("chown", [$"{OtherUser}:{OtherUser}", data]))
            await change.WaitForExitAsync();
        var (file, directory) = (Path.Combine(data, "file"), Path.Combine(data, "directory"));
        var owner = FileOwner.OfParent(file)!.Value;
        if (isReplacedByLink)
        {
            Directory.Delete(data);
            Directory.CreateSymbolicLink(data, Directory.CreateDirectory(Path.Combine(_home, "elsewhere")).FullName);
        }

        using var created = File.OpenHandle(file, FileMode.CreateNew, FileAccess.Write);
        owner.Give(created, file);
        Directory.CreateDirectory(directory);
        owner.GiveDirectory(directory);
        Assert.All([file, directory], path => Assert.Equal(isReplacedByLink ? 0 : OtherUser, NativeMethods.OwnerOf(path)!.Value.User));
    }
}
