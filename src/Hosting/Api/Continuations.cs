using System.Buffers;
using System.Buffers.Text;
using RaftKv.Engine.State;

namespace RaftKv.Hosting;

/// <summary>Converts the last key of a page to text and back: a version (1) and the key, in base64url.</summary>
/// <remarks>Invariant: a continuation only narrows a range, so it needs no signature (<c>KeyRangeTests</c>).</remarks>
internal static class Continuations
{
    private const byte Version = 1;

    public static string Encode(ReadOnlySpan<byte> lastKey) => Base64Url.EncodeToString([Version, .. lastKey]);

    /// <exception cref="ArgumentException">The text is malformed.</exception>
    public static ReadOnlySpan<byte> Decode(string continuation)
    {
        var bytes = new byte[Math.Min(continuation.Length, CommandLimits.KeyCeiling + 1)];
        var status = Base64Url.DecodeFromChars(continuation, bytes, out _, out var length);
        return status == OperationStatus.Done && length > 0 && bytes[0] == Version
            ? bytes.AsSpan(1..length)
            : throw BadInput.Create("Continuation is not one that a page has returned.");
    }
}
