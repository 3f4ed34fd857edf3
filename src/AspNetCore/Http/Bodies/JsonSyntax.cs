using System.Text.Json;

namespace RaftKv.AspNetCore.Http;

/// <summary>The syntax of JSON that people write: settings, files of transactions and bodies of requests.</summary>
internal static class JsonSyntax
{
    public static readonly JsonReaderOptions Tolerant = new() { CommentHandling = JsonCommentHandling.Skip, AllowTrailingCommas = true };

    /// <summary>Returns the cause of a reader's error, without its place.</summary>
    public static string Describe(JsonException e) =>
        // This message of .NET quotes the rest of the text, which may contain a secret.
        e.Message.Contains("is an invalid JSON literal", StringComparison.Ordinal) ? "a text needs double quotes"
        : e.Message.Contains("does not contain any JSON tokens", StringComparison.Ordinal) ? "it is empty"
        : e.Message.Split(" LineNumber:")[0].TrimEnd('.');
}
