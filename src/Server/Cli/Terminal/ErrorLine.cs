using System.Diagnostics;
using RaftKv.Engine;
using RaftKv.Engine.Io;

namespace RaftKv.Server.Cli;

/// <summary>Turns the error that ends a command into one line.</summary>
internal static class ErrorLine
{
    /// <summary>First word of the message for a defect.</summary>
    public const string Unexpected = "unexpected";

    /// <summary>Returns the exit code and the line for an exception that ends a command.</summary>
    public static (int ExitCode, string Reason) Describe(Exception e) => e switch
    {
        CommandLineException { ExitCode: ExitCode.CannotStart } => (ExitCode.CannotStart, Of(AccessAdvice.ForThisProcess.Describe(e))),
        CommandLineException known => (known.ExitCode, Of(e.Message)),
        // A defect: each known error has its own message.
        _ => (ExitCode.Failed, $"{Unexpected} {e.GetType().Name}{PlaceOf(e)}: {Of(e.Message)}"),
    };

    public static string Of(string text) => PrintableText.Of(text.ReplaceLineEndings(" "));

    /// <summary>Returns the method that threw an exception.</summary>
    private static string PlaceOf(Exception e) =>
        new StackTrace(e).GetFrames().Select(DiagnosticMethodInfo.Create)
        .FirstOrDefault(m => m?.DeclaringTypeName?.StartsWith("RaftKv.", StringComparison.Ordinal) == true) is { } method
        ? $" in {method.DeclaringTypeName}.{method.Name}" : "";
}
