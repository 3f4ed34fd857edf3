using System.Text.RegularExpressions;
using Xunit;

namespace RaftKv.Tests.Unit.Architecture;

/// <summary>Rules for other systems and processors. No run on Linux with x86 shows that one of them is broken.</summary>
public class PlatformCallTests
{
    private static readonly (string Name, string Code)[] Sources =
        [.. SourceTree.Files("src").Select(f => (Path.GetFileNameWithoutExtension(f.Path), f.Code))];

    [Theory]
    [InlineData(@"FlushToDisk|\.Flush\((flushToDisk|true)|WriteThrough\b", "DiskSync")]
    [InlineData(@"\b(fsync|fdatasync)\b", "NativeMethods")]
    [InlineData(@"(?<!\w)(File|Directory)\.(Move|Replace|Delete|Copy)\(|\b(File|Directory)Info\b|DeleteOnClose", "PhysicalFileSystem")]
    [InlineData(@"\bFile\.(WriteAll|Append|Create|OpenWrite)|FileAccess\.(Read)?Write|FileMode\.(Create|Append|OpenOrCreate|Truncate)",
        "DiskSync InodeLock KeyCommand PhysicalFileSystem PrivateAccess")]
    [InlineData(@"SslStreamCertificateContext\.Create|\b(ServerCertificate|ClientCertificates)\b|CertificateSelect", "TlsCertificate")]
    [InlineData(@"\bSuppressGCTransition", "MonotonicClock")]
    public void A_call_that_differs_between_systems_is_only_in_its_own_files(string call, string files) =>
        Assert.Equal(files.Split(' '), Sources.Where(f => Regex.IsMatch(f.Code, call)).Select(f => f.Name).Order(StringComparer.Ordinal));

    /// <summary>The runtime loads libc when it compiles the caller, also on Windows.</summary>
    [Fact]
    public void The_clock_calls_libc_only_from_a_method_that_is_never_inlined()
    {
        var code = CodeOf("MonotonicClock");
        Assert.Equal(2, code.AsSpan().Count("GetTime("));
        Assert.Matches(@"NoInlining\)\][^{]*\{\s*TimeSpec time;\s*return GetTime\(", code);
    }

    [Fact]
    public void A_write_in_place_is_counted() =>
        Assert.Matches(@"ChangeCount\.Begin\(ref _overwrites\);\s*src\.AsReadOnlySpan\(\)\.CopyTo", CodeOf("StoreFunctions"));

    [Fact]
    public void Records_are_read_between_barriers()
    {
        var code = CodeOf("LogMemory");
        Assert.DoesNotMatch(@"_session\.(Read|CompletePending)", CodeOf("FasterStateStore"));
        Assert.Matches(@"Resume\(\);\s*MemoryOrder\.FullBarrier\(\);", code);
        Assert.Matches(@"Volatile\.ReadBarrier\(\);\s*[\w.]+Suspend\(\);", code);
    }

    private static string CodeOf(string name) => Sources.Single(f => f.Name == name).Code;
}
