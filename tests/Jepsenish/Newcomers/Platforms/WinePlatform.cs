using System.Diagnostics;
using Xunit;

namespace RaftKv.Tests.Jepsenish.Newcomers.Platforms;

/// <summary>Windows on x86-64, under Wine. The tests have their own prefix, whose server ends all its processes after the last test.</summary>
public sealed class WinePlatform(Packages packages) : EmulatedPlatform(packages)
{
    private const string Wine = "/usr/lib/wine/wine64", Server = "/usr/lib/wine/wineserver64";

    public override string Runtime => "win-x64";

    protected override IEnumerable<string> RequiredFiles => [Wine, Server];

    private string Prefix => Path.Combine(Home, "prefix");

    public override ProcessStartInfo CreateStartInfo(string program, string[] arguments) => InPrefix([Wine, PathOf(program), .. arguments]);

    public override Task DisposeAsync() => Directory.Exists(Prefix) ? RunScriptAsync($"{Server} --kill; {Server} --wait") : Task.CompletedTask;

    protected override async Task PrepareAsync()
    {
        await base.PrepareAsync();
        Directory.CreateDirectory(Prefix);
        // The server stays for a minute after each program. Without mscoree, the setup does not ask for Mono.
        await RunScriptAsync($"""{Server} -p60 && WINEDLLOVERRIDES="$WINEDLLOVERRIDES;mscoree=" exec {Wine} winecfg -v win10""");
    }

    /// <summary>The output goes to a file, because Wine's services would keep a pipe open.</summary>
    private async Task RunScriptAsync(string script)
    {
        var log = Path.Combine(Home, "wine.log");
        using var process = Process.Start(InPrefix(["sh", "-c", $"exec </dev/null >>\"$0\" 2>&1; {script}", log]))!;
        await process.WaitForExitAsync();
        Assert.True(process.ExitCode == 0, $"{script} ended with code {process.ExitCode}:\n{await File.ReadAllTextAsync(log)}");
    }

    private ProcessStartInfo InPrefix(string[] command)
    {
        var start = Limit(command);
        start.Environment["WINEPREFIX"] = Prefix;
        start.Environment["TMPDIR"] = Home;
        start.Environment["WINEDEBUG"] = "-all";
        // No browser to download, no entries in the user's menu, no debugger that waits after a crash, and no windows.
        start.Environment["WINEDLLOVERRIDES"] = "mshtml=;winemenubuilder.exe=;winedbg.exe=";
        start.Environment.Remove("DISPLAY");
        return start;
    }
}
