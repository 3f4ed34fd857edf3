using System.Text.RegularExpressions;
using Xunit;

namespace RaftKv.Tests.Unit.Architecture;

/// <summary>
/// A function that a C library does not export ends the process at the first call. glibc has many that musl,
/// the library of Alpine Linux, does not have.
/// </summary>
public partial class NativeImportTests
{
    /// <summary>
    /// Functions that glibc 2.27 and musl 1.2.5 export with the same signature, on x86-64 and on 64-bit Arm.
    /// musl has none of glibc's names that end in 64, such as fallocate64.
    /// </summary>
    private static readonly string[] InEachLibrary =
    [
        "clock_gettime", "close", "epoll_create1", "epoll_ctl", "epoll_wait", "eventfd", "execv", "fallocate", "fchown", "fcntl", "fdatasync",
        "flock", "fsync", "geteuid", "getrlimit", "ioctl", "kill", "madvise", "mincore", "mmap", "munmap", "nanosleep", "open", "poll",
        "posix_fadvise", "prctl", "prlimit", "realpath", "recv", "recvmsg", "send", "sendmsg", "sigprocmask", "socketpair", "syscall", "usleep",
        "write",
    ];

    /// <summary>Functions that older libraries lack: the caller catches <see cref="EntryPointNotFoundException"/>.</summary>
    private static readonly string[] Caught = ["malloc_trim", "mallopt", "preadv2", "statx"];

    [Fact]
    public void Each_imported_function_is_in_each_C_library()
    {
        var imported = new[] { "src", "bench", "tests" }.SelectMany(SourceTree.Files).SelectMany(Imports).Distinct()
            .Order(StringComparer.Ordinal).ToList();
        Assert.Equal(InEachLibrary.Concat(Caught).Order(StringComparer.Ordinal), imported);
    }

    [Fact]
    public void An_import_is_seen_by_its_name_or_its_entry_point()
    {
        Assert.Equal(["fallocate64"],
            Imports(new SourceTree.SourceFile("src/A.cs",
            "    [LibraryImport(\"libc\", SetLastError = true)]\n    [Other]\n    private static partial int "
                    + "fallocate64(SafeFileHandle file, long length);\n")));
        Assert.Equal(["kill"], Imports(
            new SourceTree.SourceFile("src/A.cs",
                "    [LibraryImport(\"libc\", EntryPoint = \"kill\")]\n    private static partial int Kill(int process);\n")));
        Assert.Equal(["open"], Imports(
            new SourceTree.SourceFile("src/A.cs", "    [DllImport(\"libc\")]\n    static extern int open(string path);\n")));
    }

    private static IEnumerable<string> Imports(SourceTree.SourceFile file) =>
        Import().Matches(file.Code).Select(m => m.Groups["entry"].Success ? m.Groups["entry"].Value : m.Groups["name"].Value);

    [GeneratedRegex(
        @"^\s*\[(?:LibraryImport|DllImport)\(""libc""(?:[^\]\n]*EntryPoint = ""(?<entry>\w+)"")?[^\]\n]*\)\]\n" +
        @"(?:\s*\[[^\n]*\n)*[^\n(]*\b(?<name>\w+)\(",
        RegexOptions.Multiline)]
    private static partial Regex Import();
}
