using Lua;
using Lua.Runtime;

namespace RaftKv.Redis.Scripts.Interpreter;

/// <summary>Compiles source text within limits of size and time. The parser itself limits nesting to 200 levels.</summary>
internal static class LuaCompiler
{
    private const int SmallSource = 8 * 1024;
    private static readonly TimeSpan MaxTime = TimeSpan.FromSeconds(1);

    /// <summary>Returns the main function, or null and the reason.</summary>
    public static Prototype? Compile(string source, TimeProvider clock, out string? error)
    {
        error = null;
        try
        {
            if (source.Length > CompiledScript.MaxSourceBytes)
                throw new FormatException($"the script is longer than {CompiledScript.MaxSourceBytes} bytes");
            var text = LuaSource.Translate(source);
            var repaired = SourceRepairer.Repair(text);

            // The parser explains an invalid source. A source that only the parser accepts must not run without the repairs.
            var code = Parse(repaired ?? text.ToCharArray(), clock);
            return repaired is null ? throw new FormatException("the script is not valid Lua 5.1") : BytecodeRewriter.Rewrite(code);
        }
        catch (Exception e) when (e is not OutOfMemoryException)
        {
            // The parser reports some malformed sources with general exceptions.
            error = LuaValues.Printable(e is LuaCompileException ? e.Message.Replace("Go levels", "syntax levels") : "user_script: " + e.Message);
            return null;
        }
        finally
        {
            if (source.Length > SmallSource)
                LuaInternals.EmptyParserPools();
        }
    }

    private static Prototype Parse(char[] source, TimeProvider clock)
    {
        // The parser has no cancellation, but it reads the array in place. Erasing the array stops it at the next token.
        var isLate = false;
        using var timer = source.Length <= SmallSource ? null : clock.CreateTimer(_ =>
        {
            Interlocked.Exchange(ref isLate, true);
            Array.Clear(source);
        }, null, MaxTime, Timeout.InfiniteTimeSpan);
        using var state = LuaInternals.CreateState();
        try
        {
            var code = state.Load(source, "=user_script").Proto;
            Interlocked.MemoryBarrier();
            if (!Volatile.Read(ref isLate))
                return code;
        }
        catch (Exception) when (Volatile.Read(ref isLate))
        {
            // The error describes the erased text.
        }
        throw new FormatException($"compiling took longer than {MaxTime.TotalSeconds} s");
    }
}
