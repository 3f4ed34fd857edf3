using System.Diagnostics;

namespace RaftKv.Tests.Jepsenish.Newcomers.Platforms;

/// <summary>Linux on 64-bit Arm, under qemu-user. The emulator has the memory order of x86, and neither io_uring nor AIO.</summary>
public sealed class QemuPlatform(Packages packages) : EmulatedPlatform(packages)
{
    private const string Qemu = "/usr/bin/qemu-aarch64", SystemRoot = "/usr/aarch64-linux-gnu", OpenSsl = "/usr/local/lib/raftkv-arm64";

    public override string Runtime => "linux-arm64";

    protected override IEnumerable<string> RequiredFiles => [Qemu, $"{SystemRoot}/lib/libstdc++.so.6", $"{OpenSsl}/libssl.so.3"];

    public override ProcessStartInfo CreateStartInfo(string program, string[] arguments) =>
        Limit([Qemu, "-cpu", "neoverse-n1", "-L", SystemRoot, "-E", $"LD_LIBRARY_PATH={OpenSsl}", PathOf(program), .. arguments]);
}
