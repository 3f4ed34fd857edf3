using RaftKv.Engine.State.Machine;

namespace RaftKv.Consensus.Groups;

/// <summary>Why a request has ended without a result. Code decides by the kind, and never by the text (<c>MessageTextTests</c>).</summary>
/// <param name="Kind">The reason for programs.</param>
/// <param name="Reason">The reason for people.</param>
public sealed record Refusal(RefusalKind Kind, string Reason)
{
    /// <summary>See <see cref="ReaderView"/>.</summary>
    public static Refusal Secret { get; } = new(RefusalKind.Denied, ReaderView.Refusal);

    public override string ToString() => Reason;

    internal static Refusal GivenUp(uint group) =>
        new(RefusalKind.Fault, $"group {group} was given up, and its keys are lost; restore the tenant from a backup");
}
