using System.Diagnostics.CodeAnalysis;
using System.Security.Cryptography;
using System.Text;
using Lua.Runtime;

namespace RaftKv.Redis.Scripts.Interpreter;

/// <summary>A script that is ready to run. It is immutable, so any number of runs can share it.</summary>
internal sealed class CompiledScript
{
    public const int MaxSourceBytes = 256 * 1024;

    public CompiledScript(ReadOnlySpan<byte> source, Prototype code, ScriptTraits traits) =>
        (Sha, SourceLength, Code, Traits, Size) = (ShaOf(source), source.Length, code, traits, SizeOf(code));

    public string Sha { get; }

    public int SourceLength { get; }

    public Prototype Code { get; }

    public ScriptTraits Traits { get; }

    /// <summary>Estimated bytes that this object retains.</summary>
    public long Size { get; }

    [SuppressMessage("Security", "CA5350", Justification = "The protocol names scripts by their SHA-1.")]
    public static string ShaOf(ReadOnlySpan<byte> source) => Convert.ToHexStringLower(SHA1.HashData(source));

    /// <summary>Returns the bytes to reserve while a source of this length is compiled.</summary>
    public static long CompileBytes(int sourceLength) => 16 * 1024 + 96L * Math.Min(sourceLength, MaxSourceBytes);

    /// <summary>Compiles a script. Returns null and the text of an error reply if the source is invalid.</summary>
    public static CompiledScript? Compile(ReadOnlySpan<byte> source, out string? error)
    {
        var text = Encoding.Latin1.GetString(source[..Math.Min(source.Length, MaxSourceBytes + 1)]);
        var traits = ScriptTraits.None;
        if (text.StartsWith("#!", StringComparison.Ordinal))
        {
            error = ReadShebang(text, out traits);
            if (error is not null)
                return null;
            text = string.Concat("--", text.AsSpan(2));
        }
        if (LuaCompiler.Compile(text, TimeProvider.System, out error) is { } code)
            return new(source, code, traits);
        error = "ERR Error compiling script (new function): " + error;
        return null;
    }

    /// <summary>Runs the script in a new state, at first on the calling thread. Throws only a cancellation and the exceptions of the host.</summary>
    /// <param name="protocol">The RESP version of the reply.</param>
    public ValueTask<ScriptResult> RunAsync(IReadOnlyList<byte[]> keys, IReadOnlyList<byte[]> arguments, IScriptHost host,
        ScriptLimits limits, int protocol, CancellationToken cancellation) =>
        new ScriptRun(this, host, limits, cancellation).RunAsync(keys, arguments, protocol);

    private static string? ReadShebang(string text, out ScriptTraits traits)
    {
        traits = ScriptTraits.Shebang;
        var end = text.IndexOf('\n');
        if (end < 0)
            return "ERR Invalid script shebang";
        var words = text[..end].Split([' ', '\t', '\r'], StringSplitOptions.RemoveEmptyEntries);
        if (words[0] != "#!lua")
            return "ERR Unexpected engine in script shebang: " + LuaValues.Printable(words[0]);
        foreach (var word in words.Skip(1))
        {
            if (!word.StartsWith("flags=", StringComparison.Ordinal))
                return "ERR Unknown lua shebang option: " + LuaValues.Printable(word);
            foreach (var flag in word["flags=".Length..].Split(',', StringSplitOptions.RemoveEmptyEntries))
            {
                var trait = flag switch
                {
                    "no-writes" => ScriptTraits.NoWrites,
                    "allow-oom" => ScriptTraits.AllowOom,
                    "allow-stale" => ScriptTraits.AllowStale,
                    "no-cluster" => ScriptTraits.NoCluster,
                    "allow-cross-slot-keys" => ScriptTraits.AllowCrossSlotKeys,
                    _ => ScriptTraits.None,
                };
                if (trait == ScriptTraits.None)
                    return "ERR Unexpected flag in script shebang: " + LuaValues.Printable(flag);
                traits |= trait;
            }
        }
        return null;
    }

    private static long SizeOf(Prototype code)
    {
        var size = 400L + 8 * code.Code.Length + 16 * code.UpValues.Length;
        foreach (var constant in code.Constants)
            size += LuaValues.SlotBytes + (constant.TryRead(out string text) ? 24 + 2 * text.Length : 0);
        foreach (var local in code.LocalVariables)
            size += 40 + 2 * local.Name.Length;
        foreach (var child in code.ChildPrototypes)
            size += SizeOf(child);
        return size;
    }
}
