using Microsoft.AspNetCore.Http.Features;
using RaftKv.Engine.Budgets;

namespace RaftKv.AspNetCore.Http;

/// <summary>
/// Limits the memory of long request heads (request line and headers), which the web server keeps while their requests are open. It is an
/// account of its own, because a watch never returns its share, and nothing waits in it, because a waiting request keeps its head. Thread-safe.
/// </summary>
/// <param name="processBytes">Memory of the process. Heads get a quarter of it.</param>
internal sealed class HeadMemory(long processBytes)
{
    /// <summary>Memory for each byte of a request's target, which is kept as raw text, as path or query, and decoded.</summary>
    public const int TargetCopies = 6;

    /// <summary>Memory of a head that the limit of connections or requests covers.</summary>
    private const int FreeBytes = 8 << 10;

    private const long MinBytes = 16 << 20;

    /// <summary>The owner of heads whose tenant is not known. No tenant can have this name.</summary>
    private const string Strangers = "(strangers)";

    private readonly MemoryAccount _account = new(() => Math.Max(processBytes / 4, MinBytes));

    public static int TargetLengthOf(HttpContext context) => context.Features.Get<IHttpRequestFeature>()?.RawTarget?.Length ?? 0;

    public MemoryAccount.Allotment BeginForStranger() => _account.Begin(Strangers);

    /// <summary>Reserves the memory of a request's head. False if its owner has its share.</summary>
    /// <param name="held">The memory; null if the head is short or refused.</param>
    public bool TryReserve(HttpContext context, string owner, out MemoryAccount.Allotment? held)
    {
        held = null;
        var target = TargetLengthOf(context);
        var headers = context.Features.Get<HeadReader>()?.HeadLength - target ?? LengthOf(context.Request.Headers);
        var bytes = ((long)TargetCopies * target) + (sizeof(char) * headers) - FreeBytes;
        if (bytes <= 0)
            return true;
        held = _account.Begin(owner);
        if (held.TryGrow(bytes))
            return true;
        held.Dispose();
        held = null;
        return false;
    }

    private static long LengthOf(IHeaderDictionary headers)
    {
        var length = 0L;
        foreach (var (name, values) in headers)
        {
            foreach (var value in values)
                length += name.Length + (value?.Length ?? 0);
        }

        return length;
    }
}
