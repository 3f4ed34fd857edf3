namespace RaftKv.Hosting;

/// <summary>Marks the refusals of arguments that an application passes on from its callers, such as a continuation.</summary>
/// <remarks>A web service answers these with 400. Any other <see cref="ArgumentException"/> is a defect of its code.</remarks>
internal static class BadInput
{
    // The released type of these exceptions cannot change.
    private const string Mark = "RaftKv.BadInput";

    public static ArgumentException Create(string message, string? parameter = null) => new(message, parameter) { Data = { [Mark] = true } };

    public static bool IsMarked(Exception failure) => failure.Data.Contains(Mark);
}
