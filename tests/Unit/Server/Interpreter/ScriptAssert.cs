using Xunit;

namespace RaftKv.Tests.Unit.Server.Interpreter;

internal static class ScriptAssert
{
    /// <summary>Checks the reply of a script twice: in one turn, and with a wait after each instruction.</summary>
    public static async Task ReplyAsync(string source, string reply)
    {
        Assert.Equal(reply, await new FakeScriptHost().RunAsync(source));

        // A long string makes the interpreter check its clock after each instruction, and this clock ends the turn at each check.
        var interrupted = new FakeScriptHost { Tick = TimeSpan.FromMilliseconds(1), Time = TimeSpan.MaxValue };
        Assert.Equal(reply, await interrupted.RunAsync("string.rep('x', 2 ^ 20); " + source));
    }
}
