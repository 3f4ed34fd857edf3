using RaftKv.Engine;

namespace RaftKv.Hosting.Node;

/// <summary>The state of a log message after <see cref="PrintableText.OfLine"/>. Structured loggers read its values, and others its text.</summary>
internal sealed class PrintableMessage : List<KeyValuePair<string, object?>>
{
    private readonly string _text;

    private PrintableMessage(string text, IEnumerable<KeyValuePair<string, object?>> values)
        : base(values) => _text = text;

    /// <summary>Returns null if the message is printable as it is.</summary>
    public static PrintableMessage? TryClean(object? state, string text) => PrintableText.OfLine(text) is var shown && shown == text ? null
        : new(shown, (state as IEnumerable<KeyValuePair<string, object?>> ?? []).Select(static p => KeyValuePair.Create(p.Key, Clean(p.Value))));

    public override string ToString() => _text;

    private static object? Clean(object? value) =>
        value?.ToString() is { } text && PrintableText.OfLine(text) is var shown && shown != text ? shown : value;
}
