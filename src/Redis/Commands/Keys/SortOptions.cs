using RaftKv.Redis.Execution;
using RaftKv.Redis.Protocol;

namespace RaftKv.Redis.Commands;

/// <summary>SORT key [BY pattern] [LIMIT offset count] [GET pattern ...] [ASC | DESC] [ALPHA] [STORE target]</summary>
internal sealed class SortOptions
{
    /// <param name="canStore">False for SORT_RO.</param>
    public SortOptions(RespArguments a, bool canStore)
    {
        Key = a[1].ToArray();
        for (var i = 2; i < a.Count && Error is null; i++)
        {
            var left = a.Count - i - 1;
            if (a.Is(i, "ASC"u8) || a.Is(i, "DESC"u8))
                IsDescending = a.Is(i, "DESC"u8);
            else if (a.Is(i, "ALPHA"u8))
                IsAlpha = true;
            else if (left >= 2 && a.Is(i, "LIMIT"u8))
                Error = ReadLimit(a[++i], a[++i]);
            else if (left >= 1 && canStore && a.Is(i, "STORE"u8))
                Target = a[++i].ToArray();
            else if (left >= 1 && a.Is(i, "BY"u8))
                KeepsOrder |= !(By = new(a[++i])).NamesKeys;
            else if (left >= 1 && a.Is(i, "GET"u8))
                Gets.Add(new(a[++i]));
            else
                Error = Replies.Syntax;
        }

        By = KeepsOrder ? null : By;
    }

    public byte[] Key { get; }

    /// <summary>Key for the result; null if it is returned.</summary>
    public byte[]? Target { get; }

    /// <summary>Names the weights; null if the elements are their own weights.</summary>
    public SortPattern? By { get; }

    public List<SortPattern> Gets { get; } = [];

    /// <summary>True after a BY without a *: the elements are not sorted.</summary>
    public bool KeepsOrder { get; }

    public bool IsDescending { get; }

    /// <summary>True if weights are compared as bytes, false for numbers.</summary>
    public bool IsAlpha { get; }

    public long Offset { get; private set; }

    public int Count { get; private set; } = int.MaxValue;

    public string? Error { get; }

    /// <summary>True if one read cannot be enough.</summary>
    public bool NeedsSteps => Error is null && (Target is not null || By is not null || Gets.Exists(static p => p.NamesKeys));

    /// <summary>Returns the index of the key behind the last STORE; 0 if there is none.</summary>
    public static int FindTarget(RespArguments a)
    {
        var target = 0;
        for (var i = 2; i + 1 < a.Count; i++)
        {
            if (a.Is(i, "STORE"u8))
                target = ++i;
            else if (a.Is(i, "BY"u8) || a.Is(i, "GET"u8))
                i++;
        }

        return target;
    }

    private string? ReadLimit(ReadOnlySpan<byte> offsetText, ReadOnlySpan<byte> countText)
    {
        if (!RespNumbers.TryParse(offsetText, out var offset) || !RespNumbers.TryParse(countText, out var count))
            return Replies.NotAnInteger;
        (Offset, Count) = (Math.Clamp(offset, 0, long.MaxValue - int.MaxValue), count < 0 ? int.MaxValue : int.CreateSaturating(count));
        return null;
    }
}
