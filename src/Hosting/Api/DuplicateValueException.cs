using System.Text;
using RaftKv.Engine;

namespace RaftKv.Hosting;

/// <summary>Two records have, or would have, the same values in a unique index. No record was changed.</summary>
public sealed class DuplicateValueException : RaftKvException
{
    internal DuplicateValueException(IReadOnlyList<IndexDuplicate> duplicates, string consequence)
        : base($"The index {duplicates[0].Index} is unique, so the records '{Shown(duplicates[0].Key)}' and '{Shown(duplicates[0].OtherKey)}' "
            + $"cannot both have the value '{Shown(duplicates[0].Value)}'. {consequence}") => Duplicates = duplicates;

    /// <inheritdoc cref="IndexDuplicate.Index"/>
    public string Index => Duplicates[0].Index;

    /// <inheritdoc cref="IndexDuplicate.Value"/>
    public string Value => Duplicates[0].Value;

    /// <inheritdoc cref="IndexDuplicate.Key"/>
    public string Key => Duplicates[0].Key;

    /// <inheritdoc cref="IndexDuplicate.OtherKey"/>
    public string OtherKey => Duplicates[0].OtherKey;

    /// <summary>The one duplicate of a write, or up to 100 of a build. The other properties describe the first.</summary>
    public IReadOnlyList<IndexDuplicate> Duplicates { get; }

    private static string Shown(string text) => PrintableText.OfKey(Encoding.UTF8.GetBytes(text));
}
